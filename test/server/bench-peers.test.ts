import { once } from 'node:events';
import { createServer, type ServerHttp2Stream } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { etcdWriters } from '../../bench/peers/etcd-workloads.ts';
import { closedLoop } from '../../bench/peers/load.ts';
import { Counters } from '../../bench/peers/workloads.ts';

it('bench peers counts failed gRPC calls, and notices a lost or doubled write', async () => {
  const stored = new Map<string, number>();
  let calls = 0;
  const server = createServer().on('stream', async (stream: ServerHttp2Stream, headers) => {
    const message = (await buffer(stream)).subarray(5);
    const keyEnd = 2 + message[1]!;
    calls += 1;
    if (calls === 7 || headers[':path'] !== '/etcdserverpb.KV/Put')
      return stream.respond({ 'grpc-status': '14' }, { endStream: true });
    stored.set(String(message.subarray(2, keyEnd)), Number(String(message.subarray(keyEnd + 2))));
    stream.respond();
    stream.end(Buffer.alloc(5));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const keys = new Counters(200);
  const writers = etcdWriters(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, keys, 2);
  const load = await closedLoop(writers.calls, 0, 200).finally(writers.close);
  server.close();

  expect(load).toMatchObject({ completed: 199, failed: 1 });
  const values = [...stored.values()];
  expect(keys.problemWith(values)).toBeNull();
  expect(keys.problemWith(values.slice(1))).toBe('the sum is 198, after 199 responses to 200 requests');
  expect(keys.problemWith([...values, 2])).toBe('the sum is 201, after 199 responses to 200 requests');
});
