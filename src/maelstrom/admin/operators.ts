import type { Json } from '../../../machines/json.ts';
import { ERROR } from '../../../machines/operations.ts';
import {
  ADDRESS_RULE,
  type Address,
  type Fields,
  type LineServer,
  type LineSocket,
  parseAddress,
  serveLines,
} from '../../host/line-server.ts';
import { isToken, readOrCreateToken } from '../../host/token.ts';
import { inexactField, inexactNumber } from '../../protocol/values.ts';
import { UsageError } from '../../util/usage.ts';

/** @throws UsageError unless `text` is an address of this machine, and the options fit each other */
export function addressOption(option: string, text: string, tokenFile: string | undefined): Address {
  const address = parseAddress(text, tokenFile);
  if (address === null) throw new UsageError(`${option} is "${text}"`, `it takes ${ADDRESS_RULE}`);
  if (tokenFile === undefined || 'port' in address) return address;
  throw new UsageError(
    `--token-file does not work with ${option} ${text}`,
    'leave it out: the permissions of the socket file protect it',
  );
}

type Body = { readonly type: string; readonly [name: string]: Json };

/** A request as a node receives it. */
export type Request = { readonly src: string; readonly dest: string; readonly body: Fields };

/**
 * Serves operators over a local socket, beside the pipes of the nodes. To a node, operators are clients. Their names
 * contain the number of the connection, so they are unique, and replies need no table of names.
 */
export class Operators {
  readonly #server: LineServer;

  private constructor(server: LineServer) {
    this.#server = server;
  }

  /**
   * @param take takes a request. Returns the body of an immediate reply, or null if `reply` will be called later
   * @param warn called with one sentence for each connection that is closed because of an error
   * @throws UsageError when the address or the token cannot be used
   */
  static async open(
    address: Address,
    take: (request: Request) => Body | null,
    warn: (text: string) => void,
  ): Promise<Operators> {
    const token = 'path' in address ? null : tokenFor(address.tokenFile);
    const admitted = new WeakSet<LineSocket>();

    function answer(text: string, { src, dest, body }: Request, socket: LineSocket): Body | null {
      if (token !== null && !admitted.has(socket)) {
        if (body.type !== 'authenticate' || !isToken(body.token, token)) return REFUSAL;
        admitted.add(socket);
        return { type: 'authenticate_ok' };
      }
      // The request is serialized again, which would silently change a number that a double cannot hold.
      const inexact = inexactNumber(text);
      if (inexact !== null) return error(ERROR.malformedRequest, inexactField(inexact));
      return take({ src: `c-operator-${socket.number} ${src}`, dest, body });
    }

    const server = await serveLines(address, {
      onMessage(message, socket, text) {
        const request = requestIn(message);
        if (request === null)
          return socket.disconnect('it sent a message that is not a request with a msg_id');
        const { src, dest, body } = request;
        const reply = answer(text, request, socket);
        if (reply === null) return;
        socket.write({ src: dest, dest: src, body: { ...reply, in_reply_to: body.msg_id } });
        if (reply !== REFUSAL) return;
        socket.close();
        warn('--listen: closed a connection: its token is missing or wrong');
      },
      isAdmitted: (socket) => token === null || admitted.has(socket),
      onWarning: (text) => warn(`--listen: ${text}`),
    }).catch((problem: Error) => {
      throw new UsageError(`--listen: ${problem.message}`, 'choose another address');
    });
    return new Operators(server);
  }

  get address(): string {
    return this.#server.address;
  }

  /**
   * Sends a reply to the operator that asked, if it is still connected.
   * @returns false when `dest` is not an operator's name
   */
  reply(src: string, dest: string, body: Fields): boolean {
    const [, socket, name] = ALIAS.exec(dest) ?? [];
    if (socket === undefined) return false;
    this.#server.write(Number(socket), { src, dest: name, body });
    return true;
  }

  close(): Promise<void> {
    return this.#server.close();
  }
}

/** The names by which nodes know operators: the number of the connection, and the operator's own name. */
const ALIAS = /^c-operator-(\d+) (.*)$/s;

const REFUSAL = error(
  ERROR.abort,
  'the token is missing or wrong; name the token file of the node with --token-file',
);

function error(code: number, text: string): Body {
  return { type: 'error', code, text };
}

function tokenFor(file: string | undefined): string {
  try {
    return readOrCreateToken(file);
  } catch (problem) {
    throw new UsageError(`--listen: ${(problem as Error).message}`, 'name another file with --token-file');
  }
}

function requestIn({ src, dest, body }: Fields): Request | null {
  if (typeof body !== 'object' || body === null || !('msg_id' in body)) return null;
  const name = (value: unknown): string => (typeof value === 'string' ? value : '');
  return { src: name(src), dest: name(dest), body: body as Fields };
}
