import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { freePorts } from '../../support/ports.ts';
import { type NodeOptions, type TestNode, tcpNode } from './nodes.ts';

const nodes: TestNode[] = [];
const servers: Server[] = [];
const sockets = new Set<Socket>();

/** Closes everything that these helpers have opened. */
export async function closeAll(): Promise<void> {
  await Promise.all(nodes.splice(0).map((node) => node.close()));
  for (const socket of sockets) socket.destroy();
  sockets.clear();
  for (const server of servers.splice(0)) server.close();
}

export async function open(id: string, options: NodeOptions = {}): Promise<TestNode> {
  const node = await tcpNode(id, options);
  nodes.push(node);
  return node;
}

/** A server on a free port that passes each connection to a callback. */
export async function serve(onSocket: (socket: Socket) => void): Promise<string> {
  const server = createServer((socket) => {
    keep(socket);
    onSocket(socket);
  });
  servers.push(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/**
 * Opens a node that others reach only through a proxy.
 * @param carry connects the two ends of each connection
 */
export async function openBehind(
  id: string,
  carry: (socket: Socket, target: Socket) => void,
  options: NodeOptions = {},
): Promise<TestNode> {
  const [port = 0] = await freePorts(1);
  const address = await serve((socket) => carry(socket, keep(connect(port, '127.0.0.1'))));
  return open(id, { ...options, listen: `127.0.0.1:${port}`, address });
}

export function keep(socket: Socket): Socket {
  sockets.add(socket);
  return socket.on('error', () => {}).on('close', () => sockets.delete(socket));
}
