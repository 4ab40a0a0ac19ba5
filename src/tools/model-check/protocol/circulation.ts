import { greatest } from 'd3-array';
import { always } from '../../../core/maelstrom/protocol/properties.ts';
import { Prng } from '../../../core/util/prng.ts';
import { type Judgement, limited, unjudged } from '../../workloads/verdict.ts';
import { FaultFreeRun } from './fault-free-run.ts';
import type { Reactions } from './reactions.ts';
import type { WorkloadChecker } from './workload-checker.ts';

const RULE = 'the traffic ends';
/** So many times, some requests are added, and the messages that still circulate are counted. */
const LOAD = { rounds: 3, requests: 3, waitMs: 1000 };

/**
 * Names the message that the nodes pass on for ever, without a timer. A token may do so. But if each request leaves more
 * such messages behind, a real cluster soon does nothing else.
 */
export function judgeCirculation(reactions: Reactions, { workload, servers }: WorkloadChecker): Judgement[] {
  if (!reactions.coverage.hasLongExchange) return [];
  const run = FaultFreeRun.fromStart(
    reactions,
    always(RULE, () => true),
  );
  if (run === null) return [];
  const clients = workload.clients({ prng: new Prng(1), count: LOAD.requests, nodes: () => servers });
  const counts: number[] = [];
  let circulating: readonly string[] = [];
  for (let round = 0; round <= (workload.script ? 0 : LOAD.rounds); round += 1) {
    for (let client = 0; round > 0 && client < LOAD.requests; client += 1)
      run.begin(run.addClient(), clients.next(client));
    run.wait(LOAD.waitMs);
    circulating = run.listCirculating();
    counts.push(circulating.length);
  }
  if (circulating.length === 0 || run.error !== null || run.hasLeft) return [];
  const [type] = greatest(Map.groupBy(circulating, String), ([, { length }]) => length)!;
  const subject = `the message "${type}" circulates for ever`;
  // Not every round has an update, and a token may be created by the first one.
  const increases = counts.filter((count, round) => count > (counts[round - 1] ?? count)).length;
  return increases > 1
    ? [unjudged(RULE, 'bound', `${subject}, and further requests add more; forward only what is new`)]
    : [limited(RULE, 'bound', `a cluster at rest, because ${subject}`)];
}
