import type { Feed } from '../../trace/feed.ts';
import { type Inspector, type InspectorOptions, recordActors } from '../../trace/xstate-actors.ts';

const PANEL =
  'position: fixed; inset: auto 0 0 0; z-index: 2147483647; font: 13px system-ui, sans-serif; text-align: right; pointer-events: none';
const FRAME =
  'display: none; width: 100%; height: 55vh; border: 0; box-shadow: 0 0 12px #0006; background: Canvas; pointer-events: auto';
const BUTTON = 'all: revert; margin: 0 6px 6px 0; cursor: pointer; pointer-events: auto';

let shared: Inspector | undefined;

/**
 * Shows the actors of this page in a panel at its bottom, or in a window of its own. All calls share one panel. Needs
 * no server, and sends nothing to the network.
 * @param options `open: false` begins with the panel closed
 */
export function inspector({ open = true }: InspectorOptions = {}): Inspector {
  if (shared !== undefined) return shared;
  const { feed, inspect } = recordActors();
  shared = inspect;
  // Workers and servers have no page.
  if (typeof document !== 'undefined') whenReady(() => addPanel(feed, open));
  return inspect;
}

function whenReady(act: () => void): void {
  if (document.body === null) addEventListener('DOMContentLoaded', act, { once: true });
  else act();
}

function addPanel(feed: Feed, isOpen: boolean): void {
  const panel = document.createElement('div');
  const frame = document.createElement('iframe');
  const windows = new Set<unknown>();
  const add = (text: string, act: () => void) => {
    const button = document.createElement('button');
    Object.assign(button, { textContent: text, type: 'button', onclick: act });
    button.style.cssText = BUTTON;
    panel.append(button);
  };
  const show = async () => {
    frame.style.display = 'block';
    if (frame.src !== '') return;
    frame.src = await addressOfPage();
    windows.add(frame.contentWindow);
  };
  addEventListener('message', ({ source, data }: MessageEvent<{ readonly type?: unknown } | null>) => {
    // The page says that it is ready, in the words of `@statelyai/inspect`.
    if (source === null || data?.type !== '@statelyai.connected' || !windows.has(source)) return;
    const target = origin === 'null' ? '*' : origin;
    const write = (text: string) =>
      source.postMessage({ type: 'actorum.lines', text }, { targetOrigin: target });
    feed.attach({ writableLength: 0, write, once() {} });
  });
  panel.style.cssText = PANEL;
  frame.style.cssText = FRAME;
  frame.title = 'The actors of this page';
  add('Actors', () => {
    if (frame.style.display === 'none') void show();
    else frame.style.display = 'none';
  });
  add('New window', async () => windows.add(window.open(await addressOfPage(), 'actorum')));
  panel.append(frame);
  document.body.append(panel);
  if (isOpen) void show();
}

let address: Promise<string> | undefined;

/** Loads the page, which is large, when it is shown for the first time. */
function addressOfPage(): Promise<string> {
  address ??= import('./inspect-page.js').then(({ default: parts }) =>
    URL.createObjectURL(new Blob(parts.slice(), { type: 'text/html' })),
  );
  return address;
}
