import {
  covers,
  EMPTY_VECTOR,
  increment,
  join,
  type VersionVector,
} from '../../../../machines/clocks/version-vector.ts';
import { joinVectorContexts, printVector, type Strategy } from './strategy.ts';

type Held = {
  readonly vector: VersionVector;
  readonly versions: readonly { readonly id: string; readonly deletes: boolean }[];
};

/**
 * One vector for the whole key, with an entry for each node, and without dots. A write whose context covers the
 * vector replaces all versions; any other write is added. Riak did this before version 2.0. Preguiça et al. 2010,
 * section 3, explain why it is not enough.
 */
export const serverVectors: Strategy = {
  name: 'server-vectors',
  title: 'One vector per key, no dots',
  idea: 'A write whose client had read all versions replaces them. Any other write is added.',
  colour: '#7f7f7f',
  joinContexts: joinVectorContexts,
  createReplica({ node }) {
    let held: Held = { vector: EMPTY_VECTOR, versions: [] };
    const hold = (vector: VersionVector, versions: Held['versions']) => {
      const distinct = new Map(versions.map((version) => [version.id, version]));
      held = { vector, versions: [...distinct.values()].sort((a, b) => (a.id < b.id ? -1 : 1)) };
    };
    return {
      write({ id, deletes, context }) {
        const seen = (context as VersionVector | null) ?? EMPTY_VECTOR;
        const kept = covers(seen, held.vector) ? [] : held.versions;
        hold(increment(join(seen, held.vector), node), [...kept, { id, deletes }]);
        // The vector covers all versions. A client that has not seen all of them must not get it as its context,
        // because its next write would then replace versions that it never saw. No vector covers only the client's
        // own version.
        const carried = kept.length === 0 ? held.vector : seen;
        return { stamp: printVector(held.vector), context: carried };
      },
      versions() {
        const stamp = printVector(held.vector);
        return held.versions.filter(({ deletes }) => !deletes).map(({ id }) => ({ id, stamp }));
      },
      context: () => held.vector,
      state: () => held,
      receive(state) {
        const other = state as unknown as Held;
        if (covers(held.vector, other.vector)) return null;
        if (covers(other.vector, held.vector)) held = other;
        else hold(join(held.vector, other.vector), [...held.versions, ...other.versions]);
        return null;
      },
      metadata: () => ({
        entries: held.vector.length,
        bytes: JSON.stringify(Object.fromEntries(held.vector)).length,
      }),
    };
  },
};
