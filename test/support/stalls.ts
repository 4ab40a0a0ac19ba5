import { createRequire } from 'node:module';
import { beforeAll } from 'vitest';
import { onPostgres } from './on-postgres.ts';

const require = createRequire(import.meta.url);
const CLOCK = require.resolve('./active-clock.cjs');
const installActiveClock: () => () => void = require(CLOCK);

/**
 * Stops the monotonic clock of this process, and that of each child, while the process gets no CPU. This lasts for all
 * tests of the calling file. Nodes measure their timeouts with that clock, so a stall fails no request, and causes no
 * election among the nodes of one process.
 *
 * A blocked thread looks the same. Do not use this function in a test that must notice one.
 */
export function ignoreStalls(): void {
  // A worker derives the time of its database from this clock, and the database does not stall with it.
  if (onPostgres()) return;
  beforeAll(() => {
    const { NODE_OPTIONS = '' } = process.env;
    process.env.NODE_OPTIONS = `${NODE_OPTIONS} --require ${JSON.stringify(CLOCK)}`;
    const restoreClock = installActiveClock();
    return () => {
      restoreClock();
      process.env.NODE_OPTIONS = NODE_OPTIONS;
    };
  });
}
