import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { NetworkNode } from '../../../../src/server/stores/raft/network-node.ts';
import { hang, loneNode } from '../../lone-node.ts';

const VOTERS = ['n1', 'n2', 'n3'];
/** Several election timeouts, and less than the longest delay of a timer. */
const WAIT_MS = 3000;

/** Starts three nodes in virtual time, and returns the leader. One of its followers is reported as blocked. */
async function startCluster() {
  vi.useFakeTimers();
  const nodes = new Map<string, NetworkNode>();
  const blocked = new Set<string>();
  const start = (id: string) =>
    loneNode(VOTERS, id, {
      isBlocked: (peer) => blocked.has(peer),
      send(to, message) {
        const content = typeof message === 'string' ? { text: message } : { text: '', packed: message };
        setTimeout(() => nodes.get(to)?.receive([{ ...content, bytes: message.length }], id), 1);
      },
    });
  const members = await Promise.all(VOTERS.map(start));
  onTestFinished(() => {
    nodes.clear();
    vi.useRealTimers();
  });
  for (const { node } of members) nodes.set(node.id, node);
  await vi.advanceTimersByTimeAsync(2 * WAIT_MS);
  const leader = members.find(({ node }) => node.status().role === 'leader');
  if (leader === undefined) throw new Error('no leader was elected');
  blocked.add(VOTERS.find((id) => id !== leader.node.id)!);
  return { ...leader, blocked, disconnect: () => nodes.clear() };
}

describe('a blocked follower', () => {
  it('postpones a failing quorum check for as long as it is reported as blocked', async () => {
    const { node, blocked, disconnect } = await startCluster();
    disconnect();
    await vi.advanceTimersByTimeAsync(WAIT_MS);
    expect(node.status().role).toBe('leader');
    blocked.clear();
    await vi.advanceTimersByTimeAsync(WAIT_MS);
    expect(node.status().role).not.toBe('leader');
  });

  it('postpones no other check, so a leader with a hung disk hands over leadership', async () => {
    const { node, disk } = await startCluster();
    onTestFinished(hang(disk));
    void node.request({ type: 'write', key: 'a', value: 1 }, 100);
    await vi.advanceTimersByTimeAsync(WAIT_MS);
    expect(node.status().role).toBe('follower');
  });
});
