import { join } from 'node:path';
import type { ScriptedRequest } from '../../core/maelstrom/protocol/definition.ts';
import type { TraceTarget } from '../../core/trace/run-trace.ts';
import type { Injection } from '../faults/grammar.ts';
import type { PropertyMonitor } from '../monitor/property-monitor.ts';
import type { Settings, Workload } from '../workloads/workload.ts';
import type { ClusterOptions } from './cluster.ts';
import type { Latency } from './network.ts';

/** What a run does: its cluster, its load and its faults. */
export type RunOptions = Pick<ClusterOptions, 'program' | 'nodes' | 'initTimeoutMs'> & {
  /** Arguments that make a node durable, with `{dir}` for its directory and `{node}` for its name; null: memory. */
  readonly durableArgs: readonly string[] | null;
  /** Nodes that run, but are not members until a fault adds them. */
  readonly spares: readonly string[];
  readonly latency: Latency;
  readonly nemesis: readonly Injection[];
  /** How long faults without a rate are on, and how long they are off, on average. */
  readonly nemesisIntervalMs: number;
  /** What is printed at once: lines that nodes write to stderr, and messages that are sent, received or lost. */
  readonly logs?: readonly ('stderr' | 'send' | 'recv' | 'lost')[];
  readonly workload: Workload;
  /** For a user's protocol: the nodes that get the workload's requests, and the requests of each further client. */
  readonly servers?: readonly string[];
  readonly extraRequests?: readonly (readonly ScriptedRequest[])[];
  readonly settings?: Settings;
  /** The time without faults and requests before the final calls, if the workload needs one. */
  readonly settleMs?: number;
  readonly concurrency: number;
  /** Operations per second over all clients; Infinity: as many as possible. */
  readonly rate: number;
  readonly timeMs: number;
  /** How many keys are in use at a time (default: the workload's own number). */
  readonly keys?: number | undefined;
  /** The error of each node's wall clock, in milliseconds; 0 for nodes that are not named. */
  readonly clockOffsetsMs: { readonly [node: string]: number };
  readonly seed: number;
  /** For a program. A user's protocol declares this itself. */
  readonly mayIgnoreRequests?: boolean;
  /** The time for a reply on a calm network, and the time to recover from the faults. */
  readonly recoveryTimeoutMs: number;
};

/** What a run needs of its process. */
export type RunDependencies = {
  readonly nowMs: () => number;
  /** An existing directory for the stderr of the nodes. */
  readonly logDir: string;
  /** An existing directory, in which each node has its own. If absent, nodes have none. */
  readonly dataDir?: string | null;
  /** Ends the run early. */
  readonly interrupted: AbortSignal;
  /** Called with a description when something happens. */
  readonly tell: (timeMs: number, text: string) => void;
  /** Called for each line of the logs that `RunOptions.logs` names. */
  readonly log?: (timeMs: number, text: string) => void;
  /** Checks the properties of a user's protocol. */
  readonly monitor?: PropertyMonitor | undefined;
  /** Receives the trace; if absent, nothing is recorded. */
  readonly trace?: TraceTarget | null;
};

/** The arguments that a run adds to those of its program. @param dataDir the parent of the nodes' directories */
export function argsOf(node: string, options: RunOptions, dataDir: string | null): string[] {
  const { durableArgs, spares, workload, clockOffsetsMs } = options;
  const dir = dataDir === null ? '' : join(dataDir, node);
  const filled = (arg: string): string => arg.replaceAll('{dir}', dir).replaceAll('{node}', node);
  return [
    ...(dataDir === null ? [] : (durableArgs ?? []).map(filled)),
    ...(spares.includes(node) ? ['--join'] : []),
    ...(workload.mode === undefined ? [] : [`--mode=${workload.mode}`]),
    ...(Object.hasOwn(clockOffsetsMs, node) ? [`--clock-offset-ms=${clockOffsetsMs[node]}`] : []),
  ];
}
