import type { AdminBody, AdminTransport } from '../../../src/core/replica/membership-changes.ts';
import { ScriptedCluster } from '../maelstrom/golden/cluster.ts';

/** Starts a simulated cluster of three members, which n4 and n5 may join, with a transport for an operator's requests. */
export function startAdminCluster() {
  const asked: string[] = [];
  const nodes = ['n1', 'n2', 'n3', 'n4', 'n5'];
  const cluster = new ScriptedCluster({ nodes, joins: ['n4', 'n5'], workload: 'lin-kv' }, () => {});
  cluster.lead('n1');
  let client = 0;
  const transport: AdminTransport = {
    nowMs: () => cluster.nowMs,
    async sleep(ms) {
      cluster.advance(ms);
    },
    async request(to, body) {
      if (body.type !== 'members')
        asked.push(JSON.stringify({ ...body, type: undefined, if_index: undefined }));
      let reply: AdminBody | null = null;
      client += 1;
      cluster.request(`c${client}`, to ?? 'n2', body as never, (answer) => {
        reply = answer as AdminBody;
      });
      for (let waitedMs = 0; reply === null && waitedMs < 1500; waitedMs += 5) cluster.advance(5);
      return reply;
    },
  };
  return { cluster, asked, transport };
}
