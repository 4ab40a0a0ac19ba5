// The thread that reports to the peers of a node while its event loop is blocked. See liveness.ts.
import type { Socket } from 'node:net';
import { parentPort } from 'node:worker_threads';
import { monotonicMs, sleep } from '../../core/platform/index.ts';
import { exitIfDiskHangs } from './disk-watchdog.ts';
import { toWordFrame } from './frames.ts';
import type { CheckIn } from './liveness.ts';
import { type Credentials, connectOnce, readHostAndPort } from './sockets.ts';

/** How long a peer may take to show that it is running. */
const PROBE_MS = 1000;

/** The latest check-in of each node, by its start. */
const latest = new Map<string, CheckIn>();

parentPort?.on('message', async (checkIn: CheckIn) => {
  const { identity, addresses, intervalMs } = checkIn;
  if (addresses.length === 0) return void latest.delete(identity.start);
  latest.set(identity.start, checkIn);
  await sleep(2 * intervalMs);
  for (const address of addresses) void reportWhileBlocked(checkIn, address);
  if (!checkIn.mayExit) return;
  let attempts = 0;
  void exitIfDiskHangs({
    isBlocked: () => latest.get(identity.start) === checkIn,
    isMajorityRunning: () => isMajorityRunning(checkIn, attempts++),
    requestExit: () => parentPort?.postMessage('exit'),
  });
});

/** Whether the peers that respond are a majority of this node and those to which it was connected. */
async function isMajorityRunning({ addresses, credentials }: CheckIn, attempts: number): Promise<boolean> {
  const responses = await Promise.all(addresses.map((address) => isRunning(address, credentials, attempts)));
  return responses.filter(Boolean).length > (addresses.length + 1) / 2;
}

/** The kernel accepts a connection even for a blocked peer. But only the peer's event loop closes it in response. */
async function isRunning(address: string, credentials: Credentials, attempts: number): Promise<boolean> {
  const place = readHostAndPort(address);
  if (place === null) return false;
  const socket: Socket = connectOnce(place, credentials, attempts, () => socket.end()).resume();
  socket.on('error', () => {});
  await sleep(PROBE_MS);
  socket.destroy();
  return socket.readableEnded;
}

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
    socket.write(toWordFrame('blocked', identity));
    await sleep(intervalMs);
  }
  socket?.destroy();
}
