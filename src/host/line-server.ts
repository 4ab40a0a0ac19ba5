import { existsSync, lstatSync, unlinkSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { dirname } from 'node:path';
import { parseJson } from '../../machines/json.ts';
import { quoted } from '../util/format.ts';
import { createLineSplitter } from './lines.ts';

/**
 * JSON messages, one per line, over a socket of this machine: a unix socket, or a port on loopback.
 *
 * Web pages can send requests to every port of the machine. Their first line is not JSON, and ends the connection.
 */

export type Address =
  | { readonly path: string }
  /** Every user of the machine can connect to a port, so its clients need a token: see token.ts for `tokenFile`. */
  | { readonly host: string; readonly port: number; readonly tokenFile: string | undefined };

export const ADDRESS_RULE = 'the path of a unix socket, or a loopback host and a port such as 127.0.0.1:7001';

const LOOPBACK: readonly string[] = ['127.0.0.1', 'localhost', '[::1]', '::1'];
const MAX_PATH_BYTES = 100;

/** @returns null unless the text is an address of this machine; see `ADDRESS_RULE` */
export function parseAddress(text: string, tokenFile?: string): Address | null {
  const [, host, digits] = /^([^/]*):(\d{1,5})$/.exec(text) ?? [];
  if (host === undefined) {
    // The operating system silently cuts longer paths.
    return text === '' || /^\d+$/.test(text) || Buffer.byteLength(text) > MAX_PATH_BYTES
      ? null
      : { path: text };
  }
  const port = Number(digits);
  if (!LOOPBACK.includes(host) || port > 65_535) return null;
  return { host: host.replace(/[[\]]/g, ''), port, tokenFile };
}

export type Fields = { readonly [name: string]: unknown };

/** One end of a connection. */
export type LineSocket = {
  /** Counts the connections of this process, from 1. */
  readonly number: number;
  /** Writes one message. A peer that does not read its messages is disconnected. */
  write(message: Fields): void;
  /** Sends what was written, then closes. */
  close(): void;
  /** Closes at once, and passes the reason to `onWarning`. */
  disconnect(reason: string): void;
};

export type LineHandlers = {
  /** Takes a line that is a JSON object, and its text. Any other line ends the connection. */
  readonly onMessage: (message: Fields, socket: LineSocket, text: string) => void;
  /** Whether the client has sent its token. A server asks after 10 s, and closes the connection if it has not. */
  readonly isAdmitted?: (socket: LineSocket) => boolean;
  /** The connection is closed. */
  readonly onClose?: () => void;
  /** Called with one sentence when this end closes a connection because of an error. */
  readonly onWarning?: (text: string) => void;
};

export type LineServer = {
  /** Where it listens: the port that was found, if 0 was asked for. */
  readonly address: string;
  /** Writes to a connection by its number; does nothing if it is closed. */
  write(socket: number, message: Fields): void;
  close(): Promise<void>;
};

/** The longest message, in bytes. */
const LINE_LIMIT_BYTES = 1024 * 1024;
/** While a client has more unread bytes than this, its requests wait. */
const PAUSE_BYTES = 1024 * 1024;
/** A client with more unread bytes than this is disconnected before the next message. */
const UNREAD_LIMIT_BYTES = 16 * 1024 * 1024;
const MAX_CONNECTIONS = 64;
/** How long a client that has sent no token can occupy one of these places. */
const ADMISSION_MS = 10_000;
/** How long clients have to read their last answers when the server closes. */
const CLOSING_MS = 200;
let connections = 0;

/**
 * Listens for connections.
 * @throws Error when the address is in use or cannot be used; the message says why
 */
export async function serveLines(
  address: Address,
  handlers: LineHandlers,
  { unreadLimitBytes = UNREAD_LIMIT_BYTES, maxConnections = MAX_CONNECTIONS } = {},
): Promise<LineServer> {
  if ('path' in address) await removeStaleSocket(address.path);
  const sockets = new Map<number, LineSocket>();
  const server = createServer((socket) => {
    const end = attachLines(socket, handlers, unreadLimitBytes);
    sockets.set(end.number, end);
    const admission = setTimeout(() => {
      if (handlers.isAdmitted?.(end) === false)
        end.disconnect(`it sent no token within ${ADMISSION_MS / 1000} s`);
    }, ADMISSION_MS);
    socket.on('close', () => {
      clearTimeout(admission);
      sockets.delete(end.number);
    });
  });
  server.maxConnections = maxConnections;
  server.on('drop', () => handlers.onWarning?.(`refused a connection: ${maxConnections} are open already`));
  await listening(server, address);
  return {
    address: formatAddress(address, server.address()),
    write: (socket, message) => sockets.get(socket)?.write(message),
    close: () =>
      new Promise((resolve) => {
        for (const socket of sockets.values()) socket.close();
        // A client that does not read must not keep this process from ending.
        const timeout = setTimeout(() => {
          for (const socket of sockets.values()) socket.disconnect('it has not read its last answers');
        }, CLOSING_MS);
        server.close(() => {
          clearTimeout(timeout);
          resolve();
        });
      }),
  };
}

/** @throws Error when no process listens at the address; the message says why */
export function connectLines(address: Address, handlers: LineHandlers): Promise<LineSocket> {
  return new Promise((resolve, reject) => {
    const socket = connect('path' in address ? { path: address.path } : { ...address });
    socket.once('error', (error) => reject(connectionFailure(error, address)));
    socket.once('connect', () => {
      socket.removeAllListeners('error');
      resolve(attachLines(socket, handlers, UNREAD_LIMIT_BYTES));
    });
  });
}

function attachLines(
  socket: Socket,
  { onMessage, onClose, onWarning }: LineHandlers,
  unreadLimitBytes: number,
): LineSocket {
  connections += 1;
  const end: LineSocket = {
    number: connections,
    write(message) {
      if (socket.writableLength <= unreadLimitBytes) socket.write(`${JSON.stringify(message)}\n`);
      else end.disconnect(`it has not read ${socket.writableLength} bytes of answers`);
    },
    close: () => socket.destroySoon(),
    disconnect(reason) {
      if (socket.destroyed) return;
      socket.destroy();
      onWarning?.(`closed a connection: ${reason}`);
    },
  };
  const splitter = createLineSplitter({
    limitBytes: LINE_LIMIT_BYTES,
    warn: (text) => end.disconnect(text.replace('ignored', 'it sent')),
  });
  socket.on('data', (chunk: Buffer) => {
    for (const { text } of splitter.push(chunk)) {
      // The connection was closed after an earlier line.
      if (!socket.writable) return;
      const message = parseJson(text);
      if (typeof message !== 'object' || message === null)
        return end.disconnect(`it sent a line that is not a JSON message: ${quoted(text)}`);
      onMessage(message as Fields, end, text);
    }
    if (socket.writableLength <= PAUSE_BYTES) return;
    socket.pause();
    socket.once('drain', () => socket.resume());
  });
  // `close` follows every error.
  socket.on('error', () => {});
  socket.on('close', () => onClose?.());
  return end;
}

/** Removes the socket file that a killed process has left behind. Refuses if a process still listens there. */
async function removeStaleSocket(path: string): Promise<void> {
  const there = lstatSync(path, { throwIfNoEntry: false });
  if (there === undefined) return;
  if (!there.isSocket()) throw new Error(`${path} exists and is not a socket`);
  const isTaken = await new Promise<boolean>((resolve) => {
    const probe = connect({ path }, () => resolve(true));
    probe.on('error', () => resolve(false));
    probe.on('connect', () => probe.destroy());
  });
  if (isTaken) throw new Error(`another process already listens at ${path}`);
  unlinkSync(path);
}

function listening(server: Server, address: Address): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', (error) => reject(listenFailure(error, address)));
    // The mode of a new socket file comes from the umask. So only this user can ever connect.
    const umask = process.umask(0o177);
    server.listen(address, () => {
      server.removeAllListeners('error');
      resolve();
    });
    process.umask(umask);
  });
}

function listenFailure(error: NodeJS.ErrnoException, address: Address): Error {
  if ('path' in address) {
    const directory = dirname(address.path);
    // Node reports EACCES here, whatever the reason.
    if (!existsSync(directory)) return new Error(`the directory ${directory} does not exist`);
    return new Error(`no socket can be made at ${address.path} (${error.code})`);
  }
  const { host, port } = address;
  if (error.code === 'EADDRINUSE') return new Error(`another process already uses port ${port} of ${host}`);
  if (error.code === 'EACCES') return new Error(`this user may not use port ${port}`);
  return error;
}

function connectionFailure(error: NodeJS.ErrnoException, address: Address): Error {
  const advice = `start a node with --listen ${formatAddress(address)}`;
  if (error.code === 'ENOENT') return new Error(`there is no such socket; ${advice}`);
  if (error.code === 'ECONNREFUSED') return new Error(`no process listens there; ${advice}`);
  if (error.code === 'EACCES')
    return new Error('the socket belongs to another user; run this command as that user');
  return error;
}

/** @param found the port that was found, if 0 was asked for */
function formatAddress(address: Address, found?: ReturnType<Server['address']>): string {
  if ('path' in address) return address.path;
  const port = typeof found === 'object' && found !== null ? found.port : address.port;
  return `${address.host.includes(':') ? `[${address.host}]` : address.host}:${port}`;
}
