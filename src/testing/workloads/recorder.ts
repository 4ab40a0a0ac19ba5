import type { HistoryEvent, Json } from '../histories/history.ts';
import type { Call, Outcome } from './workload.ts';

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

  ended(process: number, { node, operation }: Call, outcome: Outcome, _latencyMs?: number): void {
    const { createIfNotExists: _, token: __, saw: ___, ...repeated } = operation;
    this.add({ process, ...repeated, node, ...outcome });
  }

  /** Adds a fault to the history. */
  nemesis(f: string, value: Json): void {
    this.add({ process: 'nemesis', type: 'info', f, value });
  }

  add(event: Omit<HistoryEvent, 'index' | 'timeMs'>): void {
    this.events.push({ index: this.events.length, timeMs: this.sinceStartMs(), ...event });
  }
}
