import { afterEach, expect, test, vi } from 'vitest';
import { type Cluster, connect, RequestFailed } from '../../src/client/index.ts';
import { MORE } from '../support/more.ts';
import { FAULTS, FakeCluster, settled, virtualTime } from './fake-cluster.ts';

afterEach(() => {
  vi.useRealTimers();
});

test.each(Array.from({ length: 10 * MORE }, (_, i) => i))(
  'writes are applied once, errors report their outcome correctly, and sessions are monotonic (seed %i)',
  async (seed) => {
    const prng = virtualTime(seed);
    const nodes = new FakeCluster();
    let busyUntilMs = 0;
    nodes.faultOf = () => {
      if (performance.now() < busyUntilMs) return 'busy';
      if (!prng.chance(0.4)) return undefined;
      // An election follows some faults, so that all retries of a call may be refused.
      if (prng.chance(0.3)) busyUntilMs = performance.now() + 300;
      return prng.pick(FAULTS);
    };
    /** The outcome of each written value: its index, or whether it may be applied. */
    const outcomes = new Map<number, number | false | 'unknown'>();
    let lastValue = 0;

    // With a short deadline, a call often ends before a retry has found out what an earlier attempt did.
    const client = () =>
      connect(nodes.urls, { fetch: nodes.fetch, deadlineMs: 100 + prng.below(prng.pick([100, 5000])) });
    const work = async (cluster: Cluster, consistency: 'session' | 'linearizable') => {
      for (let i = 0; i < 15; i += 1) {
        const key = prng.pick(['x', 'y']);
        const seen = consistency === 'session' ? cluster.index : nodes.log.length;
        for (const url of nodes.urls) nodes.appliedBy[url] = Math.max(0, nodes.log.length - prng.below(3));
        const entry = await cluster.get(key, { consistency }).catch(() => undefined);
        if (entry !== undefined) {
          expect(entry.index).toBeGreaterThanOrEqual(nodes.at(key, seen).written);
          expect(entry.value).toBe(nodes.at(key, entry.index).value);
        }
        const put = async () => {
          lastValue += 1;
          const value = lastValue;
          const options = prng.chance(0.5) && entry !== undefined ? { ifUnchanged: entry } : {};
          outcomes.set(value, await cluster.put(key, value, options).then(({ index }) => index, appliedBy));
        };
        // Writes that start together share a batch.
        await Promise.all(Array.from({ length: 1 + prng.below(3) }, put));
      }
    };
    const [one, other] = [client(), client()];
    await settled(Promise.all([work(one, 'session'), work(one, 'linearizable'), work(other, 'session')]));
    // Requests that are still on their way arrive.
    await vi.advanceTimersByTimeAsync(10_000);

    for (const [value, outcome] of outcomes) {
      const indices = nodes.log.flatMap((write, i) => (write.value === value ? [i + 1] : []));
      if (outcome === 'unknown') expect(indices.length).toBeLessThanOrEqual(1);
      else expect(indices).toEqual(outcome === false ? [] : [outcome]);
    }
  },
);

function appliedBy(error: unknown): false | 'unknown' {
  if (!(error instanceof RequestFailed)) throw error;
  return error.applied;
}
