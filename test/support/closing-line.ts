import type { ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import type { Reporter, SerializedError, TestModule, Vitest } from 'vitest/node';
import { counted } from '../../src/core/util/format.ts';
import { findBrowser } from './browser.ts';
import { SOAK } from './more.ts';
import { NGINX } from './nginx.ts';
import { hasPgBouncer, hasPostgres } from './postgres.ts';
import { isInstalled } from './programs.ts';

/** How many files the list of CPU times shows. */
const LISTED_FILES = 25;

/**
 * A vitest reporter that says how to include the skipped tests, and ends a run with one line for programs,
 * such as `123 passed, 0 failed`. Each error outside of a test (a file that cannot be loaded, an uncaught
 * error) counts as a failure. So `0 failed` always means that the whole run succeeded.
 *
 * With `CPU_TIMES=1`, it also lists the files with the most CPU time.
 */
export default class ClosingLine implements Reporter {
  readonly #crashes: string[] = [];
  /** Whether `-t` selects tests. Vitest then reports all others as skipped. */
  #isFiltered = false;

  onInit({ config }: Vitest): void {
    this.#isFiltered = config.testNamePattern !== undefined;
    // When a test process dies, vitest names neither its signal nor its file.
    subscribe('child_process', (message) => {
      const { process: child } = message as { process: ChildProcess };
      child.once('exit', (code, signal) => {
        if (code !== 0 && !child.killed) this.#crashes.push(`A test process ended with ${signal ?? code}.\n`);
      });
    });
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    const { passed, failed, skipped } = count(modules, unhandled.length);
    const cpuTimes = process.env.CPU_TIMES ? formatCpuTimes(modules) : '';
    const skips = skipped === 0 || this.#isFiltered ? '' : describeSkips(skipped);
    const trouble = [...this.#crashes, ...listUnfinished(modules)].join('');
    // The other reporters write their last lines in this turn of the event loop, so this line has to wait.
    setImmediate(() =>
      process.stdout.write(`${cpuTimes}${skips}${trouble}${passed} passed, ${failed} failed\n`),
    );
  }
}

function describeSkips(skipped: number): string {
  const programs = {
    Chromium: findBrowser() !== null,
    PostgreSQL: hasPostgres,
    PgBouncer: hasPgBouncer,
    etcd: isInstalled('etcd') && isInstalled('etcdctl'),
    nginx: NGINX !== undefined,
    openssl: isInstalled('openssl'),
    promtool: isInstalled('promtool'),
    Python: isInstalled('python3'),
    Ruby: isInstalled('ruby'),
  };
  const missing = Object.entries(programs).flatMap(([name, isFound]) => (isFound ? [] : [name]));
  const lines = [`Skipped ${counted(skipped, 'test')}.`];
  if (missing.length > 0)
    lines.push(`To include those that need other programs, install ${missing.join(', ')}.`);
  if (process.getuid?.() !== 0)
    lines.push('To include those that mount disks or cut networks, run as root on Linux.');
  if (!SOAK) lines.push('To include the long ones, use "npm run soak".');
  return `${lines.join('\n  ')}\n\n`;
}

/** The total CPU time of the files, and the most expensive ones. `measure-cpu.ts` measures them. */
function formatCpuTimes(modules: readonly TestModule[]): string {
  const files = modules
    .map((module) => ({ path: module.relativeModuleId, seconds: module.meta().cpuSeconds ?? 0 }))
    .sort((a, b) => b.seconds - a.seconds);
  const total = files.reduce((sum, { seconds }) => sum + seconds, 0);
  const rows = [...files.slice(0, LISTED_FILES), { path: 'all files', seconds: total }];
  const lines = rows.map(({ path, seconds }) => `${seconds.toFixed(1).padStart(7)}  ${path}\n`);
  return `CPU seconds, child processes included:\n${lines.join('')}\n`;
}

function listUnfinished(modules: readonly TestModule[]): string[] {
  return modules.flatMap((module) => {
    const [first] = module.children.allTests('pending');
    return first === undefined ? [] : [`${module.relativeModuleId} did not finish: ${first.fullName}\n`];
  });
}

function count(modules: readonly TestModule[], unhandled: number) {
  let passed = 0;
  let skipped = 0;
  let failed = unhandled;
  for (const module of modules) {
    failed += module.errors().length;
    for (const suite of module.children.allSuites()) failed += suite.errors().length;
    for (const test of module.children.allTests()) {
      const { state } = test.result();
      if (state === 'passed') passed += 1;
      if (state === 'skipped') skipped += 1;
      if (state === 'failed' || state === 'pending') failed += 1;
    }
  }
  return { passed, failed, skipped };
}
