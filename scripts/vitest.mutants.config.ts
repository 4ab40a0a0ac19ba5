import { defineConfig } from 'vitest/config';

/** The fast tests of the folders that `npm run mutants:all` changes. */
export default defineConfig({
  test: {
    include: ['test/{testing/{histories,workloads,faults},util,machines/{clocks,register}}/**/*.test.ts'],
    testTimeout: 60_000,
  },
});
