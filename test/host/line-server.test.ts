import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Fields, type LineServer, parseAddress, serveLines } from '../../src/host/line-server.ts';

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'actorum-socket-'));
});
afterEach(() => rmSync(root, { recursive: true }));

it('does not delete a file that is not a socket', async () => {
  const file = join(root, 'precious');
  const link = join(root, 'link');
  writeFileSync(file, 'kept');
  symlinkSync(file, link);
  for (const path of [file, link]) {
    await expect(serveLines({ path }, { onMessage() {} })).rejects.toThrow(
      `${path} exists and is not a socket`,
    );
  }
  expect(readFileSync(link, 'utf8')).toBe('kept');
});

it('a bare number is not a valid address, because it is neither a path nor a host with a port', () => {
  expect(parseAddress('7001')).toBeNull();
  expect(parseAddress('./7001')).toEqual({ path: './7001' });
});

describe('a server', () => {
  const sockets: Socket[] = [];
  let server: LineServer;
  let received: Fields[];
  let warnings: string[];

  async function serve(limits: { unreadLimitBytes?: number; maxConnections?: number } = {}): Promise<void> {
    [received, warnings] = [[], []];
    server = await serveLines(
      { path: join(root, 'socket') },
      {
        onMessage(message, socket) {
          received.push(message);
          for (let count = 0; count < Number(message.answers); count += 1) {
            socket.write({ text: 'x'.repeat(100_000) });
          }
        },
        onWarning: (text) => warnings.push(text),
      },
      limits,
    );
  }
  afterEach(async () => {
    for (const socket of sockets.splice(0)) socket.destroy();
    await server.close();
  });

  function client(): Socket {
    const socket = connect({ path: server.address });
    socket.on('error', () => {});
    sockets.push(socket);
    return socket;
  }

  it('lets only its own user connect to a socket file', async () => {
    const before = process.umask();
    await serve();
    expect(statSync(server.address).mode & 0o777).toBe(0o600);
    expect(process.umask()).toBe(before);
  });

  it.each([
    ['text', 'POST / HTTP/1.1\r\n', 'it sent a line that is not a JSON message: "POST / HTTP/1.1"'],
    ['a number', '17\n', 'it sent a line that is not a JSON message: "17"'],
    ['an overlong line', `${'x'.repeat(1024 * 1024 + 1)}\n`, 'it sent a line of more than 1048576 bytes'],
  ])('closes the connection at the first line that is %s', async (_, line, reason) => {
    await serve();
    const socket = client().resume();
    socket.write(`{"n":1}\n${line}{"n":2}\n`);
    await once(socket, 'close');
    expect(received).toEqual([{ n: 1 }]);
    expect(warnings).toEqual([`closed a connection: ${reason}`]);
  });

  it('disconnects a client that does not read its answers, and serves the others', async () => {
    await serve({ unreadLimitBytes: 1_000_000 });
    const idle = client().pause();
    // The operating system buffers some answers, too.
    idle.write('{"answers":1000}\n');
    while (warnings.length === 0) await new Promise(setImmediate);
    expect(warnings).toEqual([
      expect.stringMatching(/^closed a connection: it has not read 1\d{6} bytes of answers$/),
    ]);
    const reader = client();
    reader.write('{"answers":1}\n');
    await once(reader, 'data');
  });

  it('reads no more requests from a slow client until that client has read its answers', async () => {
    await serve();
    const slow = client().pause();
    slow.write('{"answers":100}\n');
    while (received.length === 0) await new Promise(setImmediate);
    slow.write('{"answers":0}\n');
    // The reply to another client shows that the server has handled its input.
    const other = client();
    other.write('{"answers":1}\n');
    await once(other, 'data');
    expect(received).toEqual([{ answers: 100 }, { answers: 1 }]);
    slow.resume();
    while (received.length < 3) await new Promise(setImmediate);
    expect(warnings).toEqual([]);
  });

  it('closes although a client has not read its answers', async () => {
    await serve();
    client().pause().write('{"answers":100}\n');
    while (received.length === 0) await new Promise(setImmediate);
    await server.close();
    expect(warnings).toEqual(['closed a connection: it has not read its last answers']);
  });

  it('limits the number of connections', async () => {
    await serve({ maxConnections: 1 });
    const first = client();
    first.write('{"answers":1}\n');
    await once(first, 'data');
    await once(client().resume(), 'close');
    expect(warnings).toEqual(['refused a connection: 1 are open already']);
  });
});
