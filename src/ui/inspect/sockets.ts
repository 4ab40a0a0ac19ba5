import type { IncomingMessage, Server } from 'node:http';
import { WebSocketServer } from 'ws';
import { hostsOf, portOf } from './server.ts';

/** The pages of this machine may send messages, too, whatever their port. */
const LOCAL_PAGE = /^https?:\/\/(localhost|127\.0\.0\.1|\[::1\])(:\d+)?$/;
const LONGEST_MESSAGE = 16 * 1024 * 1024;

/** Takes the messages of WebSockets. Any program on this machine may open one, and gets no answer. */
export function takeMessages(server: Server, take: (message: string) => void): void {
  const sockets = new WebSocketServer({
    server,
    maxPayload: LONGEST_MESSAGE,
    verifyClient: ({ origin, req }: { readonly origin?: string; readonly req: IncomingMessage }) =>
      hostsOf(portOf(server.address())).includes(req.headers.host ?? '') &&
      (origin === undefined || LOCAL_PAGE.test(origin)),
  });
  // The HTTP server reports its own errors.
  sockets.on('error', () => {});
  sockets.on('connection', (socket) => {
    socket.on('error', () => {});
    socket.on('message', (data) => take(String(data)));
  });
}
