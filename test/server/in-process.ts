import { ActorTypes } from '../../src/server/actors/model/actor-types.ts';
import { runInProcess } from '../../src/server/executor/user-code.ts';

/** Long enough that a busy machine interrupts no healthy step. */
export const STEP_TIMEOUT_MS = 30_000;

/** The code of a node that runs these machines in the test's process; by default none. */
export const codeOf = (types = new ActorTypes([])) =>
  runInProcess(types, { stepTimeoutMs: STEP_TIMEOUT_MS, executorTimeoutMs: 2 * STEP_TIMEOUT_MS });
