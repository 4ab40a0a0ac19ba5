import { mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestEnvironment, testCommand } from '../../../src/tools/cli/test.ts';
import { type HistoryEvent, parseHistory } from '../../../src/tools/histories/index.ts';
import type { CombinedResults, RunResults } from '../../../src/tools/processes/results.ts';
import { SOAK } from '../../support/more.ts';

/** What a run of `actorum test` left. */
export type Ran = {
  readonly code: number;
  readonly text: string;
  /** Of the first run, where there were several. */
  readonly results: RunResults;
  readonly runs: readonly RunResults[];
  readonly history: HistoryEvent[];
  /** The text of each file with results. */
  readonly files: ReadonlyMap<string, string>;
  /** The index page of the store. */
  readonly index: string;
  /** Where they were; gone by now. */
  readonly directory: string;
};

/** Options for a run that needs fewer nodes or operations. The soak keeps the usual ones. */
const inGate = (...options: string[]): readonly string[] => (SOAK ? [] : options);
export const ONE_NODE = inGate('--nodes', 'n1');
export const TWO_NODES = inGate('--nodes', 'n1,n2');
export const LOW_RATE = inGate('--rate', '100');

type Timing = { readonly interruptAfterMs?: number | undefined; readonly initTimeoutMs?: number };

/** The longest gap between two readings of the clock that counts in full. */
const MAX_GAP_MS = 40;

/** A stall of this process would use up a short load, so the clock of a run stops meanwhile. */
function startActiveClock() {
  let readMs = performance.now();
  let activeMs = readMs;
  const nowMs = () => {
    const realMs = performance.now();
    activeMs += Math.min(Math.max(0, realMs - readMs), MAX_GAP_MS);
    readMs = realMs;
    return activeMs;
  };
  return { nowMs, ticks: setInterval(nowMs, MAX_GAP_MS / 2) };
}

/** Runs `actorum test` in this process on n1, n2 and n3, with a store that is gone afterwards. */
export async function ran(
  args: readonly string[],
  { interruptAfterMs, initTimeoutMs }: Timing = {},
): Promise<Ran> {
  const store = mkdtempSync(join(tmpdir(), 'actorum-test-'));
  let text = '';
  let onSignal = (): void => {};
  const { nowMs, ticks } = startActiveClock();
  const environment: TestEnvironment = {
    stdout: {
      write: (more: string) => {
        text += more;
      },
    },
    initTimeoutMs,
    nowMs,
    signals: {
      once: (_, listener) => {
        onSignal = listener;
      },
      off: () => {},
    },
  };
  if (interruptAfterMs !== undefined) setTimeout(() => onSignal(), interruptAfterMs);
  const usual = ['--store', store, '--seed', '7', '--nodes', 'n1,n2,n3', '--concurrency', '2n'];
  try {
    const code = await testCommand([...usual, ...args], environment);
    const directory = join(store, readlinkSync(join(store, 'latest')));
    const written = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isFile());
    const files = new Map(
      written.map((file) => [file.name, readFileSync(join(directory, file.name), 'utf8')]),
    );
    const all = JSON.parse(files.get('results.json') ?? '') as RunResults | CombinedResults;
    const runs = 'runs' in all ? (all.runs as readonly RunResults[]) : [all as RunResults];
    const history = parseHistory(files.get('history.jsonl') ?? '');
    return {
      index: readFileSync(join(store, 'index.html'), 'utf8'),
      code,
      text,
      results: runs[0]!,
      runs,
      history,
      files,
      directory,
    };
  } finally {
    clearInterval(ticks);
    rmSync(store, { recursive: true, force: true });
  }
}

/**
 * Runs a wrong node until the verdict shows its mistake. A race needs enough operations, and a slow machine needs more time
 * for them. @param run makes a run with this time limit, in seconds
 */
export async function caught(
  run: (seconds: number) => Promise<Ran>,
  isCaught = ({ code }: Ran) => code === 1,
): Promise<Ran> {
  let latest = await run(0.5);
  for (const seconds of [2, 8, 16, 48]) if (!isCaught(latest)) latest = await run(seconds);
  return latest;
}
