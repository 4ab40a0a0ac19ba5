import { monotonicMs, NamedTimers } from '../../host/clock.ts';
import { type Address, connectLines, type LineSocket } from '../../host/line-server.ts';
import { readToken } from '../../host/token.ts';
import { AdminError, type Body, type Transport } from './changes.ts';

/** Sends admin requests over a local socket, to a node or to `actorum test` with all its nodes. */
export type SocketTransport = Transport & { close(): void };

/** Nodes answer within 900 ms, so a reply that takes longer than this is lost. */
const REPLY_TIMEOUT_MS = 1_500;
/** Nodes check a token much faster. The timeout is for other programs that listen at the port. */
const TOKEN_TIMEOUT_MS = 10_000;

/**
 * Connects to a node or to `actorum test`, and sends the token if the address is a port.
 * @param node the node to ask when the caller names none; empty for any
 * @throws Error when no process listens at the address, or it refuses the token; the message says what to do
 */
export async function openTransport(address: Address, node: string): Promise<SocketTransport> {
  const waiting = new Map<number, (body: Body | null) => void>();
  const timers = new NamedTimers();
  let lastId = 0;
  let sleeps = 0;
  let isOpen = true;
  const socket: LineSocket = await connectLines(address, {
    onMessage({ body }) {
      const reply = body as Body | undefined;
      if (reply !== undefined) settle(reply.in_reply_to, reply);
    },
    onClose() {
      isOpen = false;
      for (const id of [...waiting.keys()]) settle(id, null);
    },
  });

  function settle(id: unknown, body: Body | null): void {
    const resolve = waiting.get(Number(id));
    waiting.delete(Number(id));
    resolve?.(body);
  }

  function ask(dest: string, body: Body, timeoutMs: number): Promise<Body | null> {
    return new Promise((resolve, reject) => {
      if (!isOpen) {
        return reject(
          new AdminError(0, 'the node closed the connection; a change that was requested may still happen'),
        );
      }
      lastId += 1;
      const id = lastId;
      timers.set(`reply ${id}`, timeoutMs, () => settle(id, null));
      waiting.set(id, (reply) => {
        timers.clear(`reply ${id}`);
        resolve(reply);
      });
      socket.write({ src: 'admin', dest, body: { ...body, msg_id: id } });
    });
  }

  if ('port' in address) {
    const token = readToken(address.tokenFile);
    const reply = await ask('', { type: 'authenticate', token }, TOKEN_TIMEOUT_MS);
    if (reply?.type !== 'authenticate_ok') {
      socket.close();
      throw new Error(typeof reply?.text === 'string' ? reply.text : 'the process there is not a node');
    }
  }
  return {
    nowMs: monotonicMs,
    sleep: (ms) =>
      new Promise((resolve) => {
        sleeps += 1;
        timers.set(`sleep ${sleeps}`, ms, resolve);
      }),
    close: () => socket.close(),
    request: (to, body) => ask(to ?? node, body, REPLY_TIMEOUT_MS),
  };
}
