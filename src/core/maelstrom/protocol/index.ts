/**
 * Makes an XState machine the node of a distributed protocol. The same module then works with `actorum node`, `test`,
 * `sim`, `check` and `charts`. See docs/first-protocol.md.
 *
 * @example
 * const node = setup({ types: nodeTypes<'echo'>() }).createMachine({
 *   on: { echo: { actions: reply(({ event }) => ({ type: 'echo_ok', echo: event.echo })) } },
 * });
 * export default protocol({ node, workload: 'echo' });
 * @module actorum/protocol
 */

export type { Json } from '../../../../machines/util/json.ts';
export {
  type Computed,
  complete,
  type Destination,
  errorCode,
  type Rpc,
  type RpcInput,
  type RpcOutput,
  reply,
  rpc,
  type ServiceCall,
  type ServiceReply,
  send,
} from './actions.ts';
export {
  type ClientCall,
  type ClusterStatus,
  type NetworkAssumptions,
  type NodeChart,
  type NodeSnapshots,
  type OperationContext,
  type ProtocolDefinition,
  type ProtocolOptions,
  protocol,
  type Receiver,
  type RoleCharts,
  type RoleSnapshots,
  type ScriptedBody,
  type ScriptedReply,
  type ScriptedRequest,
  type StateCondition,
  type WorkloadOptions,
} from './definition.ts';
export { type ContextChanges, type HandlerArgs, handle } from './handle.ts';
export * from './messages.ts';
export { always, type Claim, eventually, eventuallyAlways, sometimes } from './properties.ts';
export type { Failures, ProtocolRole, RoleMembers, RoleOptions, Tolerance } from './roles.ts';
