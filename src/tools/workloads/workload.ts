import type { ClientCall } from '../../core/maelstrom/protocol/definition.ts';
import type { Style } from '../../core/util/format.ts';
import type { Prng } from '../../core/util/prng.ts';
import type {
  Circumstances,
  ConsistencyModel,
  Contradiction,
  HistoryEvent,
  Json,
  RecordedOperation,
} from '../histories/index.ts';
import type { ReplyBody, ReplyShapes } from './replies.ts';
import type { Topology } from './topologies.ts';

/**
 * A workload: what clients request, what the replies mean, and how the history is checked. Each has its own file, and
 * `index.ts` lists them. `machines/workloads.ts` names those that our own nodes serve.
 */
export type Workload = {
  readonly name: string;
  /** The mode, for stores with several. Nodes get it as `--mode`. */
  readonly mode?: string;
  /** One line for the help. */
  readonly help: string;
  /** The allowed forms of replies, by the type of the request. */
  readonly replies: ReplyShapes;
  /** How many nodes must run and be connected so that clients are served: a majority, or one. */
  readonly needs: 'majority' | 'one';
  /** At the end, a test waits until all nodes give the same replies to the final calls. */
  readonly nodesMustAgree?: boolean;
  /** The nodes are eventually consistent: they get time without faults and requests before the final calls. */
  readonly settles?: boolean;
  /** How long a client of real processes or of a user's protocol waits for a reply (default: 1 s, or ten times the latency). */
  readonly timeoutMs?: number;
  /** Maelstrom's rule for real processes: a run is invalid if no operation of some kind succeeds. */
  readonly eachKindMustSucceed?: boolean;
  /** Maelstrom has this workload. A user's node may then refuse all requests, as long as another node serves them. */
  readonly isMaelstroms?: boolean;
  /** The settings that have an effect on this workload. */
  readonly settings?: readonly (keyof Settings)[];
  /** How `actorum verify` recognizes and reads its histories. */
  readonly recorded?: RecordedHistories;
  /** A request that a node gets after each `init`, before those of clients. */
  setup?(nodes: readonly string[], settings?: Settings): Request;
  /** If present, it has the first call of each client, in place of a steady load. Clients go on while they continue. */
  readonly script?: readonly Call[];
  /** The clients of one run. */
  clients(options: ClientsOptions): Clients;
  /** Checks a whole history. */
  check(history: readonly HistoryEvent[], context: CheckContext): HistoryVerdict;
  /** The same for a history that is read once, if the checker need not keep it. */
  checkStream?(history: Iterable<HistoryEvent>, settings: Settings | undefined): HistoryVerdict;
  /**
   * Whether one of these calls blocks after some linearization of the history, as it does for a lock that is held. Only a
   * user's model has operations that block.
   * @param mayTakeEffect whether an operation of unknown outcome may be a part of that linearization
   * @returns a doubt if that depends on which operations of unknown outcome have taken effect
   */
  mustWait?(
    calls: readonly OpenCall[],
    history: readonly HistoryEvent[],
    mayTakeEffect: (operation: RecordedOperation) => boolean,
  ): boolean | Doubt;
  /** Those of these calls that block in no state through which the model has passed, nor after another one of them. */
  listNonBlocking?(calls: readonly OpenCall[], history: readonly HistoryEvent[]): OpenCall[];
  /** Any definite error except 11 counts as service, because no model says when an operation must succeed. */
  readonly refusalsServe?: boolean;
  /** The protocol relies on each client staying with its node, also if that node refuses it or is away. */
  readonly hasStickyClients?: boolean;
  /** For a protocol with several roles: the nodes whose charts have a transition for this type of request. */
  readonly listHandlers?: (type: string) => readonly string[];
  /** A request that the problem has, but that the load does not need. */
  readonly optionalRequest?: OptionalRequest;
  /** What differs for users' charts and programs, if Actorum's own store offers more than the problem asks for. */
  readonly basic?: Partial<Pick<Workload, 'replies' | 'clients' | 'check' | 'optionalRequest'>>;
};

/** The test of a request that a node need not support. */
export type OptionalRequest = {
  /** The type of that request, followed by the other types that the test sends. */
  readonly types: readonly [string, ...string[]];
  /** Yields the requests in sequence, and gets the reply to each. */
  play(): Generator<Exchange, void, ReplyBody>;
};

/** A request that must succeed. */
export type Exchange = {
  /** The number of its sender among the clients of the test. Default: 1. */
  readonly client?: number;
  readonly request: Request;
  /** A condition on the reply. The text completes "the node replied …, but". */
  readonly expected?: { readonly text: string; holds(reply: ReplyBody): boolean };
  /** Whether the request may be repeated until the condition holds. */
  readonly isRepeatable?: boolean;
};

/** Why a history does not tell whether an operation must wait. */
export type Doubt = 'unknown outcome' | 'search limit';

/** A workload that a protocol can name. The model checker applies it to the protocol's own requests. */
export type ProtocolWorkload = Workload & {
  /** What the checker requires, as the name of a property. */
  readonly rule: string;
  /**
   * The operations for a request that a user has written; none if the checker does not know its type.
   * @param history all calls so far, including this one
   * @throws UsageError if the checker could not tell this request from another one
   */
  toOperations(call: ClientCall, history: readonly ClientCall[]): readonly RequestedOperation[];
  /** A form of a request that a correct cluster can always serve again. Default: the request itself. */
  toRepeatable?(request: Request): Request;
  /** What differs if the protocol has a client chart, which does a part of the clients' work itself. */
  readonly withClientCharts?: Pick<ProtocolWorkload, 'clients' | 'toOperations' | 'toRepeatable'>;
};

export type RecordedHistories = {
  /** All of its operations, if its checker would otherwise give a verdict on the history of another workload. */
  readonly operations?: readonly string[];
  /** An operation, or a step of a transaction, from which the workload is detected. */
  readonly detectedBy?: string;
  /** The models of elle-cli that correspond to it. */
  readonly elleModels?: readonly string[];
  /** Its keys are registers, so `--initial-value` applies. */
  readonly hasRegisters?: true;
};

/** The workload for users' charts and programs. */
export function toBasic<W extends Workload>(workload: W): W {
  return { ...workload, ...workload.basic };
}

/** Whether the checker needs the final reads of all nodes. */
export function hasFinalReads({ settles, nodesMustAgree }: Workload): boolean {
  return Boolean(settles || nodesMustAgree);
}

/** Maelstrom's options for single workloads. An absent one has Maelstrom's default. */
export type Settings = {
  readonly topology?: Topology | undefined;
  readonly maxTxnLength?: number | undefined;
  readonly maxWritesPerKey?: number | undefined;
  readonly consistencyModels?: readonly ConsistencyModel[] | undefined;
};

/** A requested operation, with the fields of the invocation in the history. */
export type RequestedOperation = Pick<
  HistoryEvent,
  'f' | 'key' | 'value' | 'createIfNotExists' | 'session' | 'token' | 'saw' | 'ts'
>;

/** The outcome of an operation, with the fields of the completion in the history. */
export type CallOutcome = Pick<
  HistoryEvent,
  'error' | 'value' | 'shownIndex' | 'servedBy' | 'waitedMs' | 'ts'
> & { readonly type: 'ok' | 'fail' | 'info' };

/** A message body without `msg_id`. */
export type Request = { readonly type: string; readonly [field: string]: unknown };
/** The body of a reply, or why there is no valid one. */
export type Reply = ReplyBody | 'no reply' | 'malformed reply';

/** One operation: the node that gets it, its record for the history, and the request. */
export type Call = {
  readonly node: string;
  readonly operation: RequestedOperation;
  readonly request: Request;
  /** Replaces the usual timeout of a client without a chart. */
  readonly timeoutMs?: number | undefined;
  /** Tells apart the kinds of operation that share a type, such as `that writes`. Each kind must be served. */
  readonly variant?: string | undefined;
};

/** A call that any node may get. */
export type UnaddressedCall = Omit<Call, 'node'>;

/** An operation that has not ended. The client has this name on the network. */
export type OpenCall = {
  readonly client: string;
  readonly node: string;
  readonly request: Request;
  /** When it began, if its client has given it up, and may have made later calls. */
  readonly beganMs?: number;
};

/**
 * Creates a call of a scenario. A repeated attempt writes new values. Null if the step no longer applies. With
 * `changesNode`, the client first asks another node than the one that has served it last. With `server`, that node must
 * serve the call, unless it is away.
 */
export type ScenarioStep = () =>
  | (UnaddressedCall & { readonly changesNode?: boolean; readonly server?: string })
  | null;

/** The clients of one run, numbered from 0. Each performs one operation at a time. */
export type Clients = {
  /** The next operation of this client. */
  next(client: number): Call;
  /** Whether the next operation of this client completes its last one, and so does not count towards the rate. */
  continues?(client: number): boolean;
  /** The outcome of a call, according to its reply. The client remembers what it needs for its next calls. */
  ended(client: number, call: Call, reply: Reply): CallOutcome;
  /** A plain read or write of an additional client, always of the same key. Absent if there is no such operation. */
  single?(kind: 'read' | 'write', node: string): Call;
  /**
   * Calls for a new client after the faults, which provoke each outcome of each operation and observe its effect. Take
   * each step after the one before it has ended. A workload with final reads has only what the load has missed, because
   * a late update could hide a missing repair.
   */
  scenario?(client: number): Iterable<ScenarioStep>;
  /**
   * The calls that this node must serve at the end, when all faults have ended and every node runs. A call may depend
   * on the reply to the one before it, so take each only after that one was served.
   */
  finalCalls(node: string): Iterable<Call>;
};

export type ClientsOptions = {
  readonly prng: Prng;
  /** The number of clients. */
  readonly count: number;
  /** The current members of the cluster. */
  readonly nodes: () => readonly string[];
  /** Weights for the random load of the key-value workloads and kafka, in place of their own. */
  readonly mix?: Mix | undefined;
  /** How many keys are in use at a time (default: the workload's own number). */
  readonly keys?: number | undefined;
  /** A user's workload takes its operations in turn instead of at random, so that a few calls cover all of them. */
  readonly takesTurns?: boolean;
  /** The clients of a user's workload draw a node for each operation. By default, each stays with one. */
  readonly moves?: boolean | undefined;
  readonly settings?: Settings | undefined;
};

export type Mix = { readonly [kind: string]: number };

export type CheckContext = {
  /** Whether the time limit of the checkers has passed. What is undecided then is unknown. */
  readonly isCancelled: () => boolean;
  /** Wrong clocks and cut links, which can explain lost writes. */
  readonly circumstances: Circumstances;
  readonly settings?: Settings | undefined;
  /** The number of messages between nodes, and between nodes and services, in the whole run. */
  readonly messages?: number;
  /** The nodes are Actorum's own, so mistakes that Maelstrom accepts are anomalies, too. */
  readonly isStrict?: boolean;
  /** The final calls are still to come, so a rule about what never happens does not apply yet. */
  readonly isUnfinished?: boolean;
  /** Tolerated nodes are away, so the others must also agree on the updates whose outcome is unknown. */
  readonly mustAgree?: boolean;
  /** For `lin-kv`: the value of each register before its first operation. */
  readonly initialValue?: Json | undefined;
  /** For `lin-kv`: no operation came after the load, as in a history of Maelstrom. */
  readonly lacksFinalReads?: boolean;
};

export type Validity = true | false | 'unknown';

/** The verdict on a history. */
export type HistoryVerdict = {
  readonly valid: Validity;
  /** One line each; the last one is decisive. */
  readonly headlines: readonly Headline[];
  /** What the whole run has only sampled, or not checked at all. */
  readonly unchecked?: readonly string[];
  /** What is wrong: the first few problems of each type. */
  readonly anomalies: readonly Anomaly[];
  /** The same problems for pictures: the operations that contradict each other. */
  readonly contradictions: readonly Contradiction[];
  /** Additional remarks, also if nothing is wrong. */
  readonly notes?: readonly string[];
  /** Additional figures of this workload, each with a name and a text. */
  readonly figures: readonly Figure[];
  /** Replaces the usual figure, which counts only the time of the load and the served operations. */
  readonly messagesPerOperation?: number | undefined;
  /** All results of the checkers, for `results.json`. */
  readonly details: { readonly [name: string]: unknown };
};

/** A line such as `LINEARIZABLE: 1,200 operations; …`. */
export type Headline = {
  readonly kind: 'good' | 'fair' | 'bad';
  readonly mark: string;
  /** Without a full stop. */
  readonly text: string;
  /** Why a finding that sounds like a violation is none. The last line of a valid run adds it to the text. */
  readonly allowance?: string;
  /** The verdict is unknown because the checker has given up, and not because it had nothing to check. */
  readonly isUndecided?: boolean;
};

export type Anomaly = {
  /** Such as `not-linearizable`, `lost-write` or `crash`. */
  readonly type: string;
  /** A description, which may have several lines. */
  readonly text: string;
  readonly node?: string;
  readonly key?: unknown;
  /** Milliseconds since the run began. */
  readonly timeMs?: number;
};

/** If the name begins with spaces, the figure is a part of the one above it. */
export type Figure = readonly [name: string, text: string];

/** The worst of several verdicts. */
export function worstOf(all: readonly Validity[]): Validity {
  return all.includes(false) ? false : all.includes('unknown') ? 'unknown' : true;
}

/** Draws a kind of operation by the weights of a mix. */
export function draw(mix: Mix, prng: Prng): string {
  const kinds = Object.entries(mix);
  let index = prng.fraction() * kinds.reduce((sum, [, weight]) => sum + weight, 0);
  for (const [kind, weight] of kinds) {
    index -= weight;
    if (index < 0) return kind;
  }
  throw new RangeError('every weight of the mix is 0');
}

/** The validity for each verdict of a checker. */
export const VALIDITY = { ok: true, illegal: false, unknown: 'unknown' } as const;

const COLOURS = { good: 'green', fair: 'yellow', bad: 'red' } as const;

/** `LINEARIZABLE: 1,200 operations; …`, without a full stop. */
export function headlineText({ kind, mark, text }: Headline, style?: Style): string {
  return `${style?.(mark, COLOURS[kind]) ?? mark}: ${text}`;
}
