import { createGossipMember } from './gossip/member.ts';
import type { Member, MemberParts } from './member.ts';
import { createRaftMember } from './raft/member.ts';

/** Creates the `Member` of a key-value workload: the conflict store for `lww-kv`, and the Raft store for the others. */
export function createMember(...parts: MemberParts): Member {
  const [, , , , { workload }] = parts;
  return workload === 'lww-kv' ? createGossipMember(...parts) : createRaftMember(...parts);
}
