import type { Diagnosis } from '../../core/trace/format.ts';
import type { FaultBand } from '../faults/fault.ts';
import type { HistoryEvent, Period } from '../histories/history.ts';
import type { Circumstances } from '../histories/index.ts';
import type { MessageLog } from '../util/message-log.ts';
import type { Tallied } from '../util/tally.ts';
import type { HistoryVerdict } from '../workloads/workload.ts';

/** A run of real processes, of the simulator or from a file, and its result. Times are milliseconds since the run began. */
export type RunSource = {
  readonly ran: 'test' | 'sim' | 'verify';
  readonly workload: string;
  /** Whether the processes of `test` ran a user's charts. */
  readonly isUserProtocol?: boolean;
  /** The mode of lww-kv; null for other workloads. */
  readonly mode: string | null;
  /** The command that repeats the run. With real processes, the result may differ. */
  readonly command: string;
  readonly seed: number;
  readonly nodes: readonly string[];
  /** Settings of the run for its title, such as latency, clients and keys: each a name and a text. */
  readonly facts: readonly (readonly [name: string, text: string])[];
  /** The time of load and faults; null when the run ended before. */
  readonly load: Period | null;
  readonly history: readonly HistoryEvent[];
  readonly faults: readonly FaultBand[];
  /** The links that were cut, with their periods. */
  readonly cuts: NonNullable<Circumstances['cuts']>;
  /** Messages between nodes by type, lost ones included. */
  readonly messages: Tallied;
  readonly lostMessages: number;
  /** The single messages, also those of clients; absent if they were not recorded. */
  readonly messageLog?: MessageLog | undefined;
  /** Empty for workloads without a leader. */
  readonly leaderships: readonly Leadership[];
  /** The time from the end of the last fault until every node had replied; null when it is not known. */
  readonly recoveryMs: number | null;
  /** How long the clients waited before the final reads; absent if they did not. */
  readonly settleMs?: number;
  /** The requested faults that did not begin and end under load, such as `no kill ended under load`. */
  readonly notExercised?: readonly string[];
  readonly verdict: HistoryVerdict;
  /** Only for a failed simulation. */
  readonly diagnosis?: Diagnosis;
};

/** A node became the leader of a term. */
export type Leadership = { readonly timeMs: number; readonly node: string; readonly term: number };
