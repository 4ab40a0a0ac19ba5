import assert from 'node:assert/strict';
import { createHash, randomBytes } from 'node:crypto';
import { lastValueFrom, mergeMap, range } from 'rxjs';
import { etcdOptions, type Member, planMembers } from '../../test/server/support/etcd.ts';
import { readBlock } from './application.ts';
import { post, startCluster } from './etcd-cluster.ts';
import { startApiServer } from './kubernetes.ts';
import { eventually, type Recipe, type Workspace } from './workspace.ts';

/** `OBJECTS=500` gives a quick run. */
const OBJECTS = Number(process.env.OBJECTS ?? 20_000);
const OBJECT_BYTES = 10_000;
const SECRETS = '/api/v1/namespaces/default/secrets';
const EVENTS = '/api/v1/namespaces/default/events';
/** An Event has a lease. */
const EVENT_KEY = '/registry/events/default/started';

type ApiServer = Awaited<ReturnType<typeof startApiServer>>;

/** Follows docs/etcd.md with kube-apiserver: from etcd to three nodes, and back. */
export const move: Recipe = {
  needs: {
    'kube-apiserver': "conda-forge's kubernetes-server",
    etcd: 'etcd 3.5.10 or later',
    etcdutl: 'etcd 3.5.10 or later',
    etcdctl: "Debian's etcd-client",
  },
  async run(workspace) {
    const startApi = (addresses: readonly string[]) => startApiServer(workspace, addresses);
    const old = await startEtcd(workspace, 'old.etcd');
    let api = await startApi([old.address]);
    await workspace.check(`etcd takes ${OBJECTS} Secrets with ${(OBJECTS * OBJECT_BYTES) / 1e6} MB`, () =>
      lastValueFrom(range(OBJECTS).pipe(mergeMap((i) => createSecret(api, `secret-${i}`), 32))),
    );
    await api.call('POST', EVENTS, {
      metadata: { name: 'started' },
      involvedObject: { namespace: 'default' },
    });
    const lease = await readLease(old.address);
    const original = await listSecrets(api);
    assert.ok(lease !== undefined && original.length === OBJECTS);
    api.stop();

    const cluster = await startCluster(workspace, false);
    const terms = await cluster.readTerms();
    await workspace.check(
      'after the move in, every object is unchanged, with its version and its lease',
      async () => {
        await follow(workspace, 'backup --via "$ETCD"', {
          ETCD: `http://${old.address}`,
          NODE: cluster.findUrl(),
        });
        old.stop();
        api = await startApi(cluster.addresses);
        assert.deepEqual(await listSecrets(api), original);
        assert.equal((await cluster.read(EVENT_KEY)).lease, lease);
      },
    );

    await workspace.check('the API server restarts, and no election has happened', async () => {
      api.stop();
      api = await startApi(cluster.addresses);
      await createSecret(api, 'written-on-actorum');
      assert.deepEqual((await listSecrets(api)).slice(0, -1), original);
      assert.deepEqual(await cluster.readTerms(), terms);
    });

    await workspace.check('it takes a write after the leader is killed', async () => {
      await cluster.killLeader();
      await createSecret(api, 'written-without-the-leader');
      assert.ok(Math.min(...(await cluster.readTerms())) > Math.max(...terms));
    });

    await workspace.check(
      'after the move back, every object has its content, its lease and a higher version',
      async () => {
        const before = await listSecrets(api);
        api.stop();
        const address = await moveBack(workspace, cluster.findUrl());
        const after = await listSecrets(await startApi([address]));
        assert.equal(after.length, OBJECTS + 2);
        assert.deepEqual(
          after.map(({ hash }) => hash),
          before.map(({ hash }) => hash),
        );
        const latest = Math.max(...before.map(({ version }) => version));
        assert.ok(after.every(({ version }) => version > latest && version < 1e14));
        assert.equal(await readLease(address), lease);
      },
    );
  },
};

/** Returns the address of the new etcd. */
async function moveBack(workspace: Workspace, NODE: string): Promise<string> {
  const [, INDEX] = /at index (\d+)/.exec(await follow(workspace, 'backup --via "$NODE"', { NODE })) ?? [];
  const empty = await startEtcd(workspace, 'empty.etcd');
  await follow(workspace, 'snapshot save', { ETCD: `http://${empty.address}`, INDEX });
  empty.stop();
  const { address } = await startEtcd(workspace, 'new.etcd');
  await follow(workspace, 'restore --via "$ETCD"', { ETCD: `http://${address}` });
  return address;
}

/** Runs the block of the guide that contains `marker`. */
function follow(workspace: Workspace, marker: string, variables: NodeJS.ProcessEnv): Promise<string> {
  workspace.env = variables;
  return workspace.run('sh', ['-ec', readBlock('etcd.md', marker).replaceAll('npx ', '')]);
}

async function startEtcd(workspace: Workspace, dataDir: string) {
  const [member] = (await planMembers(1)) as [Member];
  const { stop } = workspace.start('etcd', etcdOptions(member, [member], dataDir));
  await eventually(() => readLease(member.http));
  return { address: member.http, stop };
}

async function readLease(address: string): Promise<string | undefined> {
  return (await post(address, 'kv/range', { key: btoa(EVENT_KEY) })).kvs?.[0].lease;
}

function createSecret(api: ApiServer, name: string): Promise<void> {
  const secret = { metadata: { name }, data: { release: randomBytes(OBJECT_BYTES).toString('base64') } };
  return eventually(async () => {
    const { kind, reason, message } = await api.call('POST', SECRETS, secret);
    assert.ok(kind === 'Secret' || reason === 'AlreadyExists', message);
  });
}

/** Returns each Secret's version, and a hash of everything else in it. It starts again if a compaction ends the list. */
function listSecrets(api: ApiServer) {
  return eventually(async () => {
    const secrets: { readonly version: number; readonly hash: string }[] = [];
    for (let next = ''; next !== undefined;) {
      const { items, metadata, message } = await api.call('GET', `${SECRETS}?limit=2000&continue=${next}`);
      assert.ok(items, message);
      for (const item of items) {
        const { resourceVersion, ...rest } = item.metadata;
        const text = JSON.stringify({ ...item, metadata: rest });
        secrets.push({
          version: Number(resourceVersion),
          hash: createHash('sha256').update(text).digest('hex'),
        });
      }
      next = metadata.continue;
    }
    return secrets;
  });
}
