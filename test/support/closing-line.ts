import type { ChildProcess } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import type { Reporter, SerializedError, TestModule } from 'vitest/node';

/** How many files the list of CPU times shows. */
const LISTED_FILES = 25;

/**
 * A vitest reporter that lists the files with the most CPU time, and ends a run with one line for programs,
 * such as `123 passed, 0 failed`. Each error outside of a test (a file that cannot be loaded, an uncaught
 * error) counts as a failure. So `0 failed` always means that the whole run succeeded.
 */
export default class ClosingLine implements Reporter {
  readonly #crashes: string[] = [];

  /** When a test process dies, vitest names neither its signal nor its file. */
  onInit(): void {
    subscribe('child_process', (message) => {
      const { process: child } = message as { process: ChildProcess };
      child.once('exit', (code, signal) => {
        if (code !== 0 && !child.killed) this.#crashes.push(`A test process ended with ${signal ?? code}.\n`);
      });
    });
  }

  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    const { passed, failed } = count(modules, unhandled.length);
    const trouble = [...this.#crashes, ...listUnfinished(modules)].join('');
    // The other reporters write their last lines in this turn of the event loop, so this line has to wait.
    setImmediate(() =>
      process.stdout.write(`${formatCpuTimes(modules)}\n${trouble}${passed} passed, ${failed} failed\n`),
    );
  }
}

/** The total CPU time of the files, and the most expensive ones. `measure-cpu.ts` measures them. */
export function formatCpuTimes(modules: readonly Pick<TestModule, 'relativeModuleId' | 'meta'>[]): string {
  const files = modules
    .map((module) => ({ path: module.relativeModuleId, seconds: module.meta().cpuSeconds ?? 0 }))
    .sort((a, b) => b.seconds - a.seconds);
  const total = files.reduce((sum, { seconds }) => sum + seconds, 0);
  const rows = [...files.slice(0, LISTED_FILES), { path: 'all files', seconds: total }];
  const lines = rows.map(({ path, seconds }) => `${seconds.toFixed(1).padStart(7)}  ${path}\n`);
  return `CPU seconds, child processes included:\n${lines.join('')}`;
}

function listUnfinished(modules: readonly TestModule[]): string[] {
  return modules.flatMap((module) => {
    const [first] = module.children.allTests('pending');
    return first === undefined ? [] : [`${module.relativeModuleId} did not finish: ${first.fullName}\n`];
  });
}

type Counted = Pick<TestModule, 'errors' | 'children'>;

/** Counts passed and failed tests. Skipped tests count as neither. */
export function count(modules: readonly Counted[], unhandled: number): { passed: number; failed: number } {
  let passed = 0;
  let failed = unhandled;
  for (const module of modules) {
    failed += module.errors().length;
    for (const suite of module.children.allSuites()) failed += suite.errors().length;
    for (const test of module.children.allTests()) {
      const { state } = test.result();
      if (state === 'passed') passed += 1;
      if (state === 'failed' || state === 'pending') failed += 1;
    }
  }
  return { passed, failed };
}
