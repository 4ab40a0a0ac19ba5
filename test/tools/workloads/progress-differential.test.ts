import { expect, it } from 'vitest';
import { protocol } from '../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../src/tools/model-check/check.ts';
import { RECOVERY_RULE, TOLERANCE_RULE } from '../../../src/tools/workloads/progress.ts';
import { SOAK } from '../../support/more.ts';
import { drawService } from './progress/random-service.ts';
import { type Expected, Reference } from './progress/reference.ts';

/** The gate has a few small services of each verdict. */
const SEEDS = SOAK
  ? Array.from({ length: 500 }, (_, index) => index + 1)
  : [6, 24, 27, 28, 30, 32, 199, 283, 291];
/** These hang only from rare states, which the sample of `check` omits. Its verdict must admit that it has sampled. */
const MISSED_BY_SAMPLE = [90];
const MAX_STATES = 4000;
const LINEARIZABLE = 'the replies are linearizable';

/** The properties that `check` may report. It stops at its first violation, which need not be the reference's. */
const ALLOWED: { readonly [verdict in Expected]?: readonly (string | null)[] } = {
  right: [null],
  hangs: [RECOVERY_RULE, TOLERANCE_RULE, LINEARIZABLE],
  'no failover': [TOLERANCE_RULE],
  'not linearizable': [LINEARIZABLE, RECOVERY_RULE, TOLERANCE_RULE],
};

it(`check judges the progress of ${SEEDS.length} random services as a naive reference does`, () => {
  const counts: { [verdict: string]: number } = {};
  const wrong: string[] = [];
  for (const seed of SEEDS) {
    const service = drawService(seed);
    const reference = new Reference(service);
    const expected = reference.judge(MAX_STATES);
    const name = expected === 'right' && reference.hasExcused ? 'right, with an excuse' : expected;
    counts[name] = (counts[name] ?? 0) + 1;
    const allowed = ALLOWED[expected];
    if (allowed === undefined) continue;
    const { property, complete, sampled } = check(protocol(service.options as never), service.bounds);
    const admitsSample = sampled?.some((text) =>
      text.startsWith('one schedule from some states for recovery'),
    );
    if (MISSED_BY_SAMPLE.includes(seed) && admitsSample) continue;
    if (!allowed.includes(property) || (property === null && !complete))
      wrong.push(
        `seed ${seed} (${service.kind}): expected "${expected}", but check says ${property ?? sampled}`,
      );
  }
  if (SOAK) process.stderr.write(`${JSON.stringify(counts)}\n`);
  expect(wrong).toEqual([]);
  expect(Object.keys(counts)).toEqual(
    expect.arrayContaining(['right, with an excuse', 'hangs', 'no failover']),
  );
});
