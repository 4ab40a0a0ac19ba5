import { expect, it, onTestFinished, vi } from 'vitest';
import { ServedCluster } from '../served-cluster.ts';

/** The conflict store kept all values in the heap, and had no limit for keys. A node ended, and could not start again. */

it('a node stores more than its heap, refuses keys that do not fit, and starts again', async () => {
  vi.stubEnv('NODE_OPTIONS', `${process.env.NODE_OPTIONS ?? ''} --max-old-space-size=80`);
  onTestFinished(() => void vi.unstubAllEnvs());
  const cluster = await ServedCluster.start(['n1'], '--workload', 'lww-kv');
  onTestFinished(() => cluster.end());
  const ask = async (method: string, path: string, value?: unknown) => {
    const response = await fetch(cluster.url('n1') + path, { method, body: JSON.stringify(value) });
    return { status: response.status, body: await response.json() };
  };
  const value = 'x'.repeat(500_000);
  for (let i = 0; i < 170; i += 1) expect((await ask('PUT', `/kv/${i}`, value + i)).status).toBe(200);
  for (let batch = 0; batch < 24; batch += 1) {
    const paths = Array.from({ length: 250 }, (_, i) => `/kv/${batch}/${i}/${'k'.repeat(900)}`);
    await ask(
      'POST',
      '/batch',
      paths.map((path) => ({ method: 'PUT', path, body: '1' })),
    );
  }
  await cluster.stop('n1', 'SIGKILL');
  cluster.run('n1', '--workload', 'lww-kv');
  await cluster.ready('n1');
  const refusal = {
    status: 503,
    body: { applied: false, text: expect.stringContaining('--max-old-space-size') },
  };
  expect(await ask('PUT', '/kv/new', 1)).toMatchObject(refusal);
  expect(await ask('DELETE', '/kv/new')).toMatchObject(refusal);
  expect((await ask('GET', '/kv/0')).body === `${value}0`).toBe(true);
  expect((await ask('PUT', '/kv/0', 1)).status).toBe(200);
  expect((await ask('DELETE', '/kv/1')).status).toBe(200);
});
