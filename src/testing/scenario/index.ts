import { afterThisTurn } from '../../host/clock.ts';
import type { NodeOptions } from '../../replica/replica.ts';
import { runInProcess } from '../../server/executor/user-code.ts';
import { ClusterNode } from '../../stores/raft/node.ts';
import { loadScenario } from './load.ts';

/** Processes under test are paused and share their cores, so only an endless step should pass its deadline. */
const DEADLINE_MS = 5000;

/**
 * Puts the node of `actorum serve` behind a process of `actorum test --actors`, with the machines of a module.
 * @throws UsageError when the module cannot be loaded
 */
export async function coreUnderTest(
  file: string,
  warn: (text: string) => void,
): Promise<NodeOptions['createCore']> {
  const { types } = await loadScenario(file);
  const { executor } = runInProcess(
    types,
    { stepTimeoutMs: DEADLINE_MS, executorTimeoutMs: DEADLINE_MS },
    true,
  );
  executor.notices.subscribe(({ text }) => warn(text));
  return (id, ids, memory, ports, options, streams) =>
    new ClusterNode(
      id,
      ids,
      memory,
      { ...ports, defer: afterThisTurn, executor },
      { ...options, types },
      streams,
    );
}
