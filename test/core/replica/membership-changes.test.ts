import { beforeEach, describe, expect, it } from 'vitest';
import {
  type AdminBody,
  AdminError,
  type AdminTransport,
  changeMembers,
  fetchMembers,
  type Members,
  transferLeadership,
} from '../../../src/core/replica/membership-changes.ts';
import type { ScriptedCluster } from '../maelstrom/golden/cluster.ts';
import { startAdminCluster } from './admin-cluster.ts';

/** Complete changes in a simulated cluster, in virtual time. */

let cluster: ScriptedCluster;
/** The changes that were requested, without repetitions. */
let asked: string[];
let transport: AdminTransport;

beforeEach(() => {
  ({ cluster, asked, transport } = startAdminCluster());
});

const voters = (members: Members) => members.voters.join(' ');

describe('a membership change', () => {
  it('adds a learner, waits until it has caught up, and makes it a voter', async () => {
    const members = await changeMembers(transport, { add: ['n4'] });
    expect(members).toMatchObject({ learners: [], outgoing: [], isConfirmed: true });
    expect(voters(members)).toBe('n1 n2 n3 n4');
    expect(asked).toEqual(['{"learners":["n4"]}', '{"add":["n4"],"remove":[]}']);
    expect(members.match.n4).toBe(members.match.n1);
  });

  it('adds and removes several members at once, also the leader', async () => {
    const members = await changeMembers(transport, { remove: ['n1', 'n3'], add: ['n4', 'n5'] });
    expect(voters(members)).toBe('n2 n4 n5');
    expect(asked.at(-1)).toBe('{"add":["n4","n5"],"remove":["n1","n3"]}');
    expect(members.leader).not.toBe('n1');
  });

  it('adds a learner that never becomes a voter', async () => {
    const members = await changeMembers(transport, { learners: ['n4'] });
    expect([voters(members), members.learners]).toEqual(['n1 n2 n3', ['n4']]);
  });

  it('sends no request if the membership already matches', async () => {
    await changeMembers(transport, { remove: ['n9'] });
    await changeMembers(transport, { add: ['n3'] });
    expect(asked).toEqual([]);
  });

  it('waits for an unreachable learner, reports that, and continues when the learner is back', async () => {
    cluster.isolate('n4');
    const told: string[] = [];
    const tell = (text: string) => {
      told.push(text);
      if (told.length === 12) cluster.heal();
    };
    expect(voters(await changeMembers(transport, { add: ['n4'] }, { tell }))).toBe('n1 n2 n3 n4');
    expect(told.some((text) => /^n4 (is too far behind|has not been heard)/.test(text))).toBe(true);
  });

  it('fails after its deadline, and reports what it waited for', async () => {
    cluster.isolate('n4');
    const adding = changeMembers(transport, { add: ['n4'] }, { deadlineMs: 2000 });
    await expect(adding).rejects.toThrow(
      /^not complete within 2000 ms \(n4 .*\); the new nodes may already be learners/,
    );
  });

  it('fails with an error that does not contradict itself about the outcome', async () => {
    const text = 'no leader was found within 880 ms; the operation did not happen';
    const leaderless: AdminTransport = {
      ...transport,
      request: () => Promise.resolve({ type: 'error', code: 11, text }),
    };
    await expect(transferLeadership(leaderless, 'n2', { deadlineMs: 2000 })).rejects.toThrow(
      /^not complete within 2000 ms \(no leader was found within 880 ms\); this command has changed nothing$/,
    );
  });

  it('reports that it has changed nothing if the leader has refused every attempt', async () => {
    cluster.host('n3').crash();
    cluster.advance(3000);
    await expect(changeMembers(transport, { remove: ['n2'] }, { deadlineMs: 2000 })).rejects.toMatchObject({
      code: 11,
      message: expect.stringMatching(/n3.*; this command has changed nothing$/),
    });
  });

  it.each([null, { type: 'error', code: 0, text: 'timeout' }])(
    'may still happen if one attempt ended with %j before the refusals',
    async (first) => {
      const replies: (AdminBody | null)[] = [first];
      const request: AdminTransport['request'] = async (to, body) => {
        if (body.type === 'members') return transport.request(to, body);
        replies.push({ type: 'error', code: 11, text: 'no leader' });
        return replies.shift() ?? null;
      };
      const removal = changeMembers({ ...transport, request }, { remove: ['n3'] }, { deadlineMs: 2000 });
      await expect(removal).rejects.toThrow(/\(no leader\); the change may still happen$/);
    },
  );

  it('fails at once when it is cancelled', async () => {
    const stop = new AbortController();
    const adding = changeMembers(
      transport,
      { add: ['n4'] },
      { signal: stop.signal, tell: () => stop.abort(), nodes: ['n2'] },
    );
    cluster.isolate('n4');
    await expect(adding).rejects.toThrow(/^cancelled/);
  });

  it('continues after a failover', async () => {
    let reads = 0;
    const { request } = transport;
    const failing: AdminTransport = {
      ...transport,
      async request(to, body) {
        const reply = await request(to, body);
        if (reply?.type === 'change_members_ok' && (reply.outgoing as string[]).length > 0) {
          reads += 1;
          cluster.host('n1').crash();
        }
        return reply;
      },
    };
    const members = await changeMembers(failing, { remove: ['n3'], add: ['n4', 'n5'] });
    expect(reads).toBe(1);
    expect(voters(members)).toBe('n1 n2 n4 n5');
    expect(members.leader).not.toBe('n1');
  });

  it('returns an unconfirmed membership if it has removed the node that it asks', async () => {
    const { request } = transport;
    const late: AdminTransport = {
      ...transport,
      async request(to, body) {
        const reply = await request(to, body);
        // The removed node gets no more messages, and notices that after some time.
        if (reply?.type === 'change_members_ok') cluster.advance(2000);
        return reply;
      },
    };
    const members = await changeMembers(late, { remove: ['n2'] }, { nodes: ['n2'] });
    expect([voters(members), members.isConfirmed]).toEqual(['n1 n3', false]);
  });

  it('fails at once if it is impossible', async () => {
    const error = await changeMembers(transport, { remove: ['n1', 'n2', 'n3'] }).catch((one) => one);
    expect(error).toBeInstanceOf(AdminError);
    expect(error).toMatchObject({
      code: 14,
      message: 'the change would remove every voter; at least one of n1, n2, n3 must stay',
    });
  });
});

describe('a leadership transfer', () => {
  it('makes the named node the leader, and changes nothing when it is repeated', async () => {
    await transferLeadership(transport, 'n3');
    await transferLeadership(transport, 'n3');
    const members = await fetchMembers(transport);
    expect(typeof members === 'string' ? members : members.leader).toBe('n3');
    expect(cluster.host('n3').node?.raftReplica?.raft.snapshot.matches('leader')).toBe(true);
  });

  it('fails if the target is outside the cluster', async () => {
    const transfer = transferLeadership(transport, 'n9');
    await expect(transfer).rejects.toThrow('n9 is not a member; the members are n1, n2, n3');
  });
});

describe('a request for the members', () => {
  it('tries one node after the other', async () => {
    cluster.host('n1').crash();
    const members = await fetchMembers(transport, ['n1', 'n3']);
    expect(typeof members === 'string' ? members : voters(members)).toBe('n1 n2 n3');
  });

  it('reports why it failed when there is no leader', async () => {
    for (const name of ['n1', 'n3']) cluster.host(name).crash();
    expect(await fetchMembers(transport, ['n2'])).toMatch(
      /^(no leader was found|the leader n1 did not confirm it)/,
    );
    expect(await fetchMembers(transport, ['n2'], true)).toMatchObject({ isConfirmed: false, match: {} });
  });
});
