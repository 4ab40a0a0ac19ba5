import { createGossipMember } from './gossip/member.ts';
import type { Member, MemberParts } from './member.ts';
import { createRaftMember } from './raft/member.ts';

/** Creates the core of a node that runs the key-value store of its workload. */
export function createMember(...parts: MemberParts): Member {
  const [, , , , { workload }] = parts;
  return workload === 'lww-kv' ? createGossipMember(...parts) : createRaftMember(...parts);
}
