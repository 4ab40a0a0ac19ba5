import { render } from 'preact';
import { isUsageError } from '../../../../core/util/usage.ts';
import { keepFocus } from '../../inspect/page/focus.ts';
import { Game } from '../game.ts';
import { readLink } from '../link.ts';
import { storyNamed } from '../stories/index.ts';
import { App, InvalidLinkPage } from './app.tsx';
import { addressOf } from './view.ts';

/** The playground opens just before the first write of its client, when it has a leader. */
const OPENING_MS = 695;
/** A longer pause between two frames, as in a hidden tab, does not pass in the run. */
const LONGEST_FRAME_MS = 100;

const root = document.getElementById('root')!;
let game: Game | null = null;
/** The options that the address of the page stands for. */
let addressed: unknown = null;

/** The address of the game, and the moment at which the player has left each earlier one. */
let address = '';
const left = new Map<string, number>();

function open(): void {
  if (game !== null) {
    const { session, soughtMs } = game;
    const atMs = soughtMs ?? (session.run.isOver ? Number.POSITIVE_INFINITY : session.nowMs);
    left.set(address, atMs);
  }
  address = location.hash;
  // Only Back and Forward lead to an entry of the history that has a state.
  const earlier = history.state === null ? undefined : left.get(address);
  history.replaceState({}, '');
  const text = address.slice(1);
  render(null, root);
  game = null;
  try {
    const link = readLink(text);
    const story = link.story === null ? null : storyNamed(link.story);
    game = new Game({ ...link, atMs: earlier ?? link.atMs });
    addressed = link.options;
    if (story !== null) game.read(story, Math.min(link.scene, story.scenes.length));
    if (text === '' && earlier === undefined) {
      game.session.advance(OPENING_MS);
      game.isPlaying = !matchMedia('(prefers-reduced-motion: reduce)').matches;
    }
    render(<App game={game} />, root);
  } catch (error) {
    if (!isUsageError(error)) throw error;
    render(<InvalidLinkPage text={`${error.message}; ${error.hint}.`.replaceAll('--', '')} />, root);
  }
  publish();
}

/** Puts the trace hash of a finished run on the `html` element, and the player's moves or scene into the address. */
function publish(): void {
  const { dataset } = document.documentElement;
  const hash = game?.session.result?.traceHash;
  if (hash === undefined) delete dataset.traceHash;
  else if (dataset.traceHash !== hash) dataset.traceHash = hash;
  if (game === null || game.session.options === addressed) return;
  // The page may not have heard yet that the player has followed a link.
  if (location.hash !== address) return;
  addressed = game.session.options;
  const { story, index = 0 } = game.reading ?? {};
  const scene = index === 0 ? '' : `&scene=${index + 1}`;
  history.replaceState({}, '', story === undefined ? addressOf(game) : `#story=${story.id}${scene}`);
  address = location.hash;
}

/** The second click of a double click must not press a button that has taken the place of the first one. */
function ignoreStrayClicks(): void {
  let pressed: string | null | undefined;
  const check = (event: MouseEvent) => {
    const label = (event.target as Element).closest('button, a')?.textContent;
    if (event.detail <= 1) pressed = label;
    else if (label !== undefined && label !== pressed) {
      event.preventDefault();
      event.stopPropagation();
    }
  };
  addEventListener('click', check, { capture: true });
}

open();
keepFocus();
ignoreStrayClicks();
addEventListener('hashchange', open);
let lastMs = 0;
requestAnimationFrame(function next(nowMs) {
  requestAnimationFrame(next);
  game?.tick(Math.min(LONGEST_FRAME_MS, nowMs - lastMs));
  lastMs = nowMs;
  publish();
});
