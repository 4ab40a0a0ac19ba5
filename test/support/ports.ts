import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

/** These ports are below the ephemeral range, from which any new connection could take one before its server listens. */
const PORTS = { first: 12_000, blocks: 200, blockSize: 100 } as const;
const ownPorts = claimPorts();

/** Returns ports that nothing listens on, and that no other caller gets, in this process or in another one. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const { value: port } = await ownPorts.next();
    const probe = await tryListening(port);
    if (probe === null) continue;
    await once(probe.close(), 'close');
    ports.push(port);
  }
  return ports;
}

/**
 * Yields the ports of blocks that this process owns. It locks a block by listening on its first port until the exit.
 * A probe alone is not enough, because a port is also free while its node starts or restarts.
 */
async function* claimPorts(): AsyncGenerator<number, never> {
  const { first, blocks, blockSize } = PORTS;
  const start = randomInt(blocks);
  for (let tried = 0; tried < blocks; tried += 1) {
    const lockPort = first + ((start + tried) % blocks) * blockSize;
    const lock = await tryListening(lockPort);
    if (lock === null) continue;
    lock.unref();
    // Leave gaps, because a node listens for peers on the port after its HTTP port by default.
    for (let offset = 2; offset < blockSize; offset += 2) yield lockPort + offset;
  }
  throw new Error(`all ${blocks} blocks of ports from ${first} are in use`);
}

/** Resolves with null if the port is in use. */
function tryListening(port: number): Promise<Server | null> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy()).once('error', () => resolve(null));
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}
