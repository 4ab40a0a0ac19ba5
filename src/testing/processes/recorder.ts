import { type HistoryEvent, isServed, type Json } from '../histories/history.ts';
import type { Sample } from '../report/summary.ts';
import { type Call, completionOf, type Outcome } from '../workloads/workload.ts';
import type { Observer } from './clients.ts';

/** Records the history of a run: operations, their outcomes, and faults, in order. */
export class Recorder implements Observer {
  readonly events: HistoryEvent[] = [];
  readonly samples: Sample[] = [];
  readonly #sinceStartMs: () => number;

  /** @param sinceStartMs milliseconds since the run began */
  constructor(sinceStartMs: () => number) {
    this.#sinceStartMs = sinceStartMs;
  }

  began(process: number, { node, operation }: Call): void {
    this.#add({ process, type: 'invoke', ...operation, node });
  }

  ended(process: number, call: Call, outcome: Outcome, latencyMs: number): void {
    const { f } = call.operation;
    const { type, error } = outcome;
    const beganMs = this.#sinceStartMs() - latencyMs;
    const why = error === undefined ? {} : { error };
    this.samples.push({ f, beganMs, latencyMs, type, served: isServed(outcome), ...why });
    this.#add(completionOf(process, call, outcome));
  }

  /** Adds a fault to the history. */
  nemesis(f: string, value: Json): void {
    this.#add({ process: 'nemesis', type: 'info', f, value });
  }

  #add(event: Omit<HistoryEvent, 'index' | 'timeMs'>): void {
    this.events.push({ index: this.events.length, timeMs: this.#sinceStartMs(), ...event });
  }
}
