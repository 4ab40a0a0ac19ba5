import type { Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';

/** The most open requests of one connection. Their answers stay in memory until the client reads them. */
const MAX_PIPELINED = 32;

/**
 * Counts each request before it is handled, until its answer is sent or its connection is closed.
 * Closes a connection with too many open requests.
 * @returns a function that returns the count
 */
export function countOpenResponses(server: Server): () => number {
  const connections = new WeakMap<Socket, Set<ServerResponse>>();
  let count = 0;

  function follow(socket: Socket): Set<ServerResponse> {
    const open = new Set<ServerResponse>();
    connections.set(socket, open);
    socket.once('close', () => {
      // Node does not close a response that waits behind another one. Streams need this event, too.
      for (const response of open) if (response.socket === null) response.destroy().emit('close');
    });
    return open;
  }

  server.prependListener('request', ({ socket }, response) => {
    const open = connections.get(socket) ?? follow(socket);
    open.add(response);
    count += 1;
    response.once('close', () => {
      open.delete(response);
      count -= 1;
    });
    if (open.size > MAX_PIPELINED) socket.destroy();
  });
  return () => count;
}
