import type { Program } from '../../src/testing/processes/program.ts';
import { progress } from '../script.ts';
import { Subject } from '../subject.ts';

/** What clients notice of slow disks. A disk is slowed down by a delay that is added to each of its syncs. */
export type SlowDiskRow = {
  readonly part: 'slow disks';
  readonly slow: 'all' | "the leader's";
  readonly syncMs: number;
  readonly writers: number;
  readonly readers: number;
  readonly writesPerSecond: number;
  readonly writeP50Ms: number;
  /** Null without readers. */
  readonly readP50Ms: number | null;
  /** Of the writes, those whose outcome the client did not learn; from 0 to 1. */
  readonly unknown: number;
};

type Case = Pick<SlowDiskRow, 'slow' | 'syncMs' | 'writers' | 'readers'>;

const CASES: readonly Case[] = [
  { slow: 'all', syncMs: 10, writers: 64, readers: 0 },
  { slow: "the leader's", syncMs: 30, writers: 64, readers: 0 },
  { slow: 'all', syncMs: 20, writers: 32, readers: 32 },
  { slow: 'all', syncMs: 150, writers: 64, readers: 0 },
];

/** Measures each case on a cluster of its own, since a slow disk may cost a leader its office. */
export async function measureSlowDisks(
  program: Program,
  nodes: number,
  logDir: string,
  seed: number,
  forMs: number,
  dataDirOf: (node: string, run: string) => string,
): Promise<SlowDiskRow[]> {
  const rows: SlowDiskRow[] = [];
  for (const [number, one] of CASES.entries()) {
    const { slow, syncMs, writers, readers } = one;
    progress(`slow disks: ${slow}, ${syncMs} ms a sync`);
    const argsOf = (node: string) => ['--allow-faults', '--data-dir', dataDirOf(node, `slow-${number}`)];
    const subject = await Subject.start(program, nodes, logDir, seed, { argsOf });
    try {
      await subject.ready('write');
      const { leader } = subject;
      if (leader === undefined) throw new Error('nobody leads');
      await subject.slowDisks(slow === 'all' ? subject.nodes : [leader], syncMs);
      const [writes, reads] = await Promise.all([
        subject.measure('write', writers, forMs),
        readers === 0 ? null : subject.measure('read', readers, forMs),
      ]);
      const done = (writes.perSecond * forMs) / 1000;
      rows.push({
        part: 'slow disks',
        ...one,
        writesPerSecond: writes.perSecond,
        writeP50Ms: writes.p50Ms,
        readP50Ms: reads === null ? null : reads.p50Ms,
        unknown: writes.failed / (writes.failed + done),
      });
    } finally {
      await subject.stop();
    }
  }
  return rows;
}
