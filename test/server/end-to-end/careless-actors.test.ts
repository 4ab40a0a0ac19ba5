import { afterAll, afterEach, expect, it, vi } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { SOAK } from '../../support/more.ts';
import { ServedCluster } from '../served-cluster.ts';

/** Deploys and bugs of the user's code, on real nodes. */

const ACTORS = [
  '--actors',
  'test/server/support/careless.ts',
  '--step-timeout-ms',
  '2000',
  '--executor-timeout-ms',
  '5000',
];
const PATIENCE = { timeout: 100_000, interval: 200 };
let nodes: ServedCluster;

/** Keeps the nodes of the test before, if they are as many. */
async function start(...ids: string[]) {
  if (nodes?.urls.length !== ids.length || nodes.hasEnded('n1')) {
    await nodes?.end();
    nodes = await ServedCluster.start(ids, ...ACTORS);
  }
  return connect(nodes.urls, { deadlineMs: 100_000 });
}

afterEach(() => vi.unstubAllEnvs());
afterAll(() => nodes?.end());

it('an acknowledged state survives a kill and changed code', async () => {
  const account = (await start('n1')).actor('account', 'a');
  for (const cents of [100, 800]) await account.send({ type: 'DEPOSIT', cents });
  await nodes.stop('n1', 'SIGKILL');
  vi.stubEnv('LIMIT', '500');
  nodes.run('n1', ...ACTORS);
  expect(await account.getSnapshot()).toMatchObject({ status: 'active', context: { cents: 900 } });
  await expect(account.send({ type: 'DEPOSIT', cents: 800 })).rejects.toMatchObject({ status: 409 });
  await expect(account.create()).rejects.toThrow('account a exists already');
  await account.delete();
  expect(await account.getSnapshot()).toBeUndefined();
  expect((await account.create({ input: 1 })).context).toEqual({ cents: 0 });
});

it.runIf(SOAK)('code that blocks or throws late harms one actor, and stops no node', async () => {
  const ids = ['n1', 'n2', 'n3'];
  const client = await start(...ids);
  const send = (type: string) => client.actor('careless', type).send({ type });
  const readActor = (type: string) => client.actor('careless', type).getSnapshot();
  await expect(send('SPIN')).rejects.toThrow(
    'careless SPIN fails on SPIN: it has not returned within its deadline of 2000 ms',
  );
  await expect(send('QUIT')).rejects.toThrow('fails on QUIT: a step must not call process.exit');
  for (const type of ['LATER', 'BLOCK']) {
    await send(type);
    await expect
      .poll(() => readActor(type), PATIENCE)
      .toMatchObject({ status: 'error', error: expect.stringMatching(/deadline|blocked the thread/) });
  }
  for (const type of ['QUOTE', 'STRAY']) await send(type);
  await expect.poll(() => readActor('QUOTE'), PATIENCE).toMatchObject({ value: 'failed' });
  const suspended = await client.actors('careless', { status: 'error' });
  expect(suspended.map(({ id }) => id)).toEqual(['BLOCK', 'LATER']);
  expect(() => client.actors('careless', { status: 'stuck' as never })).toThrow('must be one of "active"');
  const log = () => ids.map((id) => nodes.output(id)).join();
  await expect.poll(log, PATIENCE).toMatch(/careless QUOTE: unhandled rejection: Error: no such article/);
  await expect.poll(log, PATIENCE).toMatch(/careless STRAY: uncaught exception: SyntaxError/);
  const metrics = await Promise.all(nodes.urls.map(async (url) => (await fetch(`${url}/metrics`)).text()));
  expect(metrics.join()).toMatch(/^actorum_actor_failures_total [1-9]/m);
  expect(await client.actor('account', 'b').send({ type: 'DEPOSIT', cents: 1 })).toMatchObject({
    context: { cents: 1 },
  });
  expect(ids.filter((id) => nodes.hasEnded(id))).toEqual([]);
});
