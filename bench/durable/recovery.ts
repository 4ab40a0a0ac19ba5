import { join } from 'node:path';
import { performance } from 'node:perf_hooks';
import type { Program } from '../../src/testing/processes/program.ts';
import { Speaker } from '../speaker.ts';

/** A node of its own that comes back with a long log: how long it takes, and how much memory meanwhile. */
export type RecoveryRow = {
  readonly part: 'recovery';
  readonly entries: number;
  /** From the start of the process to the answer to a read, in milliseconds. */
  readonly readyMs: number;
  /** The most resident memory until then, in MB; null where /proc is missing. */
  readonly peakMb: number | null;
  /** Resident memory when it had answered. */
  readonly residentMb: number | null;
};

/** The log is written, not the state: no checkpoint may shorten it. */
const NO_CHECKPOINTS = ['--checkpoint-entries', '1000000000', '--checkpoint-bytes', '2147483647'];
const KEYS = 100_000;

/** Fills a directory through a real node, kills that, and starts another on what it left. */
export async function measureRecovery(
  program: Program,
  logDir: string,
  dataDir: string,
  entries: number,
): Promise<RecoveryRow> {
  const durable = { ...program, args: [...program.args, '--data-dir', dataDir, ...NO_CHECKPOINTS] };
  const first = new Speaker(durable, join(logDir, 'fill.log'));
  await first.ask(1, init);
  await first.ask(entries, (number) => ({
    type: 'write',
    key: `key-${number % KEYS}`,
    value: `value ${number}`,
  }));
  await first.kill();

  const startMs = performance.now();
  const second = new Speaker(durable, join(logDir, 'recover.log'));
  try {
    await second.ask(1, init);
    const key = `key-${(entries - 1) % KEYS}`;
    const last = await second.ask(1, () => ({ type: 'read', key }));
    const readyMs = performance.now() - startMs;
    const expected = `"value":"value ${entries - 1}"`;
    if (!last.includes(expected)) throw new Error(`the last write is ${expected}, and was read as ${last}`);
    const { peakMb, residentMb } = second.memory();
    return { part: 'recovery', entries, readyMs, peakMb, residentMb };
  } finally {
    await second.kill();
  }
}

const init = () => ({ type: 'init', node_id: 'n1', node_ids: ['n1'] });
