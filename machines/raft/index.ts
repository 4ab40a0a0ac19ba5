/** What the server uses of this folder. */

export type { AdminOperation, AdminOutcome } from './admin.ts';
export type { Progress, RaftContext, RestoredState, Snapshots } from './context.ts';
export { leaderMark } from './divergence.ts';
export type { Entry, LeaderCall, QueuedRead } from './events.ts';
export { bytesOf, lastIndex } from './log.ts';
export { matchIndexes } from './members-reply.ts';
export {
  allVoters,
  isMember,
  isQuorum,
  isVoter,
  membershipOf,
  membersOf,
  reachedByQuorum,
} from './membership.ts';
export { isRecovering } from './recovery.ts';
export { hasActiveMajority } from './replication.ts';
export { DEFAULT_LIMITS, type RaftSettings } from './settings.ts';
export type { Membership, StateItem } from './types.ts';
