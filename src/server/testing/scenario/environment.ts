import type { AnyStateMachine } from 'xstate';
import {
  createSeededReadings,
  type Readings,
  type Source,
  withRefusals,
} from '../../../core/platform/virtual-globals.ts';
import { hash } from '../../../core/util/index.ts';
import { lacksMessages } from '../../../tools/faults/index.ts';
import type { Environment, InvocationResult, MachineCode } from '../../actors/model/environment.ts';
import type { ChildRecord } from '../../actors/model/record.ts';
import { editMachine, originalChild } from './edits.ts';

export type SimulationOptions = {
  /** The number of simulated deploys so far. Later builds have edited machines, later versions, and refuse some events. */
  readonly build: number;
  readonly runsActions: boolean;
  /** The results with which an invocation can end. Without any, it stays open. */
  listResults(child: ChildRecord, root: AnyStateMachine): readonly InvocationResult[];
  defaultInput(name: string): unknown;
  readonly onAttempt: Environment['onAttempt'];
};

/** Longer delays are shortened, so that they end within a run. Shorter ones are lengthened, so that loops do not fill it. */
const MIDDLE_MS = 500;
/** The longest time that a simulated invocation takes. */
const MAX_INVOCATION_MS = 600;

/** The environment in which `actorum sim` and `check` run machines. It never starts the user's invocations. */
export function createSimulatedEnvironment(options: SimulationOptions): Environment {
  const { build, runsActions, listResults, defaultInput, onAttempt } = options;
  return {
    runsActions,
    enforcesExplicitCreation: false,
    // The checker expects a client's request behind each deletion.
    enforcesRetention: false,
    recordsCauses: true,
    // A simulated invocation fails in the same way at each attempt, and a run is short.
    maxRetries: 2,
    deploy: (given) => ({
      machine: editMachine(given.machine, build),
      ...addVersions(given, Math.floor(build / 2)),
    }),
    lacksMessages: lacksMessages(build),
    scaleDelay: (ms) => compressDelay(ms) * (1 - (build % 3) / 10),
    defaultInput,
    refusesEvent: (type) => build > 0 && (hash(build, type) >>> 8) % 5 === 0,
    runStep: (nowMs, seed, run) =>
      runVirtually(
        createSeededReadings(nowMs, () => hash(0, seed())),
        run,
      ),
    onAttempt,
    startWork({ child, type: { machine, exported }, nowMs, timers, settle }) {
      const id = child.parent === undefined ? originalChild(machine, child.id) : child.id;
      const src = child.src.replace(`.${child.id}`, `.${id}`);
      const results = listResults({ ...child, id, src }, exported);
      // The same key gets the same result, as from a service that recognises repeated calls.
      const result = results[(hash(0, child.key) >>> 8) % results.length];
      const ms = (hash(nowMs, child.key) >>> 8) % MAX_INVOCATION_MS;
      if (result !== undefined) timers.set(child.key, ms, () => settle(result));
      return { receive() {}, stop: () => timers.clear(child.key) };
    },
  };
}

type Vary = (source: Source, name: string, seeded: Readings) => number;
let varied: Vary | null = null;

/** Calls a function whose steps take their readings from `vary`, which also gets the seeded ones. */
export function withVariedReadings<T>(vary: Vary, run: () => T): T {
  const outer = varied;
  varied = vary;
  try {
    return run();
  } finally {
    varied = outer;
  }
}

/**
 * Runs a step in the virtual world. Errors get no stack, because that would differ between equal runs.
 * @throws UsageError if the step calls what cannot be simulated, even if it catches the error
 */
function runVirtually<T>(seeded: Readings, run: () => T): T {
  const { stackTraceLimit } = Error;
  const read = (source: Source, name: string) => varied?.(source, name, seeded) ?? seeded(source);
  Error.stackTraceLimit = 0;
  try {
    return withRefusals({ read }, run);
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** The time for a delay in a run. Delays keep their order: 1 ms takes 0.2 s, 30 minutes 1.4 s, and a year 4.7 s. */
function compressDelay(ms: number): number {
  return MIDDLE_MS * Math.sqrt(Math.sqrt(Math.sqrt(Math.max(0.5, ms) / MIDDLE_MS)));
}

/** Adds `count` later versions, whose migrations change nothing. */
function addVersions({ version, chain }: MachineCode, count: number): Omit<MachineCode, 'machine'> {
  const versions = Array.from({ length: count }, (_, at) => `${version || 0}.${at + 1}`);
  const steps = versions.map((to, at) => ({
    from: versions[at - 1] ?? version,
    to,
    migrate: <T>(old: T) => old,
  }));
  return { version: versions.at(-1) ?? version, chain: [...chain, ...steps] };
}
