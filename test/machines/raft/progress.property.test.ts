import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Progress } from '../../../machines/raft/context.ts';
import type { AppendResponse, Entry } from '../../../machines/raft/events.ts';
import { logOf } from '../../../machines/raft/log.ts';
import { applyAppendResponse, createProgress, describeConflict } from '../../../machines/raft/progress.ts';

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 4 });

/** The logs of a leader and a follower, which agree up to some index as in section 5.3. */
const pair = fc
  .record({
    common: fc.array(fc.nat({ max: 1 }), { maxLength: 6 }),
    leader: fc.array(fc.nat({ max: 2 }), { maxLength: 6 }),
    follower: fc.array(fc.nat({ max: 2 }), { maxLength: 6 }),
  })
  .map(({ common, leader, follower }) => {
    const start = common.length === 0 ? 1 : 1 + common.reduce((sum, one) => sum + one, 0);
    const rise = (steps: readonly number[], from: number) => {
      let term = from;
      return steps.map((step) => {
        term += step;
        return term;
      });
    };
    const shared = rise(common, 1);
    // From here on the logs differ: the follower's terms are odd, and the leader's are even.
    const even = rise(
      leader.map((step) => 2 * step),
      2 * start,
    );
    const odd = rise(
      follower.map((step) => 2 * step),
      2 * start + 1,
    );
    const log = (terms: readonly number[]) =>
      logOf(terms.map((term): Entry => ({ term, op: null, origin: null, number: 0, bytes: 10 })));
    return {
      agreement: shared.length,
      leader: log([...shared, ...even]),
      follower: log([...shared, ...odd]),
    };
  });

/** The response of a follower with this log to a message that starts after `prevIndex`. */
function answerOf(
  { leader, follower }: { leader: ReturnType<typeof logOf>; follower: ReturnType<typeof logOf> },
  prevIndex: number,
  round: number,
): AppendResponse {
  const own = follower.entries[prevIndex - 1]?.term ?? 0;
  const theirs = leader.entries[prevIndex - 1]?.term ?? 0;
  const success = prevIndex === 0 || (prevIndex <= follower.length && own === theirs);
  const conflict = success ? null : describeConflict(follower, prevIndex, own);
  return { type: 'append.response', from: 'n2', term: 99, success, index: prevIndex, conflict, round };
}

function keepsOrder(before: Progress, after: Progress): void {
  expect(after.match).toBeGreaterThanOrEqual(before.match);
  expect(after.next).toBeGreaterThan(after.match);
  expect(after.ackedRound).toBeGreaterThanOrEqual(before.ackedRound);
}

describe("a leader's record of a follower's replication progress", () => {
  it('never decreases or exceeds what the follower has, even if responses are reordered or duplicated', async () => {
    const script = pair.chain((logs) =>
      fc
        .array(fc.tuple(fc.nat({ max: logs.leader.length }), fc.nat({ max: 5 })), {
          minLength: 1,
          maxLength: 12,
        })
        .chain((asked) => {
          const responses = asked.map(([prevIndex, round]) => answerOf(logs, prevIndex, round));
          const shuffled = fc.shuffledSubarray([...responses, ...responses], {
            minLength: 2 * responses.length,
            maxLength: 2 * responses.length,
          });
          return fc.tuple(fc.constant(logs), fc.constant(responses), shuffled);
        }),
    );
    await fc.assert(
      fc.property(script, ([{ agreement, leader }, responses, shuffled]) => {
        const learnAll = (list: readonly AppendResponse[]) => {
          let progress = { ...createProgress(leader), sentRound: 9 };
          for (const response of list) {
            const after = applyAppendResponse(leader, progress, response);
            keepsOrder(progress, after);
            expect(after.match).toBeLessThanOrEqual(agreement);
            progress = after;
          }
          return progress;
        };
        const [first, second] = [learnAll(responses), learnAll(shuffled)];
        const matches = responses.filter(({ success }) => success).map(({ index }) => index);
        expect(first.match).toBe(Math.max(0, ...matches));
        expect(second.match).toBe(first.match);
        expect(first.ackedRound).toBe(Math.max(...responses.map(({ round }) => round)));
        expect(second.ackedRound).toBe(first.ackedRound);
      }),
    );
  });

  it('finds the last common entry with fewer probes than a linear search', async () => {
    await fc.assert(
      fc.property(pair, (logs) => {
        let progress = createProgress(logs.leader);
        let probes = 0;
        while (progress.state === 'probing') {
          probes += 1;
          expect(probes).toBeLessThanOrEqual(logs.leader.length + 2);
          progress = applyAppendResponse(logs.leader, progress, answerOf(logs, progress.next - 1, 0));
        }
        expect(progress.match).toBeLessThanOrEqual(logs.agreement);
        expect(progress.next).toBe(progress.match + 1);
        // Each rejection skips a whole term, so one probe per term of either log is enough.
        const terms = new Set([...logs.leader.entries, ...logs.follower.entries].map(({ term }) => term));
        expect(probes).toBeLessThanOrEqual(terms.size + 2);
      }),
    );
  });

  it('ignores a late response: the next index stays above the last matching one', async () => {
    await fc.assert(
      fc.property(pair, fc.nat({ max: 12 }), fc.nat({ max: 12 }), (logs, index, claimed) => {
        const known = { ...createProgress(logs.leader), match: logs.agreement, next: logs.agreement + 1 };
        const prevIndex = Math.min(index, logs.leader.length);
        const conflict = { term: 0, index: Math.min(claimed, prevIndex) };
        const late: AppendResponse = {
          type: 'append.response',
          from: 'n2',
          term: 99,
          success: false,
          index: prevIndex,
          conflict,
          round: 0,
        };
        for (const state of ['probing', 'replicating'] as const) {
          const next = state === 'probing' ? prevIndex + 1 : logs.leader.length + 1;
          const progress = { ...known, state, next };
          if (progress.next > progress.match)
            keepsOrder(progress, applyAppendResponse(logs.leader, progress, late));
        }
      }),
    );
  });
});
