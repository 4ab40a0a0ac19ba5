import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Address, connectLines, type Fields, type LineSocket } from '../../../src/host/line-server.ts';
import { addressOption, Operators, type Request } from '../../../src/maelstrom/admin/operators.ts';
import { openTransport } from '../../../src/maelstrom/admin/socket-transport.ts';

let root: string;
let operators: Operators;
const taken: Request[] = [];
const warnings: string[] = [];

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'actorum-operators-'));
  vi.stubEnv('HOME', root);
  vi.stubEnv('ACTORUM_TOKEN', '');
});
afterEach(async () => {
  await operators?.close();
  taken.length = 0;
  warnings.length = 0;
  vi.unstubAllEnvs();
  rmSync(root, { recursive: true });
});

/** Opens the address, and answers each request in a later turn, as a node does. */
async function open(address: Address): Promise<void> {
  operators = await Operators.open(
    address,
    (request) => {
      taken.push(request);
      setImmediate(() =>
        operators.reply('n1', request.src, { type: 'done', in_reply_to: request.body.msg_id }),
      );
      return null;
    },
    (text) => warnings.push(text),
  );
}

/**
 * Sends messages over one connection, and collects replies until all have arrived or the connection is
 * closed.
 */
async function exchange(messages: readonly Fields[]): Promise<Fields[]> {
  const received: Fields[] = [];
  const address = addressOption('--via', operators.address, undefined);
  let socket: LineSocket | undefined;
  await new Promise<void>((resolve, reject) => {
    connectLines(address, {
      onMessage(message) {
        received.push(message);
        if (received.length === messages.length) resolve();
      },
      onClose: resolve,
    }).then((connected) => {
      socket = connected;
      for (const message of messages) connected.write(message);
    }, reject);
  });
  socket?.close();
  return received;
}

const request = (body: Fields): Fields => ({ src: 'me', dest: 'n1', body: { msg_id: 7, ...body } });
const PORT = '127.0.0.1:0';

describe('a port', () => {
  it('needs the token before any request', async () => {
    await open(addressOption('--listen', PORT, undefined));
    const token = readFileSync(join(root, '.actorum', 'token'), 'utf8').trim();
    const order = request({ type: 'change_members', remove: ['n3'] });
    for (const wrong of [
      [],
      [request({ type: 'authenticate' })],
      [request({ type: 'authenticate', token: 'x' })],
    ]) {
      const replies = await exchange([...wrong, order]);
      expect(replies).toEqual([
        { src: 'n1', dest: 'me', body: expect.objectContaining({ type: 'error', code: 14, in_reply_to: 7 }) },
      ]);
      expect(taken).toEqual([]);
      expect(warnings.splice(0)).toEqual(['--listen: closed a connection: its token is missing or wrong']);
    }
    const replies = await exchange([request({ type: 'authenticate', token }), order]);
    expect(replies).toEqual([
      { src: 'n1', dest: 'me', body: { type: 'authenticate_ok', in_reply_to: 7 } },
      { src: 'n1', dest: 'me', body: { type: 'done', in_reply_to: 7 } },
    ]);
    expect(taken).toEqual([{ ...order, src: expect.stringMatching(/^c-operator-\d+ me$/) }]);
  });

  it('accepts the connection of `actorum admin`, which finds the token by itself', async () => {
    await open(addressOption('--listen', PORT, undefined));
    const transport = await openTransport(addressOption('--via', operators.address, undefined), 'n1');
    expect(await transport.request(null, { type: 'members' })).toMatchObject({ type: 'done' });
    transport.close();
    const other = join(root, 'other');
    writeFileSync(other, 'x');
    await expect(openTransport(addressOption('--via', operators.address, other), 'n1')).rejects.toThrow(
      'the token is missing or wrong; name the token file of the node with --token-file',
    );
  });

  // Such clients could once occupy all places for ever, so that no operator could connect.
  it('closes the connection of a client that sends no token', async () => {
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    try {
      await open(addressOption('--listen', PORT, undefined));
      const silent = connect(Number(operators.address.split(':')[1]), '127.0.0.1');
      const isClosed = once(silent.resume(), 'close');
      await once(silent, 'connect');
      const admin = await openTransport(addressOption('--via', operators.address, undefined), 'n1');
      vi.advanceTimersByTime(10_000);
      await isClosed;
      expect(warnings).toEqual(['--listen: closed a connection: it sent no token within 10 s']);
      const reply = admin.request(null, { type: 'members' });
      expect(await reply).toMatchObject({ type: 'done' });
      admin.close();
    } finally {
      vi.useRealTimers();
    }
  });

  it('creates the token file for its owner only, and keeps one that exists', async () => {
    const file = join(root, 'secrets', 'token');
    await open(addressOption('--listen', PORT, file));
    expect([statSync(file).mode & 0o777, statSync(join(root, 'secrets')).mode & 0o777]).toEqual([
      0o600, 0o700,
    ]);
    const token = readFileSync(file, 'utf8');
    expect(token).toMatch(/^[\w-]{43}\n$/);
    await operators.close();
    await open(addressOption('--listen', PORT, file));
    expect(readFileSync(file, 'utf8')).toBe(token);
  });

  it('takes the token from the environment, and refuses an empty token', async () => {
    vi.stubEnv('ACTORUM_TOKEN', 'from outside');
    await open(addressOption('--listen', PORT, undefined));
    const [reply] = await exchange([request({ type: 'authenticate', token: 'from outside' })]);
    expect(reply?.body).toMatchObject({ type: 'authenticate_ok' });
    const empty = join(root, 'empty');
    writeFileSync(empty, '\n');
    await expect(open(addressOption('--listen', PORT, empty))).rejects.toThrow(
      `the token file ${empty} is empty`,
    );
  });
});

describe('a socket file', () => {
  it('needs no token, and does not work with --token-file', async () => {
    const path = join(root, 'socket');
    await open(addressOption('--listen', path, undefined));
    expect(await exchange([request({ type: 'members' })])).toHaveLength(1);
    expect(() => addressOption('--listen', path, 'token')).toThrow(
      `--token-file does not work with --listen ${path}`,
    );
  });

  it('replies to each client under its own name', async () => {
    await open({ path: join(root, 'socket') });
    const names = ['a', '', 'c-operator-1 a', 'two\nlines'];
    const replies = await exchange(names.map((src) => ({ src, dest: 'n1', body: { type: 'x', msg_id: 1 } })));
    expect(replies.map(({ dest }) => dest)).toEqual(names);
    expect(new Set(taken.map(({ src }) => src)).size).toBe(names.length);
    expect(operators.reply('n1', 'c1', { type: 'done' })).toBe(false);
  });

  it('refuses a number that a double cannot hold', async () => {
    await open({ path: join(root, 'socket') });
    const socket = connect({ path: operators.address });
    socket.write('{"src":"me","dest":"n1","body":{"type":"write","key":9007199254740993,"msg_id":1}}\n');
    const [chunk] = (await once(socket, 'data')) as [Buffer];
    socket.destroy();
    expect(JSON.parse(chunk.toString()).body).toMatchObject({ type: 'error', code: 12, in_reply_to: 1 });
    expect(taken).toEqual([]);
  });
});
