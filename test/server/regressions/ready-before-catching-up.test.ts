import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { emptyLog } from '../../../machines/raft/log.ts';
import {
  type ClusterHealth,
  type HealthDependencies,
  HealthMonitor,
} from '../../../src/server/stores/raft/health.ts';
import { freePorts } from '../../support/ports.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';

/**
 * A follower that had applied nothing responded to `/ready` with 200. A rolling restart then stopped the next node, and all
 * writes waited for that follower. Nothing said that it was behind, or that its link was slower than the writes.
 *
 * Cause: `/ready` only asked the leader for a read.
 */

const PATIENCE = { timeout: 60_000, interval: 200 };
const VALUE = JSON.stringify('x'.repeat(20_000));

/** Passes connections on to another port, at a rate that the test can change. */
async function openLink(port: number, target: number) {
  const link = { bytesPerMs: Number.POSITIVE_INFINITY };
  const pass = (from: Socket, to: Socket) => {
    from.on('error', () => {}).on('close', () => to.destroy());
    from.on('data', (data) => {
      to.write(data);
      from.pause();
      setTimeout(() => from.resume(), data.length / link.bytesPerMs);
    });
  };
  const server = createServer((near) => {
    const far = connect(target, '127.0.0.1');
    pass(near, far);
    pass(far, near);
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return link;
}

it('a follower is ready only when it has caught up, and reports its progress', async () => {
  const cluster = await EmbeddedCluster.plan(['n1', 'n2', 'n3']);
  const [hidden = 0] = await freePorts(1);
  const link = await openLink(cluster.peerPort('n3'), hidden);
  cluster.settings = { bootstrap: 'majority' };
  const options = ['--election-timeout-ms', '1000'];
  await Promise.all(['n1', 'n2'].map((id) => cluster.run(id, ...options)));
  await cluster.ready('n1');
  const write = (key: number) => fetch(`${cluster.url('n1')}/kv/${key}`, { method: 'PUT', body: VALUE });
  await Promise.all(Array.from({ length: 100 }, (_, key) => write(key)));

  link.bytesPerMs = 100;
  await cluster.run('n3', ...options, '--listen', `127.0.0.1:${hidden}`);
  const ask = (path: string) => fetch(cluster.url('n3') + path);
  const writeAndRead = async () => {
    await Promise.all([0, 1, 2, 3, 4].map(write));
    return cluster.log('n1') + cluster.log('n2');
  };
  await expect
    .poll(writeAndRead, PATIENCE)
    .toMatch(/warn: n3 cannot catch up: it receives \d.*B\/s, and the cluster writes/);
  await expect.poll(() => cluster.log('n3'), PATIENCE).toMatch(/n3 (is catching|cannot catch) up/);
  const status = (await (await fetch(`${cluster.url('n1')}/status`)).json()) as ClusterHealth;
  expect(status.members[2]?.lagEntries).toBeGreaterThan(10);
  // The leader's reports share the slow link, so n3 may have no recent one. The writes keep n3 behind meanwhile.
  const writeAndMeasure = async () => {
    await write(0);
    return (await ask('/metrics')).text();
  };
  await expect.poll(writeAndMeasure, PATIENCE).toContain('actorum_raft_catching_up 1\n');
  expect((await ask('/ready')).status).toBe(503);

  link.bytesPerMs = Number.POSITIVE_INFINITY;
  const index = (await write(0)).headers.get('actorum-index');
  await expect.poll(async () => (await ask('/ready')).status, PATIENCE).toBe(200);
  const applied = /^actorum_raft_applied_index (\d+)/m.exec(await (await ask('/metrics')).text())?.[1];
  expect(Number(applied)).toBeGreaterThanOrEqual(Number(index));
  await expect.poll(() => cluster.log('n3'), PATIENCE).toContain('n3 has caught up');
});

/** The health monitor of a follower, n3, which knows no leader and applies nothing. */
function monitorFollower() {
  const membership = { voters: ['n1', 'n3'], outgoing: [], learners: [] };
  const context = {
    leader: null,
    term: 1,
    membership,
    peers: ['n1'],
    log: emptyLog(),
    progress: {},
    snapshots: { recovering: 0 },
  };
  const logged: string[] = [];
  const monitor = new HealthMonitor({
    id: 'n3',
    replica: { raft: { snapshot: { context } }, state: { appliedIndex: 0 }, replay: null },
    transport: { peers: () => [] },
    disk: null,
    scrubber: {},
    deletions: { tick: () => {} },
    nowMs: () => 0,
    notify: ({ text }: { readonly text: string }) => logged.push(text),
  } as unknown as HealthDependencies);
  const hear = (follower: object) => {
    const report = {
      version: '1',
      appliedIndex: 70,
      hasLog: true,
      isStalled: false,
      isRecovering: false,
      isReceivingSnapshot: false,
      disk: null,
      followers: [follower],
    };
    const text = JSON.stringify({ report });
    monitor.takeReports([{ text, bytes: text.length }], 'n1');
  };
  return { monitor, hear, logged };
}

const RATES = { receivedBytesPerSecond: 10, writtenBytesPerSecond: 20 };
const LAGGING = {
  id: 'n3',
  lagEntries: 70,
  catchUp: { ...RATES, logBytes: 700, snapshot: null, isTooSlow: true },
};

it('a follower still reports its progress after its election timeout has expired on the slow link', () => {
  const { monitor, hear } = monitorFollower();

  hear(LAGGING);

  expect(monitor.describe().members[1]).toMatchObject(LAGGING);
});

it('a follower logs the end of a catch-up whose last report arrived after its last entry', () => {
  const { monitor, hear, logged } = monitorFollower();
  hear(LAGGING);
  monitor.tick();

  hear({ id: 'n3', lagEntries: 0, catchUp: null });
  monitor.tick();

  expect(logged).toEqual([expect.stringContaining('n3 cannot catch up'), 'n3 has caught up']);
});
