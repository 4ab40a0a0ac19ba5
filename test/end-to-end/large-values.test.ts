import { afterEach, expect, it } from 'vitest';
import { ByteCluster } from '../../bench/byte-cluster.ts';
import { SOAK } from '../support/more.ts';
import { BUNDLE } from './node-process.ts';

// More large values than the cluster can take, for as long as it needs to serve some of them.
// The gate has this load in virtual time: test/regressions/large-values-stop-the-cluster.test.ts.

let cluster: ByteCluster | null = null;

afterEach(() => cluster?.kill());

it.runIf(SOAK)(
  'a cluster that is overloaded with large values keeps serving large and small ones',
  async () => {
    cluster = await ByteCluster.start({ file: process.execPath, args: [BUNDLE] });
    const { names } = cluster;
    const served = { written: 0, read: 0, small: 0 };
    const isEnough = () => Object.values(served).every((count) => count >= 20);
    async function repeat(
      kind: keyof typeof served,
      client: number,
      fields: string,
      value?: Buffer,
    ): Promise<void> {
      while (!isEnough()) {
        const reply = await cluster?.ask(names[client % names.length]!, fields, value);
        if (reply?.type.endsWith('_ok')) served[kind] += 1;
      }
    }
    const large = Buffer.from('v'.repeat(200_000));
    const clients = Array.from({ length: 90 }, (_, i) =>
      repeat('written', i, `"type":"write","key":${i}`, large),
    );
    for (let i = 0; i < 30; i += 1) clients.push(repeat('read', i, `"type":"read","key":${i}`));
    for (let i = 0; i < 6; i += 1)
      clients.push(repeat('small', i, '"type":"write","key":"small"', Buffer.from('v')));
    await Promise.all(clients);
    expect(isEnough()).toBe(true);
  },
  120_000,
);
