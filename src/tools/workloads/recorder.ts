import type { HistoryEvent, Json } from '../histories/history.ts';
import type { Call, CallOutcome, Request } from './workload.ts';

/** The `f` of the events that `extraRequest` adds. */
export const EXTRA_REQUEST = 'request';

/** Records the history of a run, real or simulated: operations, their outcomes, and faults, in order. */
export class Recorder {
  readonly events: HistoryEvent[] = [];
  protected readonly sinceStartMs: () => number;

  /** @param sinceStartMs milliseconds since the run began */
  constructor(sinceStartMs: () => number) {
    this.sinceStartMs = sinceStartMs;
  }

  began(process: number, { node, operation }: Call, client: string): void {
    this.add({ process, type: 'invoke', ...operation, client, node });
  }

  ended(process: number, { node, operation }: Call, outcome: CallOutcome, _latencyMs?: number): void {
    const { createIfNotExists: _, token: __, saw: ___, ...repeated } = operation;
    this.add({ process, ...repeated, node, ...outcome });
  }

  /** Corrects the node of an open operation. A client chart need not use the one that the workload has drawn. */
  redirect(process: number, node: string): void {
    const index = this.events.findLastIndex((event) => event.process === process);
    this.events[index] = { ...this.events[index]!, node };
  }

  /** Adds a fault to the history. */
  nemesis(f: string, value: Json): void {
    this.add({ process: 'nemesis', type: 'info', f, value });
  }

  /** Adds a request that is not the workload's, such as a reconfiguration. As in Jepsen, checkers take it for a fault. */
  extraRequest(client: string, node: string, request: Request): void {
    this.add({ process: 'nemesis', type: 'info', f: EXTRA_REQUEST, client, node, value: request as Json });
  }

  /** Returns another history, which begins with some events of this one. */
  copy(isKept: (event: HistoryEvent) => boolean): Recorder {
    const copy = new Recorder(this.sinceStartMs);
    for (const event of this.events.filter(isKept)) copy.events.push({ ...event, index: copy.events.length });
    return copy;
  }

  add(event: Omit<HistoryEvent, 'index' | 'timeMs'>): void {
    this.events.push({ index: this.events.length, timeMs: this.sinceStartMs(), ...event });
  }
}
