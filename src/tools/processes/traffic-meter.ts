import { counted } from '../../core/util/format.ts';

/** Traffic is named if so many messages of one type exceed both rates. Timers rarely send that fast. */
const WINDOW = 10_000;
const MAX_RATES = { perOperation: 200, perLinkAndSecond: 50 };

type Window = { count: number; readonly fromMs: number; readonly operations: number };

/** Notices a type of message that neither the clients' operations nor timers account for. */
export class TrafficMeter {
  /** Null unless there is such a type. */
  note: string | null = null;
  readonly #links: number;
  readonly #windows = new Map<string, Window>();

  constructor(nodes: number) {
    this.#links = Math.max(1, nodes * (nodes - 1));
  }

  /**
   * Counts a message between nodes.
   * @param operations the number that clients have begun so far
   * @returns the note, if this message has caused it
   */
  count(type: string, nowMs: number, operations: number): string | null {
    if (this.note !== null) return null;
    const window = this.#windows.getOrInsertComputed(type, () => ({ count: 0, fromMs: nowMs, operations }));
    window.count += 1;
    if (window.count < WINDOW) return null;
    this.#windows.delete(type);
    const [begun, seconds] = [operations - window.operations, (nowMs - window.fromMs) / 1000];
    if (WINDOW < Math.max(MAX_RATES.perOperation * begun, MAX_RATES.perLinkAndSecond * this.#links * seconds))
      return null;
    this.note = `the message "${type}" seems to circulate for ever: the nodes sent ${counted(WINDOW, 'such message')} during ${counted(begun, 'operation')}; unless it is a token, forward only what is new`;
    return this.note;
  }
}
