/**
 * The schedule of an experiment, which is the same for all strategies: the reads and writes of clients, and the
 * messages between replicas. True time is in milliseconds from the start of the script. Clocks show true time plus
 * their error.
 */
export type Script = {
  readonly nodes: readonly string[];
  /** How far each node's clock is ahead of true time at the start, in milliseconds; 0 by default. */
  readonly skewMs: { readonly [node: string]: number };
  /** The time that a message between replicas takes. */
  readonly latencyMs: number;
  readonly steps: readonly ScriptStep[];
};

export type ScriptStep = When & Action;

type When = {
  /** The earliest time at which a step begins. */
  readonly atMs: number;
  /** It begins at least this long after the acknowledgement of that write. */
  readonly after?: { readonly id: string; readonly ms: number };
};

type Action =
  /** A client writes, with the context of its last read or write. A `restarted` client has no context. */
  | {
      readonly type: 'write';
      readonly node: string;
      readonly client: string;
      readonly id: string;
      readonly deletes?: true;
      readonly restarted?: true;
      /** The client provides the timestamp, which is this far ahead of the node's clock. */
      readonly aheadMs?: number;
    }
  | { readonly type: 'read'; readonly node: string; readonly client: string }
  /** A replica sends its state to another one. */
  | { readonly type: 'send'; readonly from: string; readonly to: string }
  | { readonly type: 'clock'; readonly node: string; readonly byMs: number }
  /** A node loses its memory, and restarts empty. */
  | { readonly type: 'forget'; readonly node: string };

/**
 * The wall clock time at which all scripts start, in milliseconds since 1970. It is fixed, so that runs are
 * reproducible.
 */
export const EPOCH_MS = 1_767_268_800_000;

/** So many milliseconds after the acknowledgement of a write. */
export function after(id: string, ms: number): When {
  return { atMs: 0, after: { id, ms } };
}

/** Every replica sends its state to every other one. */
export function exchange(nodes: readonly string[], when: When): ScriptStep[] {
  return nodes.flatMap((from) =>
    nodes.filter((to) => to !== from).map((to): ScriptStep => ({ type: 'send', ...when, from, to })),
  );
}

/**
 * Distributes all states with fewer messages, for many nodes: all replicas send their state to the first one, which
 * then sends the result to all.
 */
export function gather(nodes: readonly string[], atMs: number, latencyMs: number): ScriptStep[] {
  const [first, ...others] = nodes as [string, ...string[]];
  return [
    ...others.map((from): ScriptStep => ({ type: 'send', atMs, from, to: first })),
    ...others.map((to): ScriptStep => ({ type: 'send', atMs: atMs + 2 * latencyMs, from: first, to })),
  ];
}
