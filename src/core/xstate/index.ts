/** What the server uses of this folder. */

export {
  detachExecutor,
  identify,
  interceptActions,
  interceptSystem,
  isRunning,
  isSynced,
  lacksId,
  link,
  markEnded,
  parentOf,
  post,
  register,
  type Snapshot,
  scopeOf,
  setLogic,
  snapshotOf,
  stop,
  takenIn,
} from './actors.ts';
export { findActionDelayError, findDelayError } from './delays.ts';
export { detectInvocationKind, type InvocationKind } from './invocation-kind.ts';
export {
  completeChild,
  createLazyChild,
  deferSnapshot,
  hasParentField,
  PLACEHOLDER_LOGIC,
} from './lazy-child.ts';
export {
  activeInvocations,
  activeStates,
  type ChartInvocation,
  type ChartState,
  type ChartTransition,
  machineOf,
  outlineOf,
  setupOf,
  statesOf,
} from './outline.ts';
