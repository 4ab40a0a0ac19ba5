import { least } from 'd3-array';
import type { Period } from '../../histories/history.ts';
import { timeText } from '../../html/plot.ts';
import type { RunData, ShownOperation } from '../data.ts';
import { LEFT, plotWidth, type Viewport } from '../draw/frame.ts';
import { PICTURES } from '../draw/pictures.ts';
import { laneAt } from '../draw/timeline.ts';
import { within, zoomed } from './window.ts';

/** How far the pointer may be from an operation to select it, in pixels. */
const REACH = 6;
/** The zoom factor and the movement, as a share of the visible period, for one press of a key or button. */
const CLOSER = 0.6;
const FURTHER = 0.3;
/** How many pixels of wheel movement zoom by a factor of two. */
const WHEEL = 250;
/** A movement of fewer pixels than this is a click. */
const CLICK = 4;

const OUTCOMES = { ok: 'ok', refused: 'refused by the register', fail: 'failed', info: 'unknown' } as const;

/** The actions of keys, by the `data-do` of the button that does the same. */
const KEYS: { readonly [key: string]: string } = {
  '+': 'in',
  '=': 'in',
  '-': 'out',
  ArrowLeft: 'left',
  ArrowRight: 'right',
  '0': 'all',
  Home: 'all',
  n: 'next',
  p: 'previous',
};

/** A finger or mouse button on a picture, and the time under it when it went down. Positions are pixels. */
type Held = { readonly timeMs: number; readonly startX: number; x: number };

/** One run on the page. All its pictures show the same period, and are redrawn when it changes. */
export class RunView {
  readonly #root: HTMLElement;
  readonly #run: RunData;
  readonly #panels: readonly HTMLElement[];
  readonly #actions: { readonly [name: string]: () => void } = {
    in: () => this.#zoom(CLOSER),
    out: () => this.#zoom(1 / CLOSER),
    left: () => this.#move(-FURTHER),
    right: () => this.#move(FURTHER),
    all: () => this.#show({ fromMs: 0, toMs: this.#run.endMs }),
    next: () => this.#choose(1),
    previous: () => this.#choose(-1),
  };
  /** The visible period, in milliseconds. It is always within the run, and never empty. */
  #range: Period;
  #chosen: ShownOperation | undefined;
  #isDue = false;

  constructor(root: HTMLElement, run: RunData) {
    this.#root = root;
    this.#run = run;
    this.#panels = [...root.querySelectorAll<HTMLElement>('[data-panel]')];
    this.#range = { fromMs: 0, toMs: run.endMs };
    for (const hidden of root.querySelectorAll<HTMLElement>('.tools, .keys')) hidden.hidden = false;
    for (const button of root.querySelectorAll<HTMLElement>('[data-do]')) {
      button.addEventListener('click', () => this.#actions[button.dataset.do ?? '']?.());
    }
    for (const panel of this.#panels) this.#listen(panel);
    this.#linkFaults();
    new ResizeObserver(() => this.#draw()).observe(root);
    this.#draw();
  }

  /**
   * Handles keys and gestures: dragging moves, dragging with Shift selects a period, two fingers and Ctrl with the wheel
   * zoom, and a double click zooms in. Normal scrolling scrolls the page.
   */
  #listen(panel: HTMLElement): void {
    const held = new Map<number, Held>();
    const xOf = (event: MouseEvent) => event.clientX - panel.getBoundingClientRect().left;
    panel.addEventListener('keydown', (event) => {
      const action = this.#actions[KEYS[event.key] ?? ''];
      if (action === undefined || event.ctrlKey || event.metaKey || event.altKey) return;
      event.preventDefault();
      action();
    });
    panel.addEventListener('pointerdown', (event) => {
      const x = xOf(event);
      if (event.button === 0) held.set(event.pointerId, { timeMs: this.#timeAt(x), startX: x, x });
    });
    panel.addEventListener('pointermove', (event) => {
      const one = held.get(event.pointerId);
      if (one === undefined) return this.#point(panel, event);
      one.x = xOf(event);
      if (Math.abs(one.x - one.startX) > CLICK) panel.setPointerCapture(event.pointerId);
      if (!event.shiftKey) this.#drag([...held.values()]);
    });
    const release = (event: PointerEvent) => {
      const one = held.get(event.pointerId);
      held.delete(event.pointerId);
      if (one === undefined || !event.shiftKey || Math.abs(one.x - one.startX) <= CLICK) return;
      const times = [one.timeMs, this.#timeAt(one.x)];
      this.#show({ fromMs: Math.min(...times), toMs: Math.max(...times) });
    };
    panel.addEventListener('pointerup', release);
    panel.addEventListener('pointercancel', release);
    panel.addEventListener('pointerleave', () => this.#root.style.removeProperty('--pointer'));
    panel.addEventListener('dblclick', (event) => this.#zoom(CLOSER, this.#timeAt(xOf(event))));
    const onWheel = (event: WheelEvent) => {
      if (!event.ctrlKey && !event.metaKey) return;
      event.preventDefault();
      this.#zoom(2 ** (event.deltaY / WHEEL), this.#timeAt(xOf(event)));
    };
    panel.addEventListener('wheel', onWheel, { passive: false });
  }

  /** Moves and zooms so that the times that were under the fingers are under them again. */
  #drag([a, b]: readonly Held[]): void {
    if (a === undefined) return;
    const width = plotWidth(this.#view);
    const msPerPixel =
      b === undefined
        ? this.#length / width
        : Math.abs((b.timeMs - a.timeMs) / Math.max(1, Math.abs(b.x - a.x)));
    const fromMs = a.timeMs - (a.x - LEFT) * msPerPixel;
    this.#show({ fromMs, toMs: fromMs + width * msPerPixel });
  }

  #zoom(factor: number, aroundMs = (this.#range.fromMs + this.#range.toMs) / 2): void {
    this.#show(zoomed(this.#range, factor, aroundMs, this.#run.endMs));
  }

  #move(share: number): void {
    const { fromMs, toMs } = this.#range;
    this.#show({ fromMs: fromMs + share * this.#length, toMs: toMs + share * this.#length });
  }

  /** Selects the next operation that was not served, and moves it to the centre. */
  #choose(direction: 1 | -1): void {
    const { operations } = this.#run;
    const unserved = operations.filter((one) => !one.served || one === this.#chosen);
    const known = this.#chosen === undefined ? -1 : unserved.indexOf(this.#chosen);
    const next = unserved[direction === -1 && known < 0 ? unserved.length - 1 : known + direction];
    if (next === undefined) return this.#tell('there are no others that were not served');
    this.#chosen = next;
    const middle = (next.beganMs + next.endedMs) / 2;
    const half = Math.max(this.#length / 2, next.endedMs - next.beganMs);
    this.#show({ fromMs: middle - half, toMs: middle + half });
    this.#tell(describe(next, this.#run.lanes));
  }

  get #length(): number {
    return this.#range.toMs - this.#range.fromMs;
  }

  get #view(): Viewport {
    return { ...this.#range, width: Math.floor(this.#panels[0]?.clientWidth ?? 1), chosen: this.#chosen };
  }

  #timeAt(x: number): number {
    const share = (x - LEFT) / plotWidth(this.#view);
    return this.#range.fromMs + Math.min(1, Math.max(0, share)) * this.#length;
  }

  #show(range: Period): void {
    this.#range = within(range, this.#run.endMs);
    if (this.#isDue) return;
    this.#isDue = true;
    requestAnimationFrame(() => this.#draw());
  }

  #draw(): void {
    this.#isDue = false;
    const view = this.#view;
    if (view.width <= 0) return;
    for (const panel of this.#panels) {
      panel.innerHTML = PICTURES[panel.dataset.panel ?? '']?.(this.#run, view) ?? '';
    }
    const isAll = this.#length >= this.#run.endMs;
    this.#root.classList.toggle('zoomed', !isAll);
    const output = this.#root.querySelector('.tools output');
    const times = [view.fromMs, view.toMs].map((ms) => timeText(ms, this.#length));
    if (output !== null) output.textContent = isAll ? `whole run: ${times[1]}` : times.join(' to ');
  }

  /** Draws a vertical line at the pointer in all pictures, and describes the operation under it. */
  #point(panel: HTMLElement, event: MouseEvent): void {
    const { left, top } = panel.getBoundingClientRect();
    const x = event.clientX - left;
    this.#root.style.setProperty('--pointer', `${Math.max(LEFT, x)}px`);
    const timeMs = this.#timeAt(x);
    const reachMs = (REACH * this.#length) / plotWidth(this.#view);
    const lane =
      panel.dataset.panel === 'timeline' ? laneAt(event.clientY - top, this.#run.lanes.length) : -1;
    const distance = ({ beganMs, endedMs }: ShownOperation) =>
      Math.max(beganMs - timeMs, timeMs - endedMs, 0);
    const found = least(
      this.#run.operations.filter((one) => one.lane === lane && distance(one) <= reachMs),
      distance,
    );
    this.#tell(found === undefined ? timeText(timeMs, this.#length) : describe(found, this.#run.lanes));
  }

  #tell(words: string): void {
    const told = this.#root.querySelector('.told');
    if (told !== null) told.textContent = words;
  }

  /** Turns the times in the table of faults into buttons that show the fault in the pictures. */
  #linkFaults(): void {
    for (const row of this.#root.querySelectorAll<HTMLElement>('tr[data-from]')) {
      const cell = row.querySelector('th');
      const [fromMs, toMs] = [Number(row.dataset.from), Number(row.dataset.to)];
      const marginMs = Math.max(toMs - fromMs, this.#run.endMs / 200) / 2;
      const button = document.createElement('button');
      button.type = 'button';
      button.textContent = cell?.textContent ?? '';
      button.setAttribute('aria-label', `show the fault at ${button.textContent}`);
      button.addEventListener('click', () => {
        this.#show({ fromMs: fromMs - marginMs, toMs: toMs + marginMs });
        this.#root.querySelector('.over-time')?.scrollIntoView();
      });
      cell?.replaceChildren(button);
    }
  }
}

function describe(operation: ShownOperation, lanes: RunData['lanes']): string {
  const { process, lane, action, key, node, outcome, error, beganMs, endedMs } = operation;
  const client = lanes[lane] ?? null;
  const who = client === null ? `process ${process}` : `client ${client}`;
  const where = node === '' ? '' : ` at ${node}`;
  const how = `${OUTCOMES[outcome]}${error === '' ? '' : `: ${error}`}`;
  const tookMs = (endedMs - beganMs).toFixed(1);
  return `${who}: ${action}${key === '' ? '' : `, key ${key}`}${where}: ${how} after ${tookMs} ms (${(beganMs / 1000).toFixed(4)} s)`;
}
