import assert from 'node:assert/strict';
import { askPlainly } from '../../test/server/plain-request.ts';
import { etcdOptions, planMembers } from '../../test/server/support/etcd.ts';
import { freePorts } from '../../test/support/ports.ts';
import { eventually, type Workspace } from './workspace.ts';

/** Starts three nodes of `actorum serve --etcd`, or with `--control` three of etcd. */
export async function startCluster(workspace: Workspace, isControl = workspace.settings.isControl) {
  const httpPorts = await freePorts(3);
  const members = await planMembers(3);
  const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join();
  let running = members.map((member, i) => {
    const { name, http } = member;
    const program = isControl
      ? workspace.start('etcd', etcdOptions(member, members, name))
      : workspace.start('actorum', [
          'serve',
          `--id=${name}`,
          `--cluster=${cluster}`,
          `--etcd=${http}`,
          `--http=127.0.0.1:${httpPorts[i]}`,
        ]);
    return { http, program, url: `http://127.0.0.1:${httpPorts[i]}` };
  });
  for (const { http } of running) await eventually(() => post(http, 'kv/range', { key: btoa('any') }));
  const readStatuses = () => Promise.all(running.map(({ http }) => post(http, 'maintenance/status', {})));
  return {
    addresses: members.map(({ http }) => http),
    /** Returns the HTTP API of a running node. */
    findUrl: () => running[0]!.url,
    readTerms: async () => (await readStatuses()).map(({ raftTerm }) => Number(raftTerm)),
    /** Returns a key as the gateway shows it. */
    read: (key: string) =>
      eventually(async () => (await post(running[0]!.http, 'kv/range', { key: btoa(key) })).kvs?.[0]),
    killLeader: () =>
      eventually(async () => {
        const statuses = await readStatuses();
        const leader = running[statuses.findIndex((status) => status.leader === status.header.member_id)];
        assert.ok(leader, 'no member leads');
        leader.program.stop();
        running = running.filter((member) => member !== leader);
      }),
  };
}

export async function post(address: string, path: string, request: object) {
  const { status, body } = await askPlainly(
    `http://${address}/v3/${path}`,
    'POST',
    JSON.stringify(request),
    {},
  );
  assert.equal(status, 200, body.message);
  return body;
}
