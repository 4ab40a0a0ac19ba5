import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { ServedCluster } from '../server/served-cluster.ts';
import { SOAK } from '../support/more.ts';
import { hasPostgres, newSchema } from '../support/postgres.ts';

/** Signals, a small heap and changed files harm no healthy actor. These are real nodes with executors. */

const PATIENCE = { timeout: 100_000, interval: 100 };
const HEALTHY = 'test/support/healthy.ts';

describe.each(['Raft', ...(hasPostgres ? ['PostgreSQL'] : [])])('on %s', (store) => {
  async function plan(ids: readonly string[]) {
    const { store: url = '', storeSchema = '' } = store === 'Raft' ? {} : await newSchema();
    const place = store === 'Raft' ? [] : ['--store', url, '--store-schema', storeSchema];
    const nodes = await ServedCluster.plan(ids);
    const client = connect(nodes.urls, { deadlineMs: PATIENCE.timeout });
    onTestFinished(() => {
      client.close();
      return nodes.end();
    });
    const start = (id: string, file: string) => {
      nodes.run(id, '--actors', file, '--stop-timeout-ms', '60000', ...place);
      return nodes.ready(id);
    };
    const listStates = async () => {
      const { items = [] } = JSON.parse(await (await fetch(`${nodes.url('n1')}/actors/healthy`)).text());
      return items.map(({ value }: { readonly value: string }) => value);
    };
    return { nodes, client, start, listStates };
  }

  it('SIGTERM for every process fails no promise', async () => {
    const { nodes, client, start, listStates } = await plan(['n1']);
    const gate = join(nodes.directory, 'gate');
    const output = () => nodes.output('n1');
    await start('n1', HEALTHY);
    for (const work of ['query', 'convert']) {
      await client.actor('healthy', work).send({ type: 'WORK', work, gate });
      await expect.poll(output, PATIENCE).toContain(`${work} in`);
    }
    const stopped = nodes.stop('n1');
    process.kill(-Number(/query in (\d+)/.exec(output())?.[1]), 'SIGTERM');
    await expect.poll(output, PATIENCE).toContain('the program has ended');
    writeFileSync(gate, '');
    expect(await stopped).toBe(0);
    expect(output().match(/the pool is closed/g)).toHaveLength(1);

    await start('n1', HEALTHY);
    await expect.poll(listStates, PATIENCE).not.toContain('working');
    expect(await listStates()).toEqual(['succeeded', 'succeeded']);
    expect(output().match(/query in/g)).toHaveLength(1);
  });

  it.runIf(SOAK || store === 'Raft')('promises that exceed the heap together all finish', async () => {
    const { nodes, client, start, listStates } = await plan(['n1']);
    vi.stubEnv('NODE_OPTIONS', `${process.env.NODE_OPTIONS} --max-old-space-size=160`);
    await start('n1', HEALTHY).finally(() => vi.unstubAllEnvs());
    const ids = [...'abcdefghijklmnop'];
    await Promise.all(ids.map((id) => client.actor('healthy', id).send({ type: 'WORK', work: 'render' })));
    await expect.poll(listStates, PATIENCE).toEqual(ids.map(() => 'succeeded'));
    expect(nodes.output('n1')).toContain('it has filled the heap');
  });
});
