import { sum } from 'd3-array';
import type { Json } from '../../../../machines/util/json.ts';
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
type Held = { readonly shown: StampedVersion; readonly deletes: boolean; readonly vector: Vector };

/**
 * @param maxEntries the most entries of a stored vector. From longer ones, the entries that have not increased for
 * the longest time are removed. The replica that takes a write compares the complete vector before it is cut, as in
 * Dynamo and Riak. So the write replaces everything that its author had seen there. The other replicas only get the
 * shortened vector.
 */
function keepConcurrent(maxEntries: number): Replica {
  /** Ordered by id. No version covers another one. */
  let held: readonly Held[] = [];
  return {
    write({ id, client, number, deletes, context }, clockMs) {
      const seen = ((context as Vector | null) ?? []).filter(([name]) => name !== client);
      const whole = join(seen, [[client, number, clockMs]]);
      const vector = cut(whole, maxEntries);
      const stamp = printVector(vector);
      if (!held.some((other) => covers(other.vector, whole))) {
        const concurrent = held.filter((other) => !covers(whole, other.vector));
        held = [...concurrent, { shown: { id, stamp }, deletes, vector }].sort(byId);
      }
      return { stamp, vector: vector.map(([name, count]) => [name, count] as const), context: vector };
    },
    versions: (): readonly StampedVersion[] =>
      held.filter(({ deletes }) => !deletes).map(({ shown }) => shown),
    context: () => joinAll(held),
    state: (): Json => (held.length === 0 ? null : held),
    receive(state) {
      const [ours, theirs] = [new Set(held), new Set(state as unknown as readonly Held[])];
      // Versions that both replicas have are the same objects. They cover none of the others, and need no comparison.
      const onlyOurs = [...ours.difference(theirs)];
      const fresh = [...theirs.difference(ours)].filter((version) => !isCovered(version, onlyOurs));
      if (fresh.length === 0) return null;
      const kept = held.filter((version) => theirs.has(version) || !isCovered(version, fresh));
      held = kept.concat(fresh).sort(byId);
      return null;
    },
    metadata: () => ({
      entries: sum(held, ({ vector }) => vector.length),
      // A list has two brackets, and a comma between its items.
      bytes: held.length === 0 ? 0 : sum(held, ({ vector }) => sizeOf(vector) + 1) + 1,
    }),
  };
}

/** The sizes of vectors as JSON. All replicas end with the same vectors. */
const sizes = new WeakMap<Vector, number>();

function sizeOf(vector: Vector): number {
  return sizes.getOrInsertComputed(vector, () => JSON.stringify(Object.fromEntries(vector)).length);
}

function isCovered({ vector }: Held, others: readonly Held[]): boolean {
  return others.some((other) => covers(other.vector, vector));
}

/** Whether `a` has at least the count of `b` for every client. Both are ordered, so one pass is enough. */
function covers(a: Vector, b: Vector): boolean {
  // If both have equally many entries, they must name the same clients.
  if (a.length <= b.length)
    return a.length === b.length && a.every((entry, at) => entry[0] === b[at]![0] && entry[1] >= b[at]![1]);
  let at = 0;
  for (const { 0: client, 1: count } of b) {
    while (at < a.length && a[at]![0] < client) at += 1;
    if (at === a.length || a[at]![0] !== client || a[at]![1] < count) return false;
  }
  return true;
}

function joinVectors(a: Context, b: Context): Context {
  return join((a as Vector | null) ?? [], (b as Vector | null) ?? []);
}

/** The higher entry of each client. */
function join(a: Vector, b: Vector): Vector {
  const joined: Entry[] = [];
  let at = 0;
  for (const entry of a) {
    while (at < b.length && b[at]![0] < entry[0]) joined.push(b[at++]!);
    const other = at < b.length && b[at]![0] === entry[0] ? b[at++]! : entry;
    joined.push(other[1] > entry[1] ? other : entry);
  }
  return joined.concat(b.slice(at));
}

function joinAll(held: readonly Held[]): Vector {
  if (held.length === 1) return held[0]!.vector;
  const half = held.length >> 1;
  return half === 0 ? [] : join(joinAll(held.slice(0, half)), joinAll(held.slice(half)));
}

/** Removes the entries that have not increased for the longest time. */
function cut(vector: Vector, maxEntries: number): Vector {
  if (vector.length <= maxEntries) return vector;
  const raisedMs = Float64Array.from(vector, (entry) => entry[2]).sort();
  const oldestMs = raisedMs.at(-maxEntries)!;
  const latest = vector.filter((entry) => entry[2] >= oldestMs).sort((a, b) => b[2] - a[2]);
  return latest.slice(0, maxEntries).sort((a, b) => (a[0] < b[0] ? -1 : 1));
}

function byId(a: Held, b: Held): number {
  return a.shown.id < b.shown.id ? -1 : 1;
}
