import { afterEach, expect, it } from 'vitest';
import { isForeign } from '../../../src/server/transport/peer-transport.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
import { delivers, eventually, type TestNode } from '../transport/nodes.ts';
import { closeAll, open } from '../transport/tcp-nodes.ts';

/**
 * A staging node got the address of a stopped production node. The handshake compared only the names of the clusters, so
 * production took staging's addresses for its own members, and its majority could no longer connect.
 */

ignoreStalls();
afterEach(closeAll);

const addressOf = (node: TestNode, name: string) => node.peers().find(({ id }) => id === name)?.address;

it.each([
  ['Raft', []],
  ['the conflict store', ['--workload', 'lww-kv']],
])('on %s, a cluster refuses a node of another one at the address of its member', async (_, options) => {
  const ids = ['n1', 'n2', 'n3'];
  const production = await EmbeddedCluster.start(ids, ...options);
  const staging = await EmbeddedCluster.start(ids, ...options);
  await Promise.all([production.stop('n3'), staging.stop('n3')]);
  const members = ids.map((id) => `${id}=127.0.0.1:${(id === 'n3' ? production : staging).peerPort(id)}`);
  await staging.run('n3', ...options, '--cluster', members.join());
  await eventually(() => expect(production.log('n1')).toContain('n3 does not accept "n1"'));
  for (const [value, cluster] of [production, staging].entries()) {
    await expect
      .poll(async () => (await cluster.ask('n1', 'PUT', '/kv/x', value)).status, { timeout: 60_000 })
      .toBe(200);
    await expect
      .poll(async () => (await cluster.ask('n2', 'GET', '/kv/x')).body, { timeout: 60_000 })
      .toBe(value);
  }
});

it('an empty node leaks no addresses from one cluster to another, also after it has joined one', async () => {
  const n1 = await open('n1', { getClusterId: () => 'production' });
  const n2 = await open('n2', { getClusterId: () => 'production', peers: { n1: n1.address } });
  await delivers(n2, n1, 'n1');
  let clusterId: string | undefined;
  const empty = await open('n3', { getClusterId: () => clusterId });
  const stranger = await open('n1', { getClusterId: () => 'staging', peers: { n3: empty.address } });
  await delivers(stranger, empty, 'n3');
  empty.learn({ n2: n2.address });
  await delivers(empty, n2, 'n2');
  expect(addressOf(n2, 'n1')).toBe(n1.address);
  clusterId = 'production';
  await eventually(() => expect(stranger.peers().filter(isForeign)).toHaveLength(1));
  await delivers(empty, n1, 'n1');
  expect(addressOf(n2, 'n1')).toBe(n1.address);
  expect(n2.warnings.join()).not.toContain(stranger.address);
});
