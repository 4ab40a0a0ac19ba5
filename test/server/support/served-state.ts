import { ReplicatedState } from '../../../src/core/replica/raft/replicated-state.ts';
import { ServedState } from '../../../src/server/stores/raft/state/served-state.ts';
import type { SimulatedHost } from '../../../src/tools/simulator/host.ts';

export type ServerState = ReplicatedState<ServedState>;

/** Creates the replicated state of a served node. By default it keeps no history of keys. */
export function createServerState(historyBytes = 0): ServerState {
  return new ReplicatedState(new ServedState({ historyBytes }));
}

/** The state machine of a simulated node of `actorum serve`, which must be running. */
export function servedStateOf({ node }: SimulatedHost): ServedState {
  const stateMachine = node?.raftReplica?.stateMachine;
  if (stateMachine instanceof ServedState) return stateMachine;
  throw new Error('the node is down, or is not a server');
}
