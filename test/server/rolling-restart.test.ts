import { afterEach, expect, it } from 'vitest';
import { SOAK } from '../support/more.ts';
import { ServedCluster } from './served-cluster.ts';
import { Watcher } from './watcher.ts';

const NODES = ['n1', 'n2', 'n3'];

let cluster: ServedCluster;
afterEach(() => cluster.end());

it.runIf(SOAK)(
  'restarts all nodes in turn: no request fails, and a watcher that changes nodes sees every change once',
  async () => {
    cluster = await ServedCluster.start(NODES);
    const written: number[] = [];
    const refusals: unknown[] = [];
    let isOver = false;
    /** The last writes have their responses. */
    let isWritten = false;

    /**
     * Writes through one node, and through the next one if it is gone. A node may close a connection at the moment when a
     * request is in flight. So every write has an idempotency key, and can be retried.
     */
    const write = async (name: string, first: number) => {
      let isRepeated = false;
      for (let count = 0, node = first; !isOver || isRepeated; count += isRepeated ? 0 : 1) {
        const url = `${cluster.url(NODES[node % 3]!)}/kv/${name}%2F${count % 5}`;
        const headers = { 'idempotency-key': `${name} ${count}` };
        const answer = await fetch(url, { method: 'PUT', body: `${count}`, headers }).catch(
          (error) => error.cause,
        );
        isRepeated = !(answer instanceof Response && answer.ok);
        if (!isRepeated) {
          written.push(((await answer.json()) as { readonly index: number }).index);
          continue;
        }
        if (answer instanceof Response && answer.status !== 503) refusals.push(await answer.text());
        node += 1;
      }
    };
    const seen: number[] = [];
    const watch = async (index: string) => {
      let lastId = index;
      for (let turn = 0; !isWritten || seen.length < written.length; turn += 1) {
        const watcher = new Watcher();
        const url = `${cluster.url(NODES[turn % 3]!)}/kv?prefix=`;
        await watcher.open(url, lastId).catch(() => {});
        if (watcher.status !== 200) continue;
        const isEnough = () =>
          watcher.events.length >= 1000 || seen.length + watcher.events.length >= written.length;
        await Promise.race([watcher.ended, watcher.until(isEnough)]);
        await watcher.close();
        seen.push(...watcher.events.map(({ id }) => id));
        lastId = watcher.lastId;
      }
    };
    const { headers } = await fetch(`${cluster.url('n1')}/kv/none`);
    const watching = watch(headers.get('actorum-index') ?? '');
    const writers = NODES.map((name, position) => write(name, position));
    for (const id of NODES) {
      expect(await cluster.stop(id)).toBe(0);
      cluster.run(id);
      await cluster.ready(id);
    }
    isOver = true;
    await Promise.all(writers);
    isWritten = true;
    await watching;
    expect(refusals).toEqual([]);
    expect(seen).toEqual(written.toSorted((a, b) => a - b));
  },
);
