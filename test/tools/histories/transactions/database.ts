import { Prng } from '../../../../src/core/util/prng.ts';
import type { HistoryEvent, Json, MicroOperation } from '../../../../src/tools/histories/index.ts';
import { KeyPool } from '../../../../src/tools/workloads/key-pool.ts';

export type Steps = readonly MicroOperation[];
export type State = Map<Json, Json>;

/** Performs a transaction on a state. @returns its steps with the values that it read */
export function perform(state: State, steps: Steps): Steps {
  return steps.map((step) => {
    const [f, key, value] = step;
    if (f === 'r') return [f, key, state.get(key) ?? null];
    state.set(key, f === 'w' ? value : ((state.get(key) ?? []) as Json[]).concat([value]));
    return step;
  });
}

export type DatabaseOptions = {
  readonly seed: number;
  /** The number of transactions, each of one to four steps. */
  readonly count: number;
  readonly clients?: number;
  readonly write: 'w' | 'append';
  /** A transaction reads the state at its commit (`serial`), or at its beginning, and then the first committer wins. */
  readonly isolation: 'serial' | 'snapshot';
};

const ABORT_SHARE = 0.02;
const UNKNOWN_SHARE = 0.02;

/** The history of concurrent clients of a correct database. */
export function simulateTransactions(options: DatabaseOptions): HistoryEvent[] {
  return [...streamTransactions(options)];
}

/** The same history, event by event. */
export function* streamTransactions({
  seed,
  count,
  write,
  isolation,
  clients = 10,
}: DatabaseOptions): Generator<HistoryEvent> {
  const prng = new Prng(seed);
  const keys = new KeyPool({ prng, count: clients, nodes: () => [] });
  const step = (): MicroOperation => (prng.chance(0.5) ? ['r', keys.read(), null] : [write, ...keys.write()]);
  const state: State = new Map();
  let index = -1;
  let begun = 0;
  function* client(first: number) {
    let process = first;
    const record = (type: HistoryEvent['type'], value: Steps): HistoryEvent => {
      index += 1;
      return { index, timeMs: index, process, type, f: 'txn', value };
    };
    for (;;) {
      const steps = Array.from({ length: 1 + prng.below(4) }, step);
      begun += 1;
      yield record('invoke', steps);
      const snapshot: State = new Map(steps.map(([, key]) => [key, state.get(key) ?? null]));
      if (isolation === 'snapshot') yield;
      const conflicts = steps.some(([f, key]) => f !== 'r' && snapshot.get(key) !== (state.get(key) ?? null));
      const aborts = conflicts || prng.chance(ABORT_SHARE);
      if (!aborts) perform(state, steps);
      yield;
      const type = prng.chance(UNKNOWN_SHARE) ? 'info' : aborts ? 'fail' : 'ok';
      yield record(type, type === 'ok' ? perform(snapshot, steps) : steps);
      if (type === 'info') process += clients;
    }
  }
  const running = Array.from({ length: clients }, (_, number) => client(number));
  while (begun < count) {
    const { value: event } = prng.pick(running).next();
    if (event !== undefined) yield event;
  }
}
