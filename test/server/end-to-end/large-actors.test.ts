import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { MORE, SOAK } from '../../support/more.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { leaderOf, ServedCluster } from '../served-cluster.ts';

/** Wide and large actors on a real node with an executor, across `kill -9`. */

const PATIENCE = { timeout: 200_000, interval: 500 };
const SIZE = SOAK ? 1000 : 200;
const KILLS = 2 * MORE;

describe.each(['Raft', ...(hasPostgres ? ['PostgreSQL'] : [])])('on %s', (store) => {
  it.runIf(SOAK || store === 'Raft')(
    `${SIZE} child machines and a context at the size limit survive kill -9`,
    {
      timeout: 400_000,
    },
    async () => {
      const { store: url = '', storeSchema = '' } = store === 'Raft' ? {} : await newSchema();
      const place = store === 'Raft' ? [] : ['--store', url, '--store-schema', storeSchema];
      const nodes = await ServedCluster.plan(['n1']);
      const client = connect(nodes.urls, { deadlineMs: PATIENCE.timeout, timeoutMs: 30_000 });
      onTestFinished(() => {
        client.close();
        return nodes.end();
      });
      const start = () => {
        nodes.run('n1', '--actors', 'test/server/support/fan-out.ts', '--step-timeout-ms', '30000', ...place);
        return nodes.ready('n1');
      };
      const ledger = join(nodes.directory, 'ledger');
      const [fanOut, essay] = [client.actor('fanOut', 'a'), client.actor('essay', 'a')];
      const readItems = async () =>
        ((await fanOut.getSnapshot())?.context as { items: number[] } | undefined)?.items ?? [];

      await start();
      for (const length of [1_048_000, 1_048_000, 1_048_000, 855_000])
        await essay.send({ type: 'WRITE', text: 'x'.repeat(length) });
      await fanOut.create({ input: { size: SIZE, ledger } });
      await expect.poll(async () => (await readItems()).length, PATIENCE).toBeGreaterThan(SIZE / 5);
      await nodes.stop('n1', 'SIGKILL');
      writeFileSync(`${ledger}.gate`, '');
      await start();

      await expect.poll(async () => (await fanOut.getSnapshot())?.status, PATIENCE).toBe('done');
      expect((await readItems()).sort((a, b) => a - b)).toEqual([...Array(SIZE).keys()]);
      const calls = readFileSync(ledger, 'utf8').trim().split('\n');
      const keys = calls.map((line) => line.slice(line.indexOf(' ')));
      expect(calls.length).toBeGreaterThan(SIZE);
      expect([new Set(calls).size, new Set(keys).size]).toEqual([SIZE, SIZE]);

      const { context } = await essay.send({ type: 'WRITE', text: '.' });
      expect((context as { text: string }).text.length).toBe(3_999_001);
      await expect(essay.send({ type: 'WRITE', text: 'x'.repeat(1000) })).rejects.toThrow(
        'more than 4000000 characters',
      );
    },
  );

  it.runIf(SOAK)('the largest actors are copied through each node, without an election', async () => {
    const { store: url = '', storeSchema = '' } = store === 'Raft' ? {} : await newSchema();
    const place = store === 'Raft' ? [] : ['--store', url, '--store-schema', storeSchema];
    // These also limit an export, which can take seconds on a slow machine.
    const timeouts = ['--step-timeout-ms', '290000', '--executor-timeout-ms', '300000'];
    const options = ['--actors', 'test/server/support/fan-out.ts', ...timeouts, ...place];
    const nodes = await ServedCluster.start(['n1', 'n2', 'n3'], ...options);
    const clients = nodes.urls.map((one) => connect([one], { deadlineMs: 600_000, timeoutMs: 300_000 }));
    onTestFinished(() => {
      for (const client of clients) client.close();
      return nodes.end();
    });
    const read = async (path: string) => {
      const response = await fetch(nodes.urls[0] + path);
      const text = await response.text();
      expect(response.status, `${path}: ${text.slice(0, 500)}`).toBe(200);
      return text;
    };
    const readTerm = async () => /"term":\d+/.exec(await read('/status'))?.[0];
    const term = await readTerm();
    if (store === 'Raft') expect(term).toBeDefined();
    // Both stores get the longest rows. The other cargoes stress the executor, which the stores share.
    const cargoes = ['quotes', 'euros', 'dates', ...(store === 'Raft' ? ['maps', 'bytes'] : [])];
    for (const [at, cargo] of cargoes.entries()) {
      const client = clients[at % 3]!;
      await client.actor('ship', cargo).create();
      const original = await read(`/actors/ship/${cargo}/export`);
      const request = { method: 'PUT', body: original, headers: { 'idempotency-key': cargo } };
      const put = async () => (await fetch(`${nodes.urls[(at + 1) % 3]}/actors/ship/a${at}`, request)).status;
      // On a busy machine, a request of this size can time out.
      await expect.poll(put, { ...PATIENCE, message: cargo }).toBe(201);
      await client.actor('ship', `b${at}`).create(await client.actor('ship', `a${at}`).export());
      expect((await read(`/actors/ship/b${at}/export`)) === original, cargo).toBe(true);
    }
    const logs = ['n1', 'n2', 'n3'].map((id) => nodes.output(id));
    expect(await readTerm(), logs.join('')).toBe(term);
  });
});

it.runIf(SOAK)(
  `every result of a fan-out counts once, in ${KILLS} kills of the leader`,
  { timeout: 1_800_000 },
  async () => {
    const size = 300;
    const options = ['--actors', 'test/server/support/fan-out.ts', '--step-timeout-ms', '30000'];
    const nodes = await ServedCluster.start(['n1', 'n2', 'n3'], ...options);
    const client = connect(nodes.urls, { deadlineMs: PATIENCE.timeout, timeoutMs: 30_000 });
    onTestFinished(() => {
      client.close();
      return nodes.end();
    });
    for (let round = 0; round < KILLS; round += 1) {
      const ledger = join(nodes.directory, `ledger-${round}`);
      const actor = client.actor('fanOut', `${round}`);
      await actor.create({ input: { size, ledger } });
      const readItems = async (): Promise<number[]> => (await actor.getSnapshot())?.context.items;
      await expect
        .poll(async () => (await readItems()).length, { ...PATIENCE, interval: 5 })
        .toBeGreaterThan((180 * round) / KILLS);
      const leader = await leaderOf(nodes.urls);
      await nodes.stop(leader, 'SIGKILL');
      writeFileSync(`${ledger}.gate`, '');
      nodes.run(leader, ...options);
      await nodes.ready(leader);

      await expect.poll(() => actor.getSnapshot(), PATIENCE).toMatchObject({ status: 'done' });
      const items = await readItems();
      const steps = (await actor.history()).filter(({ cause }) => cause === 'invocation');
      const events = steps.flatMap(({ earlierEvents, event }) => [...earlierEvents, event]);
      expect(items.toSorted((a, b) => a - b)).toEqual([...Array(size).keys()]);
      expect(events).toMatchObject(items.map((output) => ({ output })));
      expect(new Set(readFileSync(ledger, 'utf8').trim().split('\n')).size).toBe(size);
    }
  },
);
