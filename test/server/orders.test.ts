import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { order } from '../../examples/order/order.ts';
import { connect } from '../../src/client/index.ts';
import { MORE, SOAK } from '../support/more.ts';
import { pause } from './http-load.ts';
import { leaderOf, ServedCluster } from './served-cluster.ts';
import { Namespaces, whyNoNamespaces } from './support/namespaces.ts';

/**
 * Orders on three processes, whose leader is killed and cut off in turn. Without network namespaces it is paused instead
 * of cut off. `MORE=8 npx vitest run test/server/orders` runs for more than a minute.
 */

const IDS = ['n1', 'n2', 'n3'];
const OPTIONS = ['--insecure', '--actors', fileURLToPath(new URL('quick-order.ts', import.meta.url))];
/** The first two end by a timer. */
const COURSES = [
  { amount: 5, next: 'SHIP', states: ['charging', 'paid', 'shipped', 'closed'] },
  { amount: 5000, next: 'SHIP', states: ['charging', 'open', 'expired'] },
  { amount: 5, next: 'CANCEL', states: ['charging', 'paid', 'refunding', 'refunded'] },
] as const;

it.runIf(SOAK)(
  'no order is paid twice, no timer is lost, and subscribers see every state in order',
  {
    timeout: 600_000,
  },
  async () => {
    const directory = mkdtempSync(join(tmpdir(), 'actorum-orders-'));
    vi.stubEnv('CHARGES', join(directory, 'charges'));
    const network = whyNoNamespaces() === null ? new Namespaces(IDS) : null;
    const nodes = await (network
      ? ServedCluster.startOn(network, IDS, ...OPTIONS)
      : ServedCluster.start(IDS, ...OPTIONS));
    const cluster = connect(nodes.urls, { deadlineMs: 120_000 });
    onTestFinished(async () => {
      vi.unstubAllEnvs();
      await cluster.close();
      await nodes.end();
      network?.close();
      rmSync(directory, { recursive: true });
    });
    let orders = 0;
    let isOver = false;
    async function shop(): Promise<void> {
      while (!isOver) {
        orders += 1;
        const id = `o-${orders}`;
        const { amount, next, states } = COURSES[orders % COURSES.length] ?? COURSES[0];
        const first = await cluster.actor<typeof order>('order', id).send({ type: 'PAY', amount });
        const actor = cluster.actor<typeof order>('order', id, { since: first.index });
        const seen = [first.value];
        for await (const { value, status } of actor) {
          seen.push(value);
          if (value === 'paid') await actor.send({ type: next });
          if (status !== 'active') break;
        }
        expect(seen, id).toEqual(states);
      }
    }
    async function disturb(): Promise<void> {
      for (let fault = 0; fault < 2 * MORE; fault += 1) {
        await pause(1500);
        const leader = await leaderOf(nodes.urls);
        if (fault % 2 === 0) await nodes.stop(leader, 'SIGKILL');
        else if (network === null) nodes.pause(leader);
        else network.cut(leader);
        await pause(2000);
        network?.heal();
        nodes.resume(leader);
        if (nodes.hasEnded(leader)) nodes.run(leader, ...OPTIONS);
        await Promise.all(IDS.map((id) => nodes.ready(id)));
      }
      isOver = true;
    }
    await Promise.all([disturb(), ...Array.from({ length: 40 }, shop)]);
    // A call may be repeated after a failover, but only with the same key.
    const keys = new Set(readFileSync(join(directory, 'charges'), 'utf8').trim().split('\n'));
    expect([keys.size, new Set([...keys].map((key) => key.split('/')[1])).size]).toEqual([orders, orders]);
    for (const id of IDS) expect(nodes.output(id)).not.toContain('deterministic');
  },
);
