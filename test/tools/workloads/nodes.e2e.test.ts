import { extname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, type TestContext, test } from 'vitest';
import { SOAK, soakOnly } from '../../support/more.ts';
import { isInstalled } from '../../support/programs.ts';
import { caught, LOW_RATE, type Ran, ran } from '../processes/ran.ts';

/**
 * Small programs, right and wrong, under `actorum test`. The gate has a wrong one for each workload and each fault.
 * It finds the further anomalies in written histories (test/tools/histories/).
 */

/** The file in nodes/ with its variant; `valid` or the type of its anomaly; further options. */
type Case = readonly [program: string, expected: string, options?: string];

const inSoak = (...cases: Case[]) => soakOnly(...cases);

const PARTITION = '--nemesis partition --nemesis-interval 0.15';
const KILL = '--nemesis kill --nemesis-interval 0.15';
const RACES = '--latency 3';
const CROWDED = '--rate max --concurrency 4n --max-writes-per-key 3';

const sets = (lost: string): Case[] => [
  ['set.mjs gossip', 'valid', `${PARTITION} --settle-time 2`],
  ['set.py cas', 'valid', RACES],
  ['set.mjs send-once', lost, PARTITION],
  ...inSoak(['set.mjs replace', lost], ['set.py no-cas', lost, RACES]),
];
const COUNTERS: readonly Case[] = [
  ['counter.mjs crdt', 'valid', `${PARTITION} --nemesis duplicate:0.5 --settle-time 2`],
  ['counter.py cas', 'valid', PARTITION],
  ['counter.mjs deltas', 'wrong-count', '--nemesis duplicate:0.5'],
  ...inSoak(['counter.py no-cas', 'wrong-count', RACES]),
];
const TRANSACTIONS: readonly Case[] = [
  ['txn.mjs serial', 'valid'],
  ['txn.py cas', 'valid', RACES],
  ['txn.mjs snapshot', 'valid', `${CROWDED} --consistency-models strong-snapshot-isolation`],
  ['txn.mjs snapshot', 'G2', CROWDED],
  ...inSoak(
    ['txn.mjs interleaved', 'G1b', `${CROWDED} --consistency-models read-committed`],
    ['txn.py no-rollback', 'G1a', '--consistency-models read-uncommitted,read-committed'],
  ),
];

const CASES: { readonly [workload: string]: readonly Case[] } = {
  echo: [
    ['echo.mjs right', 'valid'],
    ['echo.rb right', 'valid'],
    ['echo.mjs own-format', 'valid'],
    ['echo.mjs constant', 'wrong-echo'],
    ['echo.mjs extra-field', 'protocol'],
    ['echo.rb busy', 'missing-echo'],
  ],
  'unique-ids': [
    ['ids.mjs name-and-count', 'valid', `${PARTITION} --nodes n1,n2 --availability total`],
    ['ids.py 64-bits', 'valid'],
    ...inSoak(['ids.mjs omits-zero', 'protocol']),
    ['ids.mjs omits-zero', 'availability', '--availability total'],
    ['ids.mjs snowflake', 'valid'],
    ['ids.mjs snowflake', 'duplicate-id', '--nemesis clock-skew@50'],
    ...inSoak(['ids.mjs count', 'duplicate-id']),
    ['ids.mjs name-and-count', 'duplicate-id', `${KILL} --concurrency 30n`],
    ['ids.py lww-kv', 'duplicate-id'],
    ['ids.mjs refuses', 'no-success'],
    ['ids.mjs too-deep', 'protocol'],
  ],
  // A restarted node needs the topology again, before any other request.
  broadcast: [['set.py cas', 'valid', `${KILL} --concurrency 30n`], ...sets('lost-message')],
  'g-set': [
    // It has the checker of broadcast, and pn-counter has that of g-counter.
    ...sets('lost-element').slice(0, SOAK ? undefined : 1),
    ['set.mjs send-once', 'lost-element', '--nemesis partition --nemesis-interval 60'],
  ],
  'g-counter': [...COUNTERS, ['counter.mjs one-total', 'wrong-count'], ['counter.mjs null', 'protocol']],
  'pn-counter': [...COUNTERS.slice(0, SOAK ? undefined : 1), ['counter.mjs one-entry-each', 'wrong-count']],
  kafka: [
    ['kafka.mjs primary', 'valid'],
    ['kafka.py cas', 'valid', PARTITION],
    ['kafka.mjs local', 'inconsistent-offsets'],
    ...inSoak(
      ['kafka.mjs exclusive', 'poll-skip'],
      ['kafka.mjs twice', 'duplicate'],
      ['kafka.py from-start', 'nonmonotonic-poll'],
      ['kafka.py no-cas', 'lost-write', RACES],
    ),
  ],
  'txn-list-append': [
    ...TRANSACTIONS,
    ['txn.py seq-kv', 'valid', '--consistency-models strong-session-serializable'],
    ...inSoak(
      // Requests that queue at a node overlap all writes that they miss.
      ['txn.py seq-kv', 'G-single-realtime', '--concurrency 1n'],
      ['txn.mjs interleaved', 'G0', '--rate max --consistency-models read-uncommitted'],
    ),
  ],
  'txn-rw-register': [...TRANSACTIONS, ...inSoak(['txn.py no-cas', 'lost-update', RACES])],
};

/** These workloads share their checker with another one. */
const VARIANTS = ['broadcast', 'pn-counter', 'txn-rw-register'];

/** These verdicts need no race, and so only a few operations. */
const WITHOUT_RACE = ['valid', 'protocol', 'wrong-echo', 'no-success', 'availability'];

const MISSING = new Map(
  Object.entries({ '.py': 'python3', '.rb': 'ruby' }).filter(([, name]) => !isInstalled(name)),
);

function runTest(
  workload: string,
  [program, expected, options = '']: Case,
  seconds: number,
  { skip }: TestContext,
): Promise<Ran> {
  const [file = '', variant = ''] = program.split(' ');
  if (MISSING.has(extname(file))) skip(`${MISSING.get(extname(file))} is not installed`);
  const bin = fileURLToPath(new URL(`nodes/${file}`, import.meta.url));
  const args = `-w ${workload} --rate 300 --time-limit ${seconds} --settle-time 0.2 ${SOAK ? '' : '--nodes n1,n2 '}${options}`;
  const rate = WITHOUT_RACE.includes(expected) ? LOW_RATE : [];
  return ran([...args.trim().split(' '), ...rate, '--bin', bin, '--', variant]);
}

describe.concurrent.each(Object.entries(CASES))('%s', (workload, cases) => {
  const named = (isValid: boolean) =>
    cases
      .filter(([, expected]) => (expected === 'valid') === isValid)
      .map((one) => [one.join(', '), one] as const);

  // The gate runs one right program for most checkers.
  test.for(named(true).slice(0, SOAK ? undefined : Number(!VARIANTS.includes(workload))))(
    '%s',
    async ([, one], context) => {
      const { code, text } = await runTest(workload, one, SOAK ? 2 : 0.5, context);
      expect(code, text).toBe(0);
    },
  );

  test.for(named(false))('%s', async ([, one], context) => {
    const [, expected] = one;
    const typesOf = ({ results }: Ran) => results.anomalies.map(({ type }) => type);
    const run = await caught(
      (seconds) => runTest(workload, one, seconds, context),
      (latest) => typesOf(latest).includes(expected),
    );
    expect(typesOf(run), run.text).toContain(expected);
    expect(run.code).toBe(1);
    expect(run.text).not.toMatch(/^VALID/m);
    if (/^G(0|2|-)/.test(expected)) expect(run.files.get('report.html')).toContain('"contradiction cycle"');
  });
});
