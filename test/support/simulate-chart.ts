import { raftStepper } from '../../src/core/replica/raft/raft-core.ts';
import type { SimulationOptions } from '../../src/tools/simulator/options.ts';
import { LogRun, type SimulationResult } from '../../src/tools/simulator/stores/log-run.ts';

/** Simulates a cluster whose nodes run another version of the Raft chart. */
export function simulateChart(stepper: typeof raftStepper, options: SimulationOptions): SimulationResult {
  const original = { ...raftStepper };
  Object.assign(raftStepper, stepper);
  try {
    return new LogRun(options).run();
  } finally {
    Object.assign(raftStepper, original);
  }
}
