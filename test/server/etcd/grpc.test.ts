import { once } from 'node:events';
import { connect, type OutgoingHttpHeaders } from 'node:http2';
import { deflateSync, gzipSync } from 'node:zlib';
import { expect, it, onTestFinished } from 'vitest';
import { createLogger } from '../../../src/host/log.ts';
import { openEtcd } from '../../../src/server/etcd/index.ts';
import { MemoryNode } from '../memory-node.ts';

/** What no client library sends on request: messages in odd pieces, and malformed calls. */

/** A `PutRequest` for the key "a". */
const PUT = Buffer.from('\x0a\x01a');

function frame(message: Buffer, isCompressed = false, length = message.length): Buffer {
  const prefix = Buffer.of(Number(isCompressed), 0, 0, 0, 0);
  prefix.writeUInt32BE(length, 1);
  return Buffer.concat([prefix, message]);
}

async function start() {
  const node = new MemoryNode();
  const limits = { drainMs: 0, etcdRequestBytes: 1000 };
  const server = await openEtcd(node, { host: '127.0.0.1', port: 0, log: createLogger('error'), limits });
  const session = connect(server.url);
  onTestFinished(() => {
    session.destroy();
    return server.close();
  });
  const open = (headers: OutgoingHttpHeaders = {}) =>
    session.request({
      ':method': 'POST',
      ':path': '/etcdserverpb.KV/Put',
      'content-type': 'application/grpc',
      ...headers,
    });
  /** Returns the status of gRPC, or else that of HTTP. */
  async function call(chunks: readonly Buffer[], headers?: OutgoingHttpHeaders): Promise<number> {
    const stream = open(headers).resume();
    const closed = once(stream, 'close');
    const got: OutgoingHttpHeaders = {};
    for (const event of ['response', 'trailers']) stream.on(event, (fields) => Object.assign(got, fields));
    for (const chunk of chunks) await new Promise((done) => stream.write(chunk, done));
    stream.end();
    await closed;
    return Number(got['grpc-status'] ?? got[':status']);
  }
  return { node, open, call };
}

it('takes a request byte by byte, and compressed', async () => {
  const { node, call } = await start();
  expect(await call(Array.from(frame(PUT), (byte) => Buffer.of(byte)))).toBe(0);
  expect(await call([frame(gzipSync(PUT), true)], { 'grpc-encoding': 'gzip' })).toBe(0);
  expect(await call([frame(deflateSync(PUT), true)], { 'grpc-encoding': 'deflate' })).toBe(0);
  expect(node.index).toBe(3);
});

it('refuses malformed calls before they reach the store, and keeps the connection', async () => {
  const { node, call } = await start();
  const gzip = { 'grpc-encoding': 'gzip' };
  expect({
    none: await call([]),
    two: await call([frame(PUT), frame(PUT)]),
    cut: await call([frame(PUT, false, 9)]),
    huge: await call([frame(PUT, false, 2 ** 31)]),
    inflated: await call([frame(gzipSync(Buffer.alloc(50_000)), true)], gzip),
    notGzip: await call([frame(PUT, true)], gzip),
    snappy: await call([frame(PUT, true)], { 'grpc-encoding': 'snappy' }),
    path: await call([frame(PUT)], { ':path': '/other' }),
    json: await call([frame(PUT)], { 'content-type': 'application/json' }),
    head: await call([], { ':method': 'HEAD', ':path': '/etcdserverpb.Watch/Watch' }),
  }).toEqual({
    none: 12,
    two: 12,
    cut: 12,
    huge: 8,
    inflated: 3,
    notGzip: 13,
    snappy: 12,
    path: 12,
    json: 415,
    head: 405,
  });
  expect(node.index).toBe(0);
  expect(await call([frame(PUT)])).toBe(0);
});

it('frees the watches of a stream that the client resets', async () => {
  const { node, open } = await start();
  const stream = open({ ':path': '/etcdserverpb.Watch/Watch' });
  const create = frame(Buffer.concat([Buffer.of(0x0a, PUT.length), PUT]));
  stream.write(Buffer.concat([create, create]));
  await expect.poll(() => node.keys.watches.size, { timeout: 60_000 }).toBe(2);
  stream.destroy();
  await expect.poll(() => node.keys.watches.size, { timeout: 60_000 }).toBe(0);
});
