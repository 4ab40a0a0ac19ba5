import * as hybridClock from '../../../../machines/clocks/hybrid.ts';
import * as lamportClock from '../../../../machines/clocks/lamport.ts';
import { commitTimestamp, interval, commitWait as waitFor } from '../../../../machines/clocks/true-time.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { EPOCH_MS } from '../script.ts';
import type { LabWrite, ReplicaSetup, Strategy } from './strategy.ts';

/** A timestamp. The name of the node breaks ties. */
type Stamp<T extends Json> = { readonly time: T; readonly node: string };

/** The clock of a node that has never written or received anything. */
type Clock<T extends Json> = {
  /**
   * The time for a write, and how long its acknowledgement must wait; or the reason for refusing it.
   * @param seen the time of the last write that the client has seen
   */
  tick(
    write: LabWrite,
    clockMs: number,
    seen: T | null,
  ): { readonly time: T; readonly waitMs?: number } | { readonly refused: string };
  /**
   * Handles a received time.
   * @returns the reason for refusing it, or null
   */
  observe(time: T, clockMs: number): string | null;
};

type Times<T extends Json> = Pick<Strategy, 'name' | 'title' | 'idea' | 'colour'> & {
  /** Negative when `a` is earlier. */
  compare(a: T, b: T): number;
  print(time: T, node: string): string;
  /** Milliseconds since 1970; null if the times do not mean that. */
  timestampMs(time: T): number | null;
  createClock(setup: ReplicaSetup): Clock<T>;
};

/** A strategy that keeps only the version with the highest timestamp. */
function lastWriterWins<T extends Json>({
  compare,
  print,
  timestampMs,
  createClock,
  ...about
}: Times<T>): Strategy {
  type Held = { readonly id: string; readonly deletes: boolean; readonly stamp: Stamp<T> };
  const isWeaker = (a: Stamp<T>, b: Stamp<T>) => (compare(a.time, b.time) || (a.node < b.node ? -1 : 1)) < 0;
  return {
    ...about,
    joinContexts(a, b) {
      const [first, second] = [a as Stamp<T> | null, b as Stamp<T> | null];
      if (first === null || second === null) return first ?? second;
      return isWeaker(first, second) ? second : first;
    },
    createReplica(setup) {
      const clock = createClock(setup);
      let held: Held | null = null;
      const offer = (version: Held) => {
        if (held === null || isWeaker(held.stamp, version.stamp)) held = version;
      };
      return {
        write(write, clockMs) {
          const given = clock.tick(write, clockMs, (write.context as Stamp<T> | null)?.time ?? null);
          if ('refused' in given) return given;
          const { time, waitMs = 0 } = given;
          const stamp = { time, node: setup.node };
          const release = () => offer({ id: write.id, deletes: write.deletes, stamp });
          if (waitMs === 0) release();
          const printed = print(time, setup.node);
          return { stamp: printed, timestampMs: timestampMs(time), context: stamp, waitMs, release };
        },
        versions: () =>
          held === null || held.deletes
            ? []
            : [{ id: held.id, stamp: print(held.stamp.time, held.stamp.node) }],
        context: () => held?.stamp ?? null,
        state: () => held,
        receive(state, clockMs) {
          const version = state as unknown as Held;
          const refused = clock.observe(version.stamp.time, clockMs);
          if (refused === null) offer(version);
          return refused;
        },
        metadata: () => ({
          entries: held === null ? 0 : 1,
          bytes: held === null ? 0 : JSON.stringify(held.stamp).length,
        }),
      };
    },
  };
}

export const lamport = lastWriterWins<number>({
  name: 'lamport',
  title: 'Lamport clock',
  idea: 'A counter that moves past every counter it receives. If two are equal, the names of the nodes decide.',
  colour: '#b58900',
  compare: (a, b) => a - b,
  print: (time, node) => `${time}@${node}`,
  timestampMs: () => null,
  createClock() {
    let time = 0;
    return {
      tick(_write, _clockMs, seen) {
        time = lamportClock.tick(Math.max(time, seen ?? 0));
        return { time };
      },
      observe(received) {
        time = lamportClock.receive(time, received);
        return null;
      },
    };
  },
});

export const hybrid = lastWriterWins<hybridClock.HybridTime>({
  name: 'hybrid',
  title: 'Hybrid logical clock',
  idea: 'A wall clock that moves past every timestamp it receives, and refuses those too far ahead.',
  colour: '#cc79a7',
  compare: hybridClock.compareHybrid,
  print: ({ physicalMs, logical }) => `(${Math.round(physicalMs - EPOCH_MS)} ms, ${logical})`,
  timestampMs: ({ physicalMs, logical }) => physicalMs + logical / 1e6,
  createClock({ settings: { maxDriftMs } }) {
    let time = hybridClock.HYBRID_ZERO;
    const observe: Clock<hybridClock.HybridTime>['observe'] = (received, clockMs) => {
      const receipt = hybridClock.receive(time, received, clockMs, maxDriftMs);
      if (!receipt.accepted) {
        return `its timestamp is ${Math.round(receipt.aheadMs)} ms ahead of the node's clock, and ${maxDriftMs} ms are allowed`;
      }
      time = receipt.time;
      return null;
    };
    return {
      observe,
      tick({ aheadMs }, clockMs, seen) {
        const outside = aheadMs === 0 ? null : { physicalMs: clockMs + aheadMs, logical: 0 };
        for (const received of [seen, outside]) {
          const refused = received === null ? null : observe(received, clockMs);
          if (refused !== null) return { refused };
        }
        time = hybridClock.tick(time, clockMs);
        return { time };
      },
    };
  },
});

/**
 * Commit-wait (Corbett et al., "Spanner: Google's Globally-Distributed Database", 2012, section 4.1.2): a write
 * becomes visible only when its timestamp has passed on every clock that is within its uncertainty.
 */
export const commitWaitStrategy = lastWriterWins<number>({
  name: 'commit-wait',
  title: 'Uncertain clock, commit-wait',
  idea: 'The timestamp is the latest possible time. A write is acknowledged when that has definitely passed.',
  colour: '#8a63d2',
  compare: (a, b) => a - b,
  print: (ms) => `${Math.round(ms - EPOCH_MS)} ms`,
  timestampMs: (ms) => ms,
  createClock({ settings: { uncertaintyMs } }) {
    let last: number | null = null;
    return {
      tick({ aheadMs }, clockMs) {
        if (aheadMs !== 0)
          return { refused: 'the node chooses timestamps itself, and accepts none from clients' };
        const now = interval(clockMs, uncertaintyMs);
        last = commitTimestamp(now, last);
        return { time: last, waitMs: waitFor(now, last) };
      },
      observe: () => null,
    };
  },
});
