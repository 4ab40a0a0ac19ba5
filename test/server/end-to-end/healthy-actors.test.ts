import { rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { SOAK } from '../../support/more.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { STEP_TIMEOUT_MS } from '../in-process.ts';
import { leaderOf, ServedCluster } from '../served-cluster.ts';

/** Signals, a small heap and changed files harm no healthy actor. These are real nodes with executors. */

const PATIENCE = { timeout: 100_000, interval: 100 };
const HEALTHY = 'test/server/support/healthy.ts';
const STALL_ON_OUTPUT = new URL('../support/stall-on-output.mjs', import.meta.url);

/** Writes a module whose actors store `price` from an imported file. It does not load while the file `outage` exists. */
function writeRelease(directory: string, id: string) {
  const [module, price, outage] = ['shop.mjs', 'price.mjs', 'outage'].map((name) =>
    join(directory, `${id}-${name}`),
  ) as [string, string, string];
  writeFileSync(price, 'export const price = 1;');
  writeFileSync(
    module,
    `import { existsSync } from 'node:fs';
    import { assign, createMachine } from '${pathToFileURL(createRequire(import.meta.url).resolve('xstate'))}';
    import { price } from '${pathToFileURL(price)}';
    if (existsSync(${JSON.stringify(outage)})) throw new Error('a service is down');
    console.log('loaded price', price, 'in', process.pid);
    export const shop = createMachine({ id: 'shop', on: { BUY: { actions: assign(() => ({ price })) } } });`,
  );
  return { module, price, outage };
}

const STORES = ['Raft', ...(hasPostgres ? ['PostgreSQL'] : [])];

describe.each(STORES)('on %s', { timeout: 300_000 }, (store) => {
  async function plan(ids: readonly string[]) {
    const { store: url = '', storeSchema = '' } = store === 'Raft' ? {} : await newSchema();
    const place =
      store === 'Raft' ? [] : ['--store', url, '--store-schema', storeSchema, '--lease-ms', '20000'];
    const nodes = await ServedCluster.plan(ids);
    const client = connect(nodes.urls, { deadlineMs: PATIENCE.timeout });
    onTestFinished(() => {
      client.close();
      return nodes.end();
    });
    const start = (id: string, file: string, stepTimeoutMs = STEP_TIMEOUT_MS) => {
      const timeouts = ['--step-timeout-ms', `${stepTimeoutMs}`, '--stop-timeout-ms', '60000'];
      nodes.run(id, '--actors', file, ...timeouts, ...place);
      return nodes.ready(id);
    };
    const listStates = async () => {
      const { items } = JSON.parse(await (await fetch(`${nodes.url('n1')}/actors/healthy`)).text());
      return items.map(({ value }: { readonly value: string }) => value);
    };
    return { nodes, client, start, listStates };
  }

  it.runIf(SOAK || store === 'Raft')('SIGTERM for every process fails no promise', async () => {
    const { nodes, client, start, listStates } = await plan(['n1']);
    const gate = join(nodes.directory, 'gate');
    const output = () => nodes.output('n1');
    await start('n1', HEALTHY);
    for (const work of ['query', 'convert']) {
      await client.actor('healthy', work).send({ type: 'WORK', work, gate });
      await expect.poll(output, PATIENCE).toContain(`${work} in`);
    }
    const stopped = nodes.stop('n1');
    const pid = Number(/query in (\d+)/.exec(output())?.[1]);
    process.kill(-pid, 'SIGTERM');
    await expect.poll(output, PATIENCE).toContain('the program has ended');
    writeFileSync(gate, '');
    expect(await stopped).toBe(0);
    // If the stop takes long, a second executor serves the open requests, and closes its own pool.
    expect(output().match(new RegExp(`the pool is closed in ${pid}$`, 'gm'))).toHaveLength(1);

    await start('n1', HEALTHY);
    await expect.poll(listStates, PATIENCE).not.toContain('working');
    expect(await listStates()).toEqual(['succeeded', 'succeeded']);
    expect(output().match(/query in/g)).toHaveLength(1);
  });

  it.runIf(SOAK || store === 'Raft')('SIGTERM fails no promise of a node that notices it late', async () => {
    const { nodes, client, start, listStates } = await plan(['n1']);
    const [gate, stall] = [join(nodes.directory, 'gate'), join(nodes.directory, 'stall')];
    const output = () => nodes.output('n1');
    vi.stubEnv('STALL_FILE', stall);
    vi.stubEnv('NODE_OPTIONS', `${process.env.NODE_OPTIONS ?? ''} --import=${STALL_ON_OUTPUT}`);
    await start('n1', HEALTHY).finally(() => vi.unstubAllEnvs());
    for (const work of ['query', 'convert']) {
      await client.actor('healthy', work).send({ type: 'WORK', work, gate });
      await expect.poll(output, PATIENCE).toContain(`${work} in`);
    }

    // The node finds output and a report in one poll, and stalls between them. It sees signals only in its next poll.
    nodes.pause('n1');
    for (const file of [stall, gate]) writeFileSync(file, '');
    await sleep(500);
    nodes.resume('n1');
    await expect.poll(output, PATIENCE).toContain('the node stalls');
    const stopped = nodes.stop('n1');
    process.kill(-Number(/convert in (\d+)/.exec(output())?.[1]), 'SIGTERM');
    await sleep(1000);
    rmSync(stall);
    expect(await stopped).toBe(0);

    await start('n1', HEALTHY);
    await expect.poll(listStates, PATIENCE).not.toContain('working');
    expect(await listStates()).toEqual(['succeeded', 'succeeded']);
  });

  it.runIf(SOAK || store === 'Raft')('promises that exceed the heap together all finish', async () => {
    const { nodes, client, start, listStates } = await plan(['n1']);
    vi.stubEnv('NODE_OPTIONS', `${process.env.NODE_OPTIONS ?? ''} --max-old-space-size=160`);
    await start('n1', HEALTHY).finally(() => vi.unstubAllEnvs());
    const ids = [...'abcdefghijklmnop'];
    const gate = join(nodes.directory, 'gate');
    const sent = Promise.all(
      ids.map((id) => client.actor('healthy', id).send({ type: 'WORK', work: 'render', gate })),
    );
    await expect.poll(() => nodes.output('n1'), PATIENCE).toContain('it has filled the heap');
    writeFileSync(gate, '');
    await sent;
    await expect.poll(listStates, PATIENCE).toEqual(ids.map(() => 'succeeded'));
  });

  it.runIf(SOAK || store === 'Raft')('a step that a full heap has stalled runs again', async () => {
    const { client, start, listStates } = await plan(['n1']);
    await start('n1', HEALTHY, 2000);
    await client.actor('healthy', 'a').send({ type: 'WORK', work: 'thrash' });
    await expect.poll(listStates, PATIENCE).toEqual(['succeeded']);
    expect(await client.actor('healthy', 'b').send({ type: 'FINISH' })).toMatchObject({ value: 'succeeded' });
  });

  it.runIf(SOAK || store === STORES.at(-1))(
    'a node hands over its actors while its code does not load, and exits if the code has changed or is gone',
    async () => {
      const ids = ['n1', 'n2', ...(store === 'Raft' ? ['n3'] : [])];
      const { nodes, client, start } = await plan(ids);
      await Promise.all(ids.map((id) => start(id, writeRelease(nodes.directory, id).module)));
      const sick = store === 'Raft' ? await leaderOf(nodes.urls) : 'n1';
      const { module, price, outage } = writeRelease(nodes.directory, sick);
      // An election also replaces the executor, so the latest one in the output may have a successor already.
      const killExecutorsUntil = (text: string) =>
        vi.waitFor(() => {
          const output = nodes.output(sick);
          const pid = Number([...output.matchAll(/loaded price 1 in (\d+)/g)].at(-1)?.[1]);
          if (!output.includes(text)) process.kill(pid, 'SIGKILL');
          expect(output).toContain(text);
        }, PATIENCE);
      const expectService = async () => {
        const bought = await Promise.all(
          [...'abcdefghij'].map((id) => client.actor('shop', id).send({ type: 'BUY' })),
        );
        expect(bought.map(({ context }) => context)).toEqual(Array(10).fill({ price: 1 }));
      };
      const expectExit = async () => {
        await expect.poll(() => nodes.hasEnded(sick), PATIENCE).toBe(true);
        expect(await nodes.stop(sick)).toBe(1);
      };

      writeFileSync(outage, '');
      await killExecutorsUntil('a service is down');
      await expectService();
      rmSync(outage);
      await nodes.ready(sick);

      writeFileSync(price, 'export const price = 2;');
      await Promise.all([killExecutorsUntil('price.mjs has changed or is gone'), expectService()]);
      await expectExit();

      writeRelease(nodes.directory, sick);
      await start(sick, module);
      rmSync(module);
      await Promise.all([killExecutorsUntil('shop.mjs has changed or is gone'), expectService()]);
      await expectExit();
    },
  );
});
