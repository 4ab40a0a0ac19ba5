import type { Json } from '../../../machines/util/json.ts';

/**
 * The trace of a run as JSON lines: first a header, then one record in each line, in the order of time. docs/visualize.md
 * gives an overview.
 */

export const TRACE_FORMAT = 'actorum-trace';
/** Increases when older readers would misunderstand the format. */
export const TRACE_VERSION = 2;

/** The ids of our charts. Taking them from the catalogue would make each node build all charts at its start. */
export const CHART_IDS = [
  'raft',
  'request',
  'maelstrom-io',
  'linear-register',
  'lease',
  'lww-register',
  'siblings-register',
  'session',
  'ryw-read',
  'token-wait',
  'gossip',
  'tombstone',
  'durable-actor',
  'executor',
  'ownership',
];

export type TraceHeader = {
  readonly format: typeof TRACE_FORMAT;
  readonly version: typeof TRACE_VERSION;
  /** The name and the version of the program that wrote the trace. */
  readonly program: string;
  /** The command that produced the trace. */
  readonly ran: 'check' | 'node' | 'serve' | 'sim' | 'test';
  /** The command line that repeats the run, as far as it can be repeated. */
  readonly command: string;
  readonly seed: number;
  /** The nodes of the cluster, in order; empty when they are not known yet. A `cluster` record then follows. */
  readonly nodes: readonly string[];
  /** The clock of `t`: milliseconds since the run began, in virtual or real time. */
  readonly time: 'virtual' | 'real';
  /** The time at which `t` was 0, in milliseconds since 1970; absent in virtual time. */
  readonly startedAtMs?: number;
  /** The ids of all charts that may appear. */
  readonly charts: readonly string[];
  /** Only in a stream to a viewer: whether the run has not ended yet. */
  readonly isLive?: boolean;
  /** Only if the viewer can choose steps. After each change, the stream repeats the whole trace with a higher number. */
  readonly revision?: number;
};

/** A state value of XState: the key of a state, or nested keys. */
export type StateValue = string | { readonly [key: string]: StateValue | undefined };

/** A value in a context that a step has changed. An added one has no `from`, and a removed one no `to`. Bounded. */
export type Edit = { readonly path: readonly string[]; readonly from?: Json; readonly to?: Json };

/** An actor has handled an event. */
export type StepRecord = {
  readonly kind: 'step';
  readonly t: number;
  readonly node: string;
  /** The actor within the node: `raft`, `ryw-read 7`, `register "x"`. */
  readonly actor: string;
  /** The id of its chart. */
  readonly chart: string;
  /** The event. Its type is `started` when the actor entered its first state. Bounded. */
  readonly event: { readonly type: string; readonly [field: string]: Json };
  /** The state after the event. */
  readonly state: StateValue;
  /** The whole context after the event, in the first record of an actor. Bounded. */
  readonly context?: { readonly [field: string]: Json };
  /**
   * In later records, only the fields of the context that have changed since the last one; absent when there are
   * none.
   */
  readonly changed?: { readonly [field: string]: Json };
  /** In a user's protocol: what has changed within those fields. */
  readonly edits?: readonly Edit[];
  /** The effects that the chart emitted, in order; absent when there were none. Bounded. */
  readonly effects?: readonly { readonly type: string; readonly [field: string]: Json }[];
  /** In a user's protocol: no transition was enabled for the event. */
  readonly ignored?: true;
  /** In a user's protocol: the first 8 running timers of the node, each as its actor and its id; `…` for the others. */
  readonly timers?: readonly string[];
  /** The actor has reached a final state, and no longer exists. */
  readonly ended?: true;
};

/** A message was sent. */
export type SendRecord = {
  readonly kind: 'send';
  readonly t: number;
  /** The same in the message's `receive` and `lost` records; unique in the trace. */
  readonly id: number;
  readonly from: string;
  readonly to: string;
  /** The body. Bounded. */
  readonly body: { readonly type: string; readonly [field: string]: Json };
};

/** A message has arrived. There are two records if the network has duplicated it. */
export type ReceiveRecord = {
  readonly kind: 'receive';
  readonly t: number;
  readonly id: number;
  /**
   * Present when the trace does not contain the `send` record: the trace of a single node contains only its own
   * messages.
   */
  readonly from?: string;
  readonly to?: string;
  readonly body?: { readonly type: string; readonly [field: string]: Json };
};

/** A message, or a copy of it, was lost. */
export type LostRecord = {
  readonly kind: 'lost';
  readonly t: number;
  readonly id: number;
  /**
   * `loss`: at random; `partition`: the link is cut; `overflow`: the receiver reads too slowly; `down`: the receiver
   * is not running.
   */
  readonly why: 'loss' | 'partition' | 'overflow' | 'down';
};

/** A fault was injected. */
export type FaultRecord = {
  readonly kind: 'fault';
  readonly t: number;
  /**
   * `partition`, `heal`, `pause`, `resume`, `crash`, `restart` and `recovery` change the state of a node or a link in
   * a viewer. Any other name is that of a fault, with `-end` when it is over.
   */
  readonly fault: string;
  /** The affected nodes; absent for faults of the network. */
  readonly nodes?: readonly string[];
  /** For a partition: all links that are cut from now on, as source and destination. */
  readonly cut?: readonly (readonly [string, string])[];
  /** A description for people. */
  readonly text: string;
};

/** A remark, such as a choice of the model checker, or that the preceding reply of a service is stale. */
export type NoteRecord = { readonly kind: 'note'; readonly t: number; readonly text: string };

/** The nodes of the cluster, when the header could not contain them. */
export type ClusterRecord = {
  readonly kind: 'cluster';
  readonly t: number;
  readonly nodes: readonly string[];
};

/** The definition of a chart that is not one of ours. It comes before the first step of an actor with this chart. */
export type ChartRecord = {
  readonly kind: 'chart';
  readonly t: number;
  /** The id that the actors' records use. */
  readonly chart: string;
  /** The machine's config as JSON. Functions are replaced by their names. */
  readonly definition: string;
};

/** The result of checking the run. */
export type VerdictRecord = {
  readonly kind: 'verdict';
  readonly t: number;
  readonly verdict: 'ok' | 'illegal' | 'unknown';
  readonly text: string;
  /**
   * The number of acknowledged writes that were lost; absent when there were none. A run can be `ok` although writes
   * were lost.
   */
  readonly lostWrites?: number;
  /** Only for a failed run. */
  readonly diagnosis?: Diagnosis;
};

/** A failure in a few sentences. The terminal, the report and the live view all show it. */
export type Diagnosis = {
  /** The property that is broken, and then how it is broken. */
  readonly summary: readonly string[];
  /** The nodes involved. */
  readonly nodes: readonly string[];
  /** The index of the log entry in dispute, if there is one. */
  readonly index: number | null;
  /** The time at which the property was broken. */
  readonly t: number;
  /** The steps that led there, oldest first. */
  readonly steps: readonly { readonly t: number; readonly text: string }[];
  /** The operations of clients that contradict each other, one line each. */
  readonly operations?: readonly string[];
  /** The state of each node after the last step, and what clients still wait for, one line each. */
  readonly states?: readonly string[];
};

/** Records are missing here, because the reader of the trace was too slow. */
export type DroppedRecord = {
  readonly kind: 'dropped';
  readonly t: number;
  readonly count: number;
  /** The node whose records are missing; absent when they are of several nodes. */
  readonly node?: string;
};

export type TraceRecord =
  | StepRecord
  | SendRecord
  | ReceiveRecord
  | LostRecord
  | FaultRecord
  | NoteRecord
  | ClusterRecord
  | ChartRecord
  | VerdictRecord
  | DroppedRecord;

/**
 * Takes the records of a trace.
 * @returns false when the record was dropped
 */
export type TraceSink = (record: TraceRecord) => boolean;

/** Maelstrom's services. They send and receive messages, and are neither nodes nor clients. */
export const SERVICE_NAMES: readonly string[] = ['lin-kv', 'seq-kv', 'lww-kv', 'lin-tso'];

/** A check has no clock, so `t` is the number of the step times this. */
export const CHECK_STEP_MS = 100;

/** Whether an actor belongs to a user's protocol: the root `node`, or a child such as `node/key x`. */
export function isProtocolActor(actor: string): boolean {
  return actor === 'node' || actor.startsWith('node/');
}

/** The name of a node before it gets `init`. */
export const NAMELESS = '?';

/** The address to which `actorum node --report-steps` sends the cause of each step, for `actorum test`. */
export const MONITOR = 'actorum:monitor';
