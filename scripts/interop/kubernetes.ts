import assert from 'node:assert/strict';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { readText } from '../../test/server/plain-request.ts';
import { freePorts } from '../../test/support/ports.ts';
import { startCluster } from './etcd-cluster.ts';
import { eventually, type Recipe, type Workspace } from './workspace.ts';

const MAPS = '/api/v1/namespaces/default/configmaps';
const COMPACTION = '--etcd-compaction-interval=20s';
const names = (prefix: string) => Array.from({ length: 40 }, (_, i) => `${prefix}-${10 + i}`);

export const kubernetes: Recipe = {
  needs: { 'kube-apiserver': "conda-forge's kubernetes-server" },
  async run(workspace) {
    const cluster = await startCluster(workspace);
    // Without its cache, the server passes each list and watch on to the store.
    const api = await startApiServer(workspace, cluster.addresses, '--watch-cache=false', COMPACTION);
    await Promise.all(names('early').map(api.create));
    const { items, metadata } = await api.call('GET', `${MAPS}?limit=20`);
    const readSecondPage = () => api.call('GET', `${MAPS}?limit=20&continue=${metadata.continue}`);
    const events: string[] = [];
    createInterface(await api.send('GET', `${MAPS}?watch=true&resourceVersion=${metadata.resourceVersion}`))
      .on('line', (line) => events.push(JSON.parse(line).type))
      .on('error', () => events.push('lost'));

    await workspace.check(
      'the second page of a list still has an object that was deleted after the first',
      async () => {
        await api.call('DELETE', `${MAPS}/early-49`);
        assert.equal((await readSecondPage()).items.at(-1).metadata.name, 'early-49');
      },
    );

    await workspace.check('of two updates from one version, the second is a conflict', async () => {
      const update = (owner: string) => api.call('PUT', `${MAPS}/early-10`, { ...items[0], data: { owner } });
      assert.deepEqual((await update('ann')).data, { owner: 'ann' });
      assert.equal((await update('bob')).reason, 'Conflict');
    });

    await workspace.check("a watch misses nothing when the store's leader dies", async () => {
      await cluster.killLeader();
      await Promise.all(names('late').map(api.create));
      await eventually(() =>
        assert.deepEqual(events, ['DELETED', 'MODIFIED', ...names('late').fill('ADDED')]),
      );
    });

    await workspace.check('the list expires with a compaction', () =>
      eventually(async () => assert.equal((await readSecondPage()).code, 410)),
    );

    await workspace.check('a new server lists the present objects from its cache', async () => {
      api.stop();
      const cached = await startApiServer(workspace, cluster.addresses, '--watch-cache=true', COMPACTION);
      await cached.create('last');
      // After a write of another kind, the cache needs a progress response to know that it is current.
      await cached.call('POST', '/api/v1/namespaces', { metadata: { name: 'shop' } });
      assert.equal((await cached.call('GET', MAPS)).items.length, 80);
    });
  },
};

export async function startApiServer(
  workspace: Workspace,
  addresses: readonly string[],
  ...options: string[]
) {
  const [port] = await freePorts(1);
  const token = randomUUID();
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const keyFile = workspace.write('accounts.pem', String(privateKey.export({ type: 'sec1', format: 'pem' })));
  const { stop } = workspace.start('kube-apiserver', [
    ...options,
    `--etcd-servers=${addresses.map((address) => `http://${address}`).join()}`,
    '--bind-address=127.0.0.1',
    '--advertise-address=127.0.0.1',
    `--secure-port=${port}`,
    '--cert-dir=.',
    '--endpoint-reconciler-type=none',
    '--authorization-mode=RBAC',
    `--token-auth-file=${workspace.write('tokens.csv', `${token},admin,1,system:masters\n`)}`,
    '--service-account-issuer=https://localhost',
    `--service-account-key-file=${keyFile}`,
    `--service-account-signing-key-file=${keyFile}`,
  ]);
  const send = async (method: string, path: string, body?: object): Promise<IncomingMessage> => {
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const ca = readFileSync(join(workspace.dir, 'apiserver.crt'));
    const sent = request(`https://127.0.0.1:${port}${path}`, { method, headers, ca }).end(
      JSON.stringify(body),
    );
    // After the response has begun, it reports errors itself.
    return (
      await once(
        sent.on('error', () => {}),
        'response',
      )
    )[0];
  };
  const call = async (...given: Parameters<typeof send>) => JSON.parse(await readText(await send(...given)));
  const create = (name: string) =>
    eventually(async () => {
      const { kind, reason, message } = await call('POST', MAPS, { metadata: { name } });
      assert.ok(kind === 'ConfigMap' || reason === 'AlreadyExists', message);
    });
  await eventually(async () => assert.equal(await readText(await send('GET', '/readyz')), 'ok'));
  return { send, call, create, stop };
}
