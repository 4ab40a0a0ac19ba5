import { Member, type MemberParts } from '../member.ts';
import { ConflictStoreReplica } from './conflict-store-replica.ts';

/** Creates a member of the conflict store. */
export function createGossipMember(...parts: MemberParts): Member {
  return new Member(parts, (...replicaParts) => new ConflictStoreReplica(...replicaParts));
}
