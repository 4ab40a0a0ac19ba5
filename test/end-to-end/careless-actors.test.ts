import { afterEach, expect, it, vi } from 'vitest';
import { MAX_CRASHES } from '../../src/actors/invocations.ts';
import { connect } from '../../src/client/index.ts';
import { ServedCluster } from '../server/served-cluster.ts';
import { SOAK, soakOnly } from '../support/more.ts';

/** Deploys and bugs of the user's code, on real nodes. */

const ACTORS = ['--actors', 'test/support/careless.ts'];
const PATIENCE = { timeout: 100_000 };
let nodes: ServedCluster;

async function start(...ids: string[]) {
  nodes = await ServedCluster.start(ids, ...ACTORS);
  return connect(nodes.urls, { deadlineMs: 100_000 });
}

afterEach(async () => {
  vi.unstubAllEnvs();
  await nodes.end();
});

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

it('code that blocks or throws late harms one actor, and stops no node', async () => {
  const ids = ['n1', ...soakOnly('n2', 'n3')];
  const client = await start(...ids);
  const send = (type: string) => client.actor('careless', type).send({ type });
  const readActor = (type: string) => client.actor('careless', type).getSnapshot();
  await expect(send('SPIN')).rejects.toThrow(
    'careless SPIN fails on SPIN: it has not returned within its deadline of 250 ms',
  );
  await expect(send('QUIT')).rejects.toThrow('fails on QUIT: a step must not call process.exit');
  for (const type of ['LATER', 'BLOCK', 'QUOTE', 'STRAY']) await send(type);
  for (const type of ['LATER', 'BLOCK'])
    await expect
      .poll(() => readActor(type), PATIENCE)
      .toMatchObject({ status: 'error', error: expect.stringContaining('deadline') });
  await expect.poll(() => readActor('QUOTE'), PATIENCE).toMatchObject({ value: 'failed' });
  const suspended = await client.actors('careless', { status: 'error' });
  expect(suspended.map(({ id }) => id)).toEqual(['BLOCK', 'LATER']);
  await expect(client.actors('careless', { status: 'stuck' as never })).rejects.toThrow('it takes active,');
  const log = () => ids.map((id) => nodes.output(id)).join();
  await expect.poll(log, PATIENCE).toMatch(/careless QUOTE: unhandled rejection: Error: no such article/);
  await expect.poll(log, PATIENCE).toMatch(/careless STRAY: uncaught exception: SyntaxError/);
  const metrics = await Promise.all(nodes.urls.map(async (url) => (await fetch(`${url}/metrics`)).text()));
  expect(metrics.join()).toMatch(/^actorum_actor_failures_total [1-9]/m);
  expect(await client.actor('account', 'a').send({ type: 'DEPOSIT', cents: 1 })).toMatchObject({
    context: { cents: 1 },
  });
  expect(ids.filter((id) => nodes.hasEnded(id))).toEqual([]);
});

it.runIf(SOAK)('an invocation that ends its process is suspended, and can be retried', async () => {
  const actor = (await start('n1')).actor('careless', 'a');
  const sent = actor.send({ type: 'EXIT' });
  for (let ends = 0; ends < MAX_CRASHES; ends += 1) {
    await expect.poll(() => nodes.hasEnded('n1'), PATIENCE).toBe(true);
    nodes.run('n1', ...ACTORS);
  }
  await sent;
  await expect
    .poll(() => actor.getSnapshot(), PATIENCE)
    .toMatchObject({ error: expect.stringContaining('it may kill its process') });
  const retried = fetch(`${nodes.url('n1')}/actors/careless/a/retry`, { method: 'POST', body: '{}' }).catch(
    () => null,
  );
  await expect.poll(() => nodes.hasEnded('n1'), PATIENCE).toBe(true);
  await retried;
});
