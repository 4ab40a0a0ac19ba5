import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { SOAK } from '../../support/more.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { askPlainly } from '../plain-request.ts';
import { ServedCluster } from '../served-cluster.ts';

/** Mailboxes and histories at their documented limits, on a real node and across `kill -9`. */

const PATIENCE = { timeout: 1_200_000, interval: 500 };

/** Fills the mailbox of a paused actor, restarts the node, and lets the actor take all events. */
async function fillAndDrain(
  store: string,
  { steps, count, length }: Record<'steps' | 'count' | 'length', number>,
) {
  const { store: url = '', storeSchema = '' } = store === 'Raft' ? {} : await newSchema();
  const place = store === 'Raft' ? [] : ['--store', url, '--store-schema', storeSchema];
  const nodes = await ServedCluster.plan(['n1']);
  const client = connect(nodes.urls, { deadlineMs: PATIENCE.timeout, timeoutMs: 30_000 });
  onTestFinished(() => {
    client.close();
    return nodes.end();
  });
  const start = () => {
    nodes.run('n1', '--actors', 'test/server/support/backlog.ts', '--step-timeout-ms', '30000', ...place);
    return nodes.ready('n1');
  };
  const ask = (method: string, path: string, body?: object) =>
    askPlainly(nodes.url('n1') + path, method, JSON.stringify(body), {});
  const [sender, receiver] = [client.actor('sender', 'a'), client.actor('receiver', 'a')];
  const total = steps * count;

  await start();
  await receiver.create();
  await receiver.pause();
  for (let step = 0; step < steps; step += 1) await sender.send({ type: 'SEND', count, length });
  await nodes.stop('n1', 'SIGKILL');
  await start();
  const readMetrics = async () => (await fetch(`${nodes.url('n1')}/metrics`)).text();
  await expect.poll(readMetrics, PATIENCE).toMatch(new RegExp(`^actorum_outbox_events\\S* ${total}$`, 'm'));
  const sendMore = () => ask('POST', '/actors/sender/a', { type: 'SEND', count: 1, length });
  let refusal = await sendMore();
  // On a busy machine, the first step after the restart can miss the deadline of its request.
  for (let retry = 0; retry < 10 && refusal.status >= 500; retry += 1) refusal = await sendMore();
  expect(refusal.status).toBe(429);
  expect(refusal.body).toMatchObject({
    text: expect.stringContaining('too many events wait'),
    blocked: true,
  });

  await receiver.resume();
  await sender.send({ type: 'SEND', count: 1, length: 0 });
  await expect
    .poll(async () => (await receiver.getSnapshot())?.context, PATIENCE)
    .toEqual({ taken: total + 1, misplaced: 0, characters: total * length });
  return { ask, receiver };
}

describe.runIf(SOAK).each(['Raft', ...(hasPostgres ? ['PostgreSQL'] : [])])(
  'on %s',
  { timeout: 2_400_000 },
  (store) => {
    it('a mailbox holds 100,000 events, and a history 100,000 steps', async () => {
      const { ask, receiver } = await fillAndDrain(store, { steps: 100, count: 1000, length: 1 });
      const numbers: number[] = [];
      for (let after: number | null = 0; after !== null;) {
        const { body } = await ask('GET', `/actors/receiver/a/history?limit=1000&after=${after}`);
        expect(body.truncated).toBe(after === 0);
        for (const { event } of body.items) numbers.push(event.number);
        after = body.next;
      }
      expect(numbers).toHaveLength(100_000);
      expect(numbers.findIndex((number, position) => number !== position + 1)).toBe(-1);
      await receiver.delete();
      expect((await ask('GET', '/actors/receiver/a/history')).status).toBe(404);
    });

    it('a mailbox holds 1 GB', async () => {
      const { receiver } = await fillAndDrain(store, { steps: 251, count: 4, length: 999_000 });
      await receiver.delete();
    });
  },
);
