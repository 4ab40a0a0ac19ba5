// HTTP/1.1 and gRPC, written straight to sockets. The load generator shares the cores with the servers, and a client
// library would use more CPU than some of them.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';

const READ_BUFFER = Buffer.alloc(64 * 1024);

/** A socket whose bytes are the characters of strings. */
function socketTo(url: string, onText: (text: string) => void, onClose: () => void): Socket {
  const { hostname: host, port } = new URL(url);
  const callback = (length: number) => {
    onText(READ_BUFFER.toString('latin1', 0, length));
    return true;
  };
  return connect({ host, port: Number(port), noDelay: true, onread: { buffer: READ_BUFFER, callback } })
    .on('error', () => {})
    .on('close', onClose);
}

type Pending<T> = { resolve(value: T): void; reject(error: Error): void };
const closed = () => new Error('a server has closed its connection');

/** Each line of `headers` ends with CR LF. All text is ASCII. */
export type HttpRequest = {
  readonly method: string;
  readonly path: string;
  readonly headers?: string;
  readonly body?: string;
};

/** An HTTP connection with one request at a time. */
export class Connection {
  readonly #socket: Socket;
  #text = '';
  #pending: Pending<number> | null = null;

  private constructor(url: string) {
    this.#socket = socketTo(
      url,
      (text) => this.#read(text),
      () => this.#pending?.reject(closed()),
    );
  }

  static async open(url: string): Promise<Connection> {
    const connection = new Connection(url);
    await once(connection.#socket, 'connect');
    return connection;
  }

  /** The body of the last response. */
  get body(): string {
    return this.#text.slice(this.#text.indexOf('\r\n\r\n') + 4);
  }

  /** @returns the status of the response @throws Error if the connection is closed */
  ask({ method, path, headers = '', body }: HttpRequest): Promise<number> {
    return new Promise((resolve, reject) => {
      if (this.#socket.destroyed) throw closed();
      this.#pending = { resolve, reject };
      this.#text = '';
      const rest =
        body === undefined
          ? '\r\n'
          : `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
      this.#socket.write(`${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n${headers}${rest}`, 'latin1');
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #read(text: string): void {
    this.#text += text;
    const end = this.#text.indexOf('\r\n\r\n');
    if (end < 0) return;
    const length = /\r\ncontent-length: (\d+)/i.exec(this.#text)?.[1];
    // Errors of etcd have no length, and come in chunks.
    const isWhole =
      length === undefined
        ? this.#text.includes('\r\n0\r\n', end)
        : this.#text.length >= end + 4 + Number(length);
    if (isWhole) this.#pending?.resolve(Number(this.#text.slice(9, 12)));
  }
}

/** The types and flags of HTTP/2 frames (RFC 9113, section 6). */
const TYPE = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 };
const FLAG = { endStream: 1, ack: 1, endHeaders: 4 };
const FRAME_HEAD = 9;
const MESSAGE_HEAD = 5;
const WINDOW = 2 ** 30;

const char = String.fromCharCode;
const uint24 = (value: number) => char((value >> 16) & 255, (value >> 8) & 255, value & 255);
const uint32 = (value: number) => char(value >>> 24) + uint24(value);
const uint24At = (text: string, at: number) =>
  (text.charCodeAt(at) << 16) | (text.charCodeAt(at + 1) << 8) | text.charCodeAt(at + 2);
/** A string of fewer than 127 bytes has this form in HPACK. */
const sized = (text: string) => char(text.length) + text;

/** Fields of Protocol Buffers. */
export const bytesField = (field: number, text: string) =>
  char((field << 3) | 2) + varint(text.length) + text;
export const numberField = (field: number, value: number) => char(field << 3) + varint(value);
const varint = (value: number): string =>
  value < 128 ? char(value) : char(128 | (value & 127)) + varint(value >> 7);

/** One level of a message, by field number. */
export type Fields = { readonly numbers: (number | undefined)[]; readonly bytes: (string[] | undefined)[] };

export function parseFields(message: string): Fields {
  const fields: Fields = { numbers: [], bytes: [] };
  let at = 0;
  const readVarint = (): number => {
    const byte = message.charCodeAt(at++);
    return byte >= 128 ? byte - 128 + 128 * readVarint() : byte;
  };
  while (at < message.length) {
    const tag = readVarint();
    const value = readVarint();
    if ((tag & 7) === 0) fields.numbers[tag >> 3] = value;
    else {
      const values = fields.bytes[tag >> 3] ?? [];
      values.push(message.slice(at, at + value));
      fields.bytes[tag >> 3] = values;
      at += value;
    }
  }
  return fields;
}

const fieldsOf = (method: string) =>
  [
    [':method', 'POST'],
    [':scheme', 'http'],
    [':path', `/etcdserverpb.${method}`],
    [':authority', '127.0.0.1'],
    ['content-type', 'application/grpc'],
    ['te', 'trailers'],
  ] as const;
/** The first call adds the fields to HPACK's dynamic table, whose newest entry has index 62 (RFC 7541, sections 2.3.3 and 6). */
const literalFields = (method: string) =>
  fieldsOf(method)
    .map(([name, value]) => `\x40${sized(name)}${sized(value)}`)
    .join('');
const INDEXED_FIELDS = char(
  ...fieldsOf('')
    .map((_, age) => 0x80 | (62 + age))
    .reverse(),
);

/**
 * A gRPC connection for one method of etcd. The calls of one tick share a write. It ignores the server's window, so
 * all requests in flight together must stay below 32 kB.
 */
export class EtcdConnection {
  readonly #socket: Socket;
  readonly #calls = new Map<number, Pending<string | null>>();
  readonly #listeners = new Map<number, (message: string) => void>();
  /** The beginning of a stream's next message, and the length from which it may be complete. */
  readonly #partial = new Map<number, { readonly text: string; readonly needed: number }>();
  #consumed = 0;
  #nextStream = 1;
  #received = '';
  #unsent = '';
  readonly #method: string;

  constructor(url: string, method: string) {
    this.#method = method;
    this.#socket = socketTo(
      url,
      (text) => this.#read(text),
      () => {
        for (const call of this.#calls.values()) call.reject(closed());
      },
    );
    this.#socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    this.#send(TYPE.settings, 0, 0, `\0\x04${uint32(WINDOW)}`);
    this.#send(TYPE.windowUpdate, 0, 0, uint32(WINDOW));
  }

  /** @returns whether the call has succeeded @throws Error if the connection is closed */
  call(message: string): Promise<boolean> {
    return this.fetch(message).then(isResponse);
  }

  /** Like `call`, but returns the response, or null. */
  fetch(message: string): Promise<string | null> {
    return this.#ask(this.#begin(), FLAG.endStream, message);
  }

  /** Begins a streaming call. `ask` and `next` resolve with its next response, so only one may be in flight. */
  open(onMessage?: (message: string) => void) {
    const stream = this.#begin();
    if (onMessage !== undefined) this.#listeners.set(stream, onMessage);
    return {
      ask: (message: string) => this.#ask(stream, 0, message).then(isResponse),
      next: () => this.#next(stream).then(isResponse),
    };
  }

  #begin(): number {
    const stream = this.#nextStream;
    this.#nextStream += 2;
    this.#send(
      TYPE.headers,
      FLAG.endHeaders,
      stream,
      stream === 1 ? literalFields(this.#method) : INDEXED_FIELDS,
    );
    return stream;
  }

  #ask(stream: number, flags: number, message: string): Promise<string | null> {
    this.#send(TYPE.data, flags, stream, `\0${uint32(message.length)}${message}`);
    return this.#next(stream);
  }

  #next(stream: number): Promise<string | null> {
    return new Promise((resolve, reject) => {
      if (this.#socket.destroyed) throw closed();
      this.#calls.set(stream, { resolve, reject });
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #send(type: number, flags: number, stream: number, payload: string): void {
    if (this.#unsent === '') process.nextTick(this.#flush);
    this.#unsent += uint24(payload.length) + char(type, flags) + uint32(stream) + payload;
  }

  readonly #flush = () => {
    this.#socket.write(this.#unsent, 'latin1');
    this.#unsent = '';
  };

  #read(more: string): void {
    const text = this.#received + more;
    let at = 0;
    while (at + FRAME_HEAD <= text.length) {
      const end = at + FRAME_HEAD + uint24At(text, at);
      if (end > text.length) break;
      const type = text.charCodeAt(at + 3);
      const flags = text.charCodeAt(at + 4);
      const stream = (text.charCodeAt(at + 5) << 24) | uint24At(text, at + 6);
      if (type === TYPE.settings || type === TYPE.ping) {
        const echo = type === TYPE.ping ? text.slice(at + FRAME_HEAD, end) : '';
        if ((flags & FLAG.ack) === 0) this.#send(type, FLAG.ack, 0, echo);
      } else if (type === TYPE.data) this.#takeData(stream, text.slice(at + FRAME_HEAD, end));
      // The stream of a failed call ends without a message.
      else if (type === TYPE.reset || flags & FLAG.endStream) this.#deliver(stream, null);
      at = end;
    }
    this.#received = text.slice(at);
  }

  #takeData(stream: number, data: string): void {
    this.#consumed += data.length;
    if (this.#consumed > WINDOW / 2) {
      this.#send(TYPE.windowUpdate, 0, 0, uint32(this.#consumed));
      this.#consumed = 0;
    }
    let { text, needed } = this.#partial.get(stream) ?? { text: '', needed: MESSAGE_HEAD };
    text += data;
    while (text.length >= needed) {
      needed = MESSAGE_HEAD + ((text.charCodeAt(1) << 24) | uint24At(text, 2));
      if (text.length < needed) break;
      this.#deliver(stream, text.slice(MESSAGE_HEAD, needed));
      text = text.slice(needed);
      needed = MESSAGE_HEAD;
    }
    if (text === '') this.#partial.delete(stream);
    else this.#partial.set(stream, { text, needed });
  }

  #deliver(stream: number, message: string | null): void {
    if (message !== null) this.#listeners.get(stream)?.(message);
    this.#calls.get(stream)?.resolve(message);
    this.#calls.delete(stream);
  }
}

const isResponse = (response: string | null) => response !== null;
