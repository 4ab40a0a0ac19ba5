/** What the server uses of this folder. */

export { findInitialMembers, hashMembers, hasRandomPart, withRandomPart } from './cluster-identity.ts';
export {
  AdminError,
  type AdminTransport,
  type ChangeOptions,
  changeMembers,
  fetchMembers,
  listMembers,
  type Members,
  type MembershipChange,
  transferLeadership,
} from './membership-changes.ts';
export {
  type Growth,
  type LeaderChange,
  type NodeCore,
  type NodeOptions,
  NodeStreams,
  type OpenedDisk,
  type StoreOptions,
} from './replica.ts';
