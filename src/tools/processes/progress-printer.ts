import {
  ERASE_LINE,
  formatMoment,
  formatMs,
  formatNumber,
  formatShare,
  type Style,
} from '../../core/util/format.ts';
import { countsOf, type Sample } from '../report/summary.ts';

/** The terminal or pipe that text is written to. */
export type Screen = { readonly isTTY?: boolean; readonly columns?: number; write(text: string): unknown };

const REFRESH_MS = 250;
/** The progress line covers this much time. */
const WINDOW_MS = 1000;
const DEFAULT_COLUMNS = 80;

/** Prints the events of a run as they happen and, on a terminal, a progress line below them. */
export class ProgressPrinter {
  readonly #screen: Screen;
  readonly #style: Style;
  #refresh: NodeJS.Timeout | undefined;
  /** Formats the progress line; undefined if there is none. */
  #progress: (() => string) | undefined;

  constructor(screen: Screen, style: Style) {
    this.#screen = screen;
    this.#style = style;
  }

  /** Prints an event. Of several lines only the first is printed; the final report has all of them. */
  tell(timeMs: number, text: string): void {
    const [first = '', ...more] = text.split('\n');
    this.say(`${this.#style(formatMoment(timeMs), 'dim')}  ${first}${more.length > 0 ? ' …' : ''}`);
  }

  /** Prints a line above the progress line. */
  say(line: string): void {
    this.#erase();
    this.#screen.write(`${line}\n`);
    this.#draw();
  }

  /** On a terminal, shows the progress line and keeps it up to date. */
  showProgress(samples: readonly Sample[], sinceStartMs: () => number): void {
    if (this.#screen.isTTY !== true) return;
    this.#progress = () => progressText(samples, sinceStartMs());
    this.#refresh = setInterval(() => {
      this.#erase();
      this.#draw();
    }, REFRESH_MS);
  }

  /** Removes the progress line. */
  stop(): void {
    clearInterval(this.#refresh);
    this.#erase();
    this.#progress = undefined;
  }

  #erase(): void {
    if (this.#progress !== undefined) this.#screen.write(ERASE_LINE);
  }

  #draw(): void {
    if (this.#progress === undefined) return;
    // Terminals that do not know their width report 0.
    const width = (this.#screen.columns || DEFAULT_COLUMNS) - 1;
    this.#screen.write(this.#style(this.#progress().slice(0, width), 'dim'));
  }
}

/** The progress line: throughput, share served and latency of the latest second. */
export function progressText(samples: readonly Sample[], nowMs: number): string {
  const from = samples.findLastIndex((one) => one.beganMs + one.latencyMs <= nowMs - WINDOW_MS) + 1;
  const { total, ok, refused, info, latencyMs } = countsOf(samples.slice(from));
  const served = ok + refused;
  const parts = [
    formatMoment(nowMs),
    `${formatNumber(served)} ops/s`,
    `${total === 0 ? '-' : formatShare(served / total)} served`,
    ...(latencyMs === null ? [] : [`p50 ${formatMs(latencyMs.p50)}`, `p99 ${formatMs(latencyMs.p99)}`]),
    ...(info > 0 ? [`${info} unknown`] : []),
  ];
  return parts.join('  ');
}
