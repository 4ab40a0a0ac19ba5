import { beforeAll } from 'vitest';
import { onPostgres } from '../server/own-nodes.ts';

const TICK_MS = 25;
/** The longest gap between two readings of the clock that counts in full. */
const MAX_GAP_MS = 2 * TICK_MS;

/**
 * Stops the monotonic clock whenever this process gets no CPU, for all tests of the calling file. Nodes in this process
 * measure their timeouts with that clock, so a stall causes no election and fails no request.
 *
 * A blocked thread looks the same. Do not use this function in a test that must notice one.
 */
export function ignoreStalls(): void {
  // A worker derives the time of its database from this clock, and the database does not stall with it.
  if (onPostgres()) return;
  beforeAll(() => {
    const { now } = performance;
    let readMs = now.call(performance);
    let activeMs = readMs;
    const readActive = () => {
      const realMs = now.call(performance);
      activeMs += Math.min(realMs - readMs, MAX_GAP_MS);
      readMs = realMs;
      return activeMs;
    };
    const ticks = setInterval(readActive, TICK_MS).unref();
    performance.now = readActive;
    return () => {
      clearInterval(ticks);
      performance.now = now;
    };
  });
}
