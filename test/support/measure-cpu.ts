import { afterAll } from 'vitest';
import { readCpuSeconds } from './cpu-time.ts';

declare module 'vitest' {
  interface TaskMeta {
    /** The CPU time of a test file, with its imports and the processes that it has started. */
    cpuSeconds?: number;
  }
}

// Runs before each test file. This hook is registered first, so it runs after the file's own hooks.
const atStart = readCpuSeconds();
// biome-ignore lint/correctness/noEmptyPattern: vitest requires a pattern for the fixtures
afterAll(({}, file) => {
  file.meta.cpuSeconds = readCpuSeconds() - atStart;
});
