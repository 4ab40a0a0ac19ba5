import { useLayoutEffect } from 'preact/hooks';

/** The buttons and keys that move through a run, for the live view and for the page of `actorum play`. */

/** SVG paths in a square of 16 by 16. */
const ICONS = {
  play: 'M4 2.5v11l9.5-5.5z',
  pause: 'M4 2.5h3v11h-3zM9 2.5h3v11h-3z',
  back: 'M11 3v10l-7-5z',
  on: 'M5 3v10l7-5z',
  previous: 'M13.5 3v10l-7-5zM3 3h2.2v10h-2.2z',
  next: 'M2.5 3v10l7-5zM10.8 3h2.2v10h-2.2z',
} as const;

function Icon({ name }: { readonly name: keyof typeof ICONS }) {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  );
}

type TransportProps = {
  readonly isPaused: boolean;
  /** What a jump leads to. */
  readonly news: string;
  readonly toggle: () => void;
  readonly step: (direction: -1 | 1) => void;
  readonly jump: (direction: -1 | 1) => void;
};

/** Play and pause, steps and jumps, each with its key. */
export function Transport({ isPaused, news, toggle, step, jump }: TransportProps) {
  useKeys({
    ' ': toggle,
    ArrowLeft: (isShifted) => (isShifted ? jump : step)(-1),
    ArrowRight: (isShifted) => (isShifted ? jump : step)(1),
  });
  useLayoutEffect(releasePointedControls, []);
  const button = (name: keyof typeof ICONS, title: string, act: () => void) => (
    <button type="button" title={title} aria-label={title} onClick={act}>
      <Icon name={name} />
    </button>
  );
  return (
    <>
      <button type="button" class="play" title="space" data-do={isPaused ? 'play' : 'pause'} onClick={toggle}>
        <Icon name={isPaused ? 'play' : 'pause'} />
        {isPaused ? 'Play' : 'Pause'}
      </button>
      {button('previous', `previous ${news} (Shift ←)`, () => jump(-1))}
      {button('back', 'one step back (←)', () => step(-1))}
      {button('on', 'one step forward (→)', () => step(1))}
      {button('next', `next ${news} (Shift →)`, () => jump(1))}
    </>
  );
}

/** The inputs that take no text. */
const TEXTLESS = '[type=checkbox], [type=file], [type=range]';

/**
 * A control with the focus takes keys from the page, so one that the pointer has used loses it.
 * @returns a function that ends this
 */
function releasePointedControls(): () => void {
  const controller = new AbortController();
  const options = { capture: true, signal: controller.signal };
  let isPointed = false;
  const release = (controls: string) => {
    const focused = document.activeElement as HTMLElement | null;
    if (isPointed && focused?.matches(controls)) focused.blur();
  };
  const notice = ({ type }: Event) => {
    // A menu needs the focus while it is open, and the page gets no keys until it has closed.
    if (type === 'keydown') release('select');
    isPointed = type === 'pointerdown';
  };
  addEventListener('pointerdown', notice, options);
  addEventListener('keydown', notice, options);
  addEventListener('click', () => release(`button, summary, [role=button], ${TEXTLESS}`), options);
  return () => controller.abort();
}

/** Handles these keys wherever the focus is, except in fields and dialogs. */
export function useKeys(acts: { readonly [key: string]: (isShifted: boolean) => void }): void {
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      const { key, shiftKey, ctrlKey, metaKey, altKey } = event;
      if (ctrlKey || metaKey || altKey || !Object.hasOwn(acts, key)) return;
      // Space presses the button that has the focus.
      const own = `select, textarea, dialog, ${key === ' ' ? 'input:not([type=range]), button' : `input:not(${TEXTLESS})`}`;
      if (document.activeElement?.closest(own)) return;
      acts[key]?.(shiftKey);
      event.preventDefault();
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  });
}

/** A speed in words: `10× slower`. */
export function speedText(speed: number): string {
  if (speed === 1) return 'real time';
  return speed < 1 ? `${Math.round(1 / speed)}× slower` : `${speed}× faster`;
}
