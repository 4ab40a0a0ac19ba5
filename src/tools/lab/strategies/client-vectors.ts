import type { Json } from '../../../../machines/json.ts';
import { type Context, printVector, type Replica, type StampedVersion, type Strategy } from './strategy.ts';

/**
 * Standard version vectors (Parker et al. 1983): every version has the number of each client's writes that its author
 * had seen, its own included. A version replaces another one when its vector covers the other's.
 */
export const clientVectors: Strategy = {
  name: 'client-vectors',
  title: 'Version vectors, one entry per client',
  idea: 'Each version has a vector: how many writes of each client its author had read.',
  colour: '#0072b2',
  joinContexts: joinVectors,
  createReplica: () => keepConcurrent(Number.POSITIVE_INFINITY),
};

export const pruned: Strategy = {
  ...clientVectors,
  name: 'pruned',
  title: 'Version vectors with a cap',
  idea: 'An entry for each client, but a vector that gets too long drops its oldest entries.',
  colour: '#56b4e9',
  createReplica: ({ settings }) => keepConcurrent(settings.maxEntries),
};

/** The client, its count, and when the count last increased, by the clock of the node that increased it. */
type Entry = readonly [client: string, count: number, raisedMs: number];
/** Ordered by the client's name, with one entry for each client. */
type Vector = readonly Entry[];
type Held = StampedVersion & { readonly deletes: boolean; readonly vector: Vector };

/**
 * @param maxEntries the most entries of a stored vector. From longer ones, the entries that have not increased for
 * the longest time are removed. The replica that takes a write compares the complete vector before it is cut, as in
 * Dynamo and Riak. So the write replaces everything that its author had seen there. The other replicas only get the
 * shortened vector.
 */
function keepConcurrent(maxEntries: number): Replica {
  /** Ordered by id between calls. The list was given to other code, so it is copied before each change. */
  let held: Held[] = [];
  /** @param whole the complete vector of the version, before it was cut */
  const add = (version: Held, whole: Vector) => {
    if (held.some(({ vector }) => covers(vector, whole))) return;
    if (held.some(({ vector }) => covers(whole, vector))) {
      held = held.filter(({ vector }) => !covers(whole, vector));
    }
    held.push(version);
  };
  return {
    write({ id, client, number, deletes, context }, clockMs) {
      const seen = ((context as Vector | null) ?? []).filter(([name]) => name !== client);
      const whole = inOrder([...seen, [client, number, clockMs]]);
      const vector = cut(whole, maxEntries);
      const stamp = printVector(vector);
      held = [...held];
      add({ id, stamp, deletes, vector }, whole);
      held.sort(byId);
      return { stamp, vector: vector.map(([name, count]) => [name, count] as const), context: vector };
    },
    versions: (): readonly StampedVersion[] =>
      held.filter(({ deletes }) => !deletes).map(({ id, stamp }) => ({ id, stamp })),
    context: () => joined(held.flatMap(({ vector }) => vector)),
    state: (): Json => (held.length === 0 ? null : held),
    receive(state) {
      const known = new Set(held);
      // Versions that were received before are the same objects, and need no comparison.
      const fresh = (state as unknown as readonly Held[]).filter((version) => !known.has(version));
      if (fresh.length === 0) return null;
      held = [...held];
      for (const version of fresh) add(version, version.vector);
      held.sort(byId);
      return null;
    },
    metadata: () => {
      const vectors = held.map(({ vector }) => Object.fromEntries(vector));
      return {
        entries: held.flatMap(({ vector }) => vector).length,
        bytes: vectors.length === 0 ? 0 : JSON.stringify(vectors).length,
      };
    },
  };
}

/** Whether `a` has at least the count of `b` for every client. Both are ordered, so one pass is enough. */
function covers(a: Vector, b: Vector): boolean {
  if (a.length < b.length) return false;
  let at = 0;
  for (const [client, count] of b) {
    while (at < a.length && a[at]![0] < client) at += 1;
    const entry = a[at];
    if (entry === undefined || entry[0] !== client || entry[1] < count) return false;
  }
  return true;
}

function joinVectors(a: Context, b: Context): Context {
  return joined([...((a as Vector | null) ?? []), ...((b as Vector | null) ?? [])]);
}

function joined(entries: readonly Entry[]): Vector {
  const highest = new Map<string, Entry>();
  for (const entry of entries) {
    const known = highest.get(entry[0]);
    if (known === undefined || known[1] < entry[1]) highest.set(entry[0], entry);
  }
  return inOrder([...highest.values()]);
}

/** Removes the entries that have not increased for the longest time. */
function cut(vector: Vector, maxEntries: number): Vector {
  if (vector.length <= maxEntries) return vector;
  return inOrder([...vector].sort((a, b) => b[2] - a[2] || (a[0] < b[0] ? -1 : 1)).slice(0, maxEntries));
}

function inOrder(entries: readonly Entry[]): Vector {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1));
}

function byId(a: Held, b: Held): number {
  return a.id < b.id ? -1 : 1;
}
