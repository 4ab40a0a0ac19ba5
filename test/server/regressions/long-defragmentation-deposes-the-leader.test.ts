/** The writes during a long defragmentation filled the leader's journal, and the leader then stopped writing. */

import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { SOAK } from '../../support/more.ts';
import { readText, sendPlainly } from '../plain-request.ts';
import { leaderOf, ServedCluster } from '../served-cluster.ts';

/** A node that loads this script begins its copy only when the copy's folder has a file named `resume`. */
const DELAY_COPY = `
  const { existsSync, promises } = require('node:fs');
  const { setTimeout } = require('node:timers/promises');
  const { mkdir } = promises;
  promises.mkdir = async (path, options) => {
    await mkdir(path, options);
    while (path.endsWith('compacting') && !existsSync(path + '/resume')) await setTimeout(50);
  };`;

it.runIf(SOAK)('a leader aborts a long defragmentation, and keeps its role and all writes', async () => {
  const ids = ['n1', 'n2', 'n3'];
  const cluster = await ServedCluster.plan(ids);
  onTestFinished(() => cluster.end());
  const script = join(cluster.directory, 'delay-copy.cjs');
  writeFileSync(script, DELAY_COPY);
  vi.stubEnv('NODE_OPTIONS', `--max-old-space-size=256 --require ${JSON.stringify(script)}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  const startAll = () => {
    for (const id of ids) cluster.run(id, '--election-timeout-ms', '3000');
    return Promise.all(ids.map((id) => cluster.ready(id)));
  };
  await startAll();
  const leader = await leaderOf(cluster.urls);
  const ask = async (method: string, path: string, body?: string) => {
    const headers = { connection: 'close' };
    const response = await sendPlainly(cluster.url(leader) + path, { method, body, headers });
    return { status: response.statusCode, body: JSON.parse(await readText(response)) };
  };
  const { term } = (await ask('GET', '/status')).body;

  const defragmentation = ask('POST', '/compact', '{}').catch(String);
  const folder = join(cluster.directory, leader, 'compacting');
  await expect.poll(() => existsSync(folder)).toBe(true);
  const values = Array.from({ length: 200 }, (_, i) => String(i).padEnd(500_000, 'x'));
  for (const [i, value] of values.entries())
    expect(await ask('PUT', `/kv/k${i}`, JSON.stringify(value))).toMatchObject({ status: 200 });
  writeFileSync(join(folder, 'resume'), '');
  expect(await defragmentation).toMatchObject({
    status: 409,
    body: { text: expect.stringContaining('memory') },
  });
  expect((await ask('GET', '/status')).body).toMatchObject({ leader, term });

  await Promise.all(ids.map((id) => cluster.stop(id, 'SIGKILL')));
  await startAll();
  for (const [i, value] of values.entries())
    expect((await ask('GET', `/kv/k${i}`)).body === value, `the value of k${i}`).toBe(true);
});
