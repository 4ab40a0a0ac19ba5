import type { RaftContext } from '../../../machines/raft/context.ts';
import type { MembershipChange } from '../../core/replica/membership-changes.ts';
import type { Prng } from '../../core/util/prng.ts';
import type { Assumption, NodeFailures } from './assumptions.ts';
import type { Send } from './sends.ts';

/**
 * Something that can go wrong in a cluster. Each fault is one object in one file, and `index.ts` lists them. These
 * files import no Node modules, because the simulator also runs in browsers.
 */
export type Fault<P extends ParameterValue = ParameterValue> = {
  readonly name: string;
  /** One line for the help: what happens. */
  readonly help: string;
  /** The assumptions of a user's protocol that it breaks. No seed draws it for a protocol that makes one of them. */
  breaks(parameter: P): readonly Assumption[];
  /** Its colour in all pictures. Dark pages mix it with white. */
  readonly colour: string;
  /** What it does to its nodes while it lasts; absent if they go on running. */
  readonly stops?: 'down' | 'paused';
  /** The parameter after the name, as in `loss:0.05` or `kill:leader`; null if there is none. */
  readonly parameter: KeywordParameter | NumericParameter | null;
  /** Whether the parameter can also name nodes or roles, as in `kill:n2`. `inject` then gets null, and `targets`. */
  readonly takesTargets?: true;
  /** How many times a second it is injected by default. Null if it lasts for the whole run, or has a trigger. */
  readonly perSecond: number | null;
  /** For a fault that follows messages. Each injection ends the previous one. */
  readonly trigger?: {
    /** The probability that it follows this message. */
    chance(send: Send, parameter: P): number;
    /** One of these is drawn as the limit of its delay. With 0, it begins before the message arrives. */
    maxDelaysMs(parameter: P): readonly number[];
    /** The least time between two messages that trigger it. */
    readonly pauseMs: number;
  };
  /** How a seed selects it. */
  readonly drawn: {
    /** The share of seeds that have this fault. */
    readonly share: number;
    /** One of these is appended to the name, as on the command line: `:leader@0.2`. */
    readonly as: readonly string[];
    /** The name of another fault that these seeds always have, too. */
    readonly with?: string;
  };
  /** The conflict store has no leader, log or members, so some faults do not apply to it. */
  readonly needsLog?: true;
  readonly needsConflictStore?: true;
  /** It changes the user's machines, so it needs `--actors`. */
  readonly needsActors?: true;
  /** It needs spare nodes, which can become members. */
  readonly needsSpares?: true;
  /** It has little effect while clients write small values. */
  readonly needsLargeValues?: true;
  /** It has little effect while one message carries all that a follower lacks. */
  readonly needsSmallMessages?: true;
  /** It has little effect while the leader's log has all that a follower lacks. */
  readonly needsSnapshots?: true;
  /** Its phases need several elections in a row, so a seed that draws it runs long, and has few other faults. */
  readonly needsElections?: true;
  /** The trace already shows its effects: stopped nodes, or cut links. */
  readonly isTraced?: true;
  /**
   * Whether a disk may return a record that differs from what was written. Then nodes need checksums, which cost time.
   */
  corruptsRecords?(parameter: P): boolean;
  /** Nodes must keep their state on disk. */
  readonly needsDisk?: true;
  /** Only the simulator can do it. */
  readonly needsSimulator?: true;
  /** Real processes must inject it into themselves, so they must be Actorum's own nodes. */
  readonly needsOwnNodes?: true;
  /** It sets wall clocks, so real processes must start with a clock that can be set. */
  readonly shiftsClocks?: true;
  /**
   * Injects the fault into a cluster, simulated or of real processes.
   * @param isFirst the first injection of this fault on real processes. A short run has no other, so it should not be mild
   * @returns null if it cannot be injected now
   */
  inject(cluster: FaultyCluster, parameter: P, isFirst?: boolean): InjectedFault | null;
};

export type ParameterValue = string | number | null;

/** The words that a parameter can be, each with its explanation. */
export type KeywordParameter = { readonly words: { readonly [word: string]: string } };

/** The numbers that a parameter can be, and its default. */
export type NumericParameter = {
  readonly unit: string;
  readonly min: number;
  readonly max: number;
  readonly usual: number;
};

/** A fault that has begun. */
export type InjectedFault = {
  /** The affected nodes. */
  readonly nodes: readonly string[];
  /** Details for the reader of a report. */
  readonly text?: string;
  /** How long it lasts at least and at most, in milliseconds. Faults that last for the whole run ignore it. */
  readonly lastsMs?: readonly [least: number, most: number];
  /**
   * Ends this phase early. The simulator asks after each step of a node, so the next phase begins before the messages of
   * that step arrive. While a phase waits for this, the same fault is not injected again.
   */
  until?(): boolean;
  /** Ends it. Without this function the fault is over at once. */
  end?(): void;
  /** Begins a further phase when this one has lasted its time. It is then called instead of `end`. Null for none. */
  next?(): InjectedFault | null;
};

/** A fault, and when it began and ended, in milliseconds since the run began. */
export type FaultBand = {
  readonly fault: string;
  /** The affected nodes; empty if the fault affects no nodes in particular. */
  readonly nodes: readonly string[];
  /** Details for the reader of a report. */
  readonly text: string;
  readonly fromMs: number;
  /** Equal to `fromMs` for a fault that was over at once; null when it never ended. */
  readonly toMs: number | null;
};

/** What a crash leaves of a batch that was being written to the disk: nothing, a first part, or all of it. */
export type WriteOutcome = 'lost' | 'torn' | 'kept';

/** The interface of a node, simulated or a real process, for faults. */
export type FaultyNode = {
  readonly name: string;
  /** The node is neither down nor paused, and its disk has not failed. */
  readonly isRunning: boolean;
  readonly isDown: boolean;
  readonly leads: boolean;
  /** Its Raft chart; null while it is down. Only simulated nodes show it. */
  readonly raft?: { readonly context: RaftContext } | null;
  /** It has discarded its state for a snapshot, and has no log again yet. Only simulated nodes show it. */
  readonly lacksDiscardedState?: boolean;
  /** The error of its wall clock, in milliseconds. */
  clockOffsetMs: number;
  /** The extra duration of each sync, in milliseconds: the least and the most. */
  slowMs: readonly [least: number, most: number];
  readonly drive: {
    /** The disk is full: all writes fail. */
    isFull: boolean;
    /** After this many commits, no commit completes until the node is down. */
    sticksAfter: number;
    /** Makes the next commit fail; null cancels this. */
    failNext(kind: 'io' | 'sync' | null): void;
    /** Changes one bit of a record. @returns the record's key; null if there is none */
    flipBit(): string | null;
    /** All records that are durable. */
    copy(): DiskCopy;
  };
  /** Its disk has only the reserve left. Writes still succeed. Only simulated nodes notice it. */
  isShortOfSpace?: boolean;
  /** Lets no sync complete, even across restarts. Only in the simulator. @returns a function that ends this */
  freezeDisk?(): () => void;
  /** Replaces the disk of the node by one with these records. */
  replaceDisk(records: DiskCopy): void;
  transferLeadership(to: string): void;
  /** The build of the user's machines with which it starts next. Only simulated nodes have builds. */
  build?: number;
  /** Prepares a planned stop. */
  handOver?(): void;
  /** The process that runs the user's machines. Only simulated nodes with actors have one. */
  readonly executor?: FaultyExecutor | null;
};

export type FaultyExecutor = {
  /** Makes the process stop all work. @returns a function that resumes it, unless the node has replaced it */
  hang(): () => void;
  kill(): void;
};

export type DiskCopy = readonly (readonly [key: string, value: unknown])[];

/** Faults of links between nodes. Shares are from 0 to 1. */
export type LinkFault = {
  readonly loss?: number;
  readonly duplicate?: number;
  /** The share of messages that are delayed by up to half a second, so that later ones overtake them. */
  readonly reorder?: number;
  /** The share of messages that arrive 1 to 10 seconds late. */
  readonly late?: number;
  /** The share of messages that arrive 1 to 3 minutes late. */
  readonly veryLate?: number;
  /** Megabytes a second that a link carries in each direction; unlimited if absent. */
  readonly bandwidthMb?: number;
  /** The share of messages between clients and nodes that are lost. */
  readonly clientLoss?: number;
  /** The extra delay of each message, in milliseconds. */
  readonly delayMs?: number;
};

export type OldMessage = {
  readonly src: string;
  readonly type: string;
  /** Delivers a copy after this time. */
  resend(delayMs: number): void;
};

/** A link in one direction. */
export type DirectedLink = readonly [src: string, dest: string];

/** Lists of names, as the request `change_members` has them. */
export type MemberChange = Required<MembershipChange>;

/** The interface of a cluster for faults. */
export type FaultyCluster = {
  readonly prng: Prng;
  /** The nodes that run or have run. */
  readonly nodes: readonly FaultyNode[];
  /** The nodes of each name in the fault's parameter, such as `n1+server`. `draw` chooses among these. */
  readonly targets?: readonly (readonly string[])[] | undefined;
  /** Draws a node; null if this fault already affects that node. @param leader draw the leader, if there is one */
  draw(leader?: boolean): FaultyNode | null;
  /** Draws one of the nodes that have sent the latest messages to other nodes. */
  drawSender?(): FaultyNode | null;
  /** The node whose message has triggered the fault. */
  readonly sender?: FaultyNode | undefined;
  /** Earlier messages to a node over links that work now, lost ones too: a list for each sender and type, oldest first. */
  listOldMessages?(dest: string): readonly (readonly OldMessage[])[];
  /** Whether one of these faults has begun, and not ended. */
  isActive?(faults: readonly Fault[]): boolean;
  /** What a crash does to each node. Only for a user's protocol; all other nodes restart. */
  readonly failures?: NodeFailures | undefined;
  /** The clients that run a protocol's chart. Their links can be cut like those between nodes. */
  listPeerClients?(): readonly string[];
  /** Blocks all messages on these links. @returns a function that undoes it */
  cut(links: readonly DirectedLink[]): () => void;
  /** @param links all links if absent. @returns a function that undoes it */
  disturb(fault: LinkFault, links?: readonly DirectedLink[]): () => void;
  /** Pauses a node. @returns a function that resumes it */
  pause(node: FaultyNode): () => void;
  /** Crashes a node. @returns how many records of an unfinished batch are on its disk; null if there was no batch */
  crash(node: FaultyNode, outcome: WriteOutcome): number | null;
  /**
   * Crashes a node that never starts again. Only in the simulator.
   * @returns false, and does nothing, if the nodes with intact disks that remain might be no majority
   */
  crashForGood?(node: FaultyNode): boolean;
  /** Starts a node from its disk, unless it runs. */
  start(node: FaultyNode): void;
  /** Lets a new client read or write the first key at this node, if the workload has keys. Only in the simulator. */
  request?(kind: 'read' | 'write', node: FaultyNode): void;
  /** Lets this many new clients each make one call of the workload. Only in the simulator. */
  burst?(count: number): void;
  /** Restarts a node that stopped because its disk failed. */
  revive(node: FaultyNode): void;
  /**
   * Asks for permission to destroy the data of a node. A majority never loses its data, in any membership that may take
   * effect.
   */
  mayLose(node: FaultyNode): boolean;
  /** Whether an operator of the conflict store may replace a disk: all nodes run and are ready. Only in the simulator. */
  mayMaintain?(): boolean;
  /**
   * Whether every node has stored an entry of the log. Before that, a node that has lost its disk can start another
   * cluster together with the nodes that have stored nothing yet (docs/raft.md#recovering-nodes).
   */
  isBootstrapped(): boolean;
  /**
   * Whether the other nodes have everything that an old copy of this node's disk would lack: each majority with the
   * node includes another node that has all of its entries. Otherwise acknowledged writes may be lost, and no node can
   * detect it (docs/raft.md#recovering-nodes).
   */
  canMakeUpFor(node: FaultyNode): boolean;
  /** The members according to the leader, and the nodes that could join; null without a leader or during a change. */
  members(): {
    readonly leader: string;
    readonly voters: readonly string[];
    readonly learners: readonly string[];
    readonly outside: readonly string[];
  } | null;
  /** Asks some node for a change of members. @returns the node; null if too few intact nodes would remain */
  changeMembers(change: MemberChange): string | null;
};
