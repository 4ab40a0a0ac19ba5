import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it, onTestFinished } from 'vitest';
import { HealthMonitor } from '../../../src/server/stores/raft/health.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

// The executor and the credentials outlive a restart within the process. Their subscribers kept the stopped node in
// memory, with its cache and its unsaved changes.

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** Makes each disk count as full during a snapshot transfer. A spy would remember the nodes that call it. */
function fillDisks(): void {
  const { measureDisk } = HealthMonitor.prototype;
  HealthMonitor.prototype.measureDisk = function () {
    return { ...measureDisk.call(this)!, isFull: true };
  };
  onTestFinished(() => void Object.assign(HealthMonitor.prototype, { measureDisk }));
}

// The initial members of n1 are only n1 itself, and n3 has none.
it.for(['n1', 'n3'])('%s of a grown cluster returns after a discard, and frees its old state', async (id) => {
  const cluster = await EmbeddedCluster.plan(['n1']);
  cluster.settings = { trailingEntries: 0, retainedBytes: 0, backlogShare: 0, maxMessageBytes: 20_000 };
  const succeed = (via: string, method: string, path: string, body?: unknown) =>
    expect.poll(() => cluster.ask(via, method, path, body)).toMatchObject({ status: 200 });
  await cluster.run('n1');
  await cluster.ready('n1');
  for (const other of ['n2', 'n3']) await cluster.join(other, 'n1');
  await expect
    .poll(() => cluster.node('n2').status().membership)
    .toMatchObject({ voters: ['n1', 'n2', 'n3'], outgoing: [] });
  await succeed('n2', 'POST', '/leader', { to: 'n2' });
  cluster.isolate(id);
  const value = 'x'.repeat(30_000);
  for (let key = 0; key < 5; key += 1) await succeed('n2', 'PUT', `/kv/${key}`, value);
  await succeed('n2', 'POST', '/compact', {});
  const oldState = new WeakRef(cluster.node(id).replica.stateMachine);

  fillDisks();
  cluster.heal();

  await expect.poll(() => cluster.log(id)).toContain(`${id} has no space for a snapshot`);
  await cluster.ready(id);
  await succeed(id, 'POST', '/leader', { to: id });
  expect(Array.from(cluster.node(id).keys.scan({ from: '', to: null }))).toHaveLength(5);
  const isFreed = () => {
    collectGarbage();
    return oldState.deref() === undefined;
  };
  await expect.poll(isFreed, { interval: 500 }).toBe(true);
});
