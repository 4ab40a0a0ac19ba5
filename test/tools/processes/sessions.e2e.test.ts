import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { GUARANTEES, operations, type SessionsResult } from '../../../src/tools/histories/index.ts';
import { rywKv } from '../../../src/tools/workloads/ryw-kv.ts';
import { SOAK } from '../../support/more.ts';
import { caught, LOW_RATE, type Ran, ran, TWO_NODES } from './ran.ts';

// Whole runs of ryw-kv: against small nodes with known behaviour, and against the real ones.

const NODE = fileURLToPath(new URL('./nodes/sessions.mjs', import.meta.url));

function tested(fault: string | null, args: readonly string[] = []): Promise<Ran> {
  const forNode = fault === null ? [] : ['--', '--fault', fault];
  return ran(['-w', 'ryw-kv', '--bin', NODE, '--rate', '400', '--time-limit', '1', ...args, ...forNode]);
}

const sessionsOf = ({ results }: Ran) => results.sessions as SessionsResult;

const readsOf = ({ history }: Ran) =>
  operations(history).filter(({ f, outcome }) => f === 'ryw_read' && outcome === 'ok');

/** The number of sessions that have read from more than one node. */
function countMovedSessions(run: Ran): number {
  const nodesOf = new Map<string, Set<string>>();
  for (const { invocation } of readsOf(run)) {
    const session = invocation.session ?? '';
    nodesOf.set(session, (nodesOf.get(session) ?? new Set()).add(invocation.node ?? ''));
  }
  return [...nodesOf.values()].filter(({ size }) => size > 1).length;
}

describe.concurrent('sessions', () => {
  test('that hold are reported, with the number of checks', async () => {
    // On a busy machine, the sessions need more time to move.
    const run = await caught(
      (seconds) => tested(null, ['--time-limit', String(Math.max(seconds, 1.5))]),
      (latest) => latest.code !== 0 || countMovedSessions(latest) > 1,
    );
    const { code, text } = run;
    expect(code).toBe(0);
    expect(sessionsOf(run).verdict).toBe('ok');
    expect(text).toMatch(/^ +read-your-writes +[\d,]+ operations checked$/m);
    expect(text).toMatch(/^SESSIONS KEPT: every guarantee that could be checked held in \d+ sessions/m);
    expect(text).toMatch(/^LINEARIZABLE: /m);
    expect(text).toMatch(/ryw_reads +\d.* served by the node that was asked/);
    const reads = readsOf(run);
    for (const { invocation, completion } of reads)
      expect(completion?.shownIndex).toBeGreaterThanOrEqual(invocation.token ?? 0);
    // Some sessions move to other nodes, and take their token along.
    expect(countMovedSessions(run)).toBeGreaterThan(1);
    expect(reads.some(({ invocation }) => (invocation.token ?? 0) > 5)).toBe(true);
  });

  test('are violated by a follower that ignores tokens, and the report explains it', async () => {
    const run = await caught(
      (seconds) => tested('stale', ['--time-limit', String(seconds), ...TWO_NODES]),
      (latest) => sessionsOf(latest).guarantees['read-your-writes'].violations > 0,
    );
    expect(run.code).toBe(1);
    expect(run.results.valid).toBe(false);
    expect(sessionsOf(run).guarantees['read-your-writes'].violations).toBeGreaterThan(0);
    expect(run.text).toMatch(/^The session of client c\d+ violates (read-your-writes|monotonic-reads):/m);
    expect(run.text).toMatch(/\nSESSIONS BROKEN: violations of .*\n$/);
    expect(run.text).not.toMatch(/^LINEARIZABLE: /m);
  });

  test.runIf(SOAK)('are violated when a follower reports a higher index than it has applied', async () => {
    const { code, text, results } = await caught((seconds) =>
      tested('boasting', ['--time-limit', String(seconds), ...TWO_NODES]),
    );
    expect(code).toBe(1);
    expect(text).toContain('SESSIONS BROKEN: ');
    expect(results.anomalies.map((anomaly) => anomaly.text).join('\n')).toContain(
      'This operation reports index',
    );
  });

  test('treat a reply without an index as a protocol violation', async () => {
    const { code, text, results } = await tested('bare', ['--time-limit', '0.4', ...TWO_NODES]);
    expect(code).toBe(1);
    expect(results.anomalies.every(({ type }) => type === 'protocol')).toBe(true);
    expect(text).toContain('replied to ryw_read without the field "served_by"');
  });
});

test.runIf(SOAK)('the real nodes keep every guarantee through partitions and a faulty link', async () => {
  const faults = ['--nemesis', 'partition,bad-link', '--nemesis-interval', '1'];
  const run = await ran(['-w', 'ryw-kv', '--time-limit', '3', '--rate', '200', ...faults]);
  expect(run.text).toContain('SESSIONS KEPT');
  expect(run.code).toBe(0);
  for (const guarantee of GUARANTEES) {
    expect(sessionsOf(run).guarantees[guarantee].verdict).toBe('ok');
  }
});

test('the writes of a run alone have no verdict', async () => {
  const { history } = await tested(null, ['--time-limit', '0.8', ...TWO_NODES, ...LOW_RATE]);
  const writes = history.filter(({ f }) => f === 'write').map((event, index) => ({ ...event, index }));
  const { valid, details } = rywKv.basic!.check!(writes, { isCancelled: () => false, circumstances: {} });
  expect(valid).toBe('unknown');
  expect((details.sessions as SessionsResult).guarantees['read-your-writes'].verdict).toBe('unknown');
});
