import type { Reporter, SerializedError, TestModule } from 'vitest/node';

/**
 * A vitest reporter that ends a run with one line for programs, such as `123 passed, 0 failed`. Each error
 * outside of a test (a file that cannot be loaded, an uncaught error) counts as a failure. So `0 failed`
 * always means that the whole run succeeded.
 */
export default class ClosingLine implements Reporter {
  onTestRunEnd(modules: readonly TestModule[], unhandled: readonly SerializedError[]): void {
    const { passed, failed } = count(modules, unhandled.length);
    // The other reporters write their last lines in this turn of the event loop, so this line has to wait.
    setImmediate(() => process.stdout.write(`${passed} passed, ${failed} failed\n`));
  }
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
