import { Member, type MemberParts } from '../member.ts';
import { RaftReplica } from './raft-replica.ts';
import { RegisterStore } from './registers/register-store.ts';

/** Creates a member whose Raft log replicates one register for each key. */
export function createRaftMember(...parts: MemberParts): Member {
  return new Member(
    parts,
    (id, members, ports, options, streams) =>
      new RaftReplica(id, members, ports, options, streams, new RegisterStore(streams.steps)),
  );
}
