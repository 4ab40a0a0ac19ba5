// The thread that reports to the peers of a node while its event loop is blocked. See liveness.ts.
import type { Socket } from 'node:net';
import { parentPort } from 'node:worker_threads';
import { monotonicMs, sleep } from '../../host/clock.ts';
import { exitIfDiskHangs } from './disk-watchdog.ts';
import type { CheckIn } from './liveness.ts';
import { connectOnce, readHostAndPort } from './sockets.ts';

/** The latest check-in of each node, by its start. */
const latest = new Map<string, CheckIn>();

parentPort?.on('message', async (checkIn: CheckIn) => {
  const { identity, addresses, intervalMs } = checkIn;
  if (addresses.length === 0) return void latest.delete(identity.start);
  latest.set(identity.start, checkIn);
  await sleep(2 * intervalMs);
  for (const address of addresses) void reportWhileBlocked(checkIn, address);
  if (checkIn.mayExit) void exitIfDiskHangs(() => latest.get(identity.start) === checkIn);
});

async function reportWhileBlocked(checkIn: CheckIn, address: string): Promise<void> {
  const { identity, intervalMs, graceMs, credentials } = checkIn;
  const place = readHostAndPort(address);
  if (place === null) return;
  const endMs = monotonicMs() + graceMs;
  let socket: Socket | null = null;
  let attempts = 0;
  while (latest.get(identity.start) === checkIn && monotonicMs() < endMs) {
    if (socket === null || socket.destroyed) {
      socket = connectOnce(place, credentials, attempts).setNoDelay().resume();
      // The node's own links report why a peer cannot be reached.
      socket.on('error', () => {});
      attempts += 1;
    }
    socket.write(`blocked ${JSON.stringify(identity)}\n`);
    await sleep(intervalMs);
  }
  socket?.destroy();
}
