import { min } from 'd3-array';
import type { AnyEventObject } from 'xstate';
import type { JsonEvent } from '../../../../machines/operations.ts';
import { listClients, type ProtocolDefinition } from '../../../core/maelstrom/protocol/definition.ts';
import { withoutConsole } from '../../../core/platform/virtual-globals.ts';
import { Prng } from '../../../core/util/prng.ts';
import { fingerprint } from '../../search/digest.ts';
import { withoutIds } from '../../workloads/requests.ts';
import { livenessHorizon, type ProtocolProperty } from '../../workloads/user-protocol.ts';
import type { OpenCall } from '../../workloads/workload.ts';
import { type History, isConsumed, listCalls } from './clients.ts';
import { listRemaining } from './clock.ts';
import { GoalVerdicts } from './goal-verdicts.ts';
import { type Beginning, type Local, ProtocolModel, UNLIMITED } from './model.ts';
import {
  type Choose,
  type ClientInvocation,
  createCluster,
  type Input,
  type InternedMessage,
  type InternedOperation,
  isDefaultClient,
  nameOfProcess,
  READINGS,
} from './processes.ts';
import { CutOff, Nondeterminism, type ProcessState, type Reaction, Reactions, START } from './reactions.ts';

/**
 * Judges a liveness property by a run without faults from a state that the search has reached (Killian et al., "Life,
 * Death, and the Critical Transition: Finding Liveness Bugs in Systems Code", 2007). Earlier messages are lost if they
 * may be. All others arrive at once and in the order of sending, and timers fire when they are due. A client chart
 * begins its next operation as soon as it is idle.
 */

/** How a run misses its goal. */
export type Miss = {
  readonly steps: readonly Reaction[];
  /** The index from which the steps repeat for ever, or their number if the run ends; null if it does neither. */
  readonly loopStart: number | null;
  readonly elapsedMs: number;
  /** The nodes that are kept away from the start of the run, besides those that are down. */
  readonly away: readonly string[];
  /** The messages that have not arrived at its end. */
  readonly inFlight: readonly InternedMessage[];
  /** The client whose latest request has got no reply, if that is the failure. */
  readonly waitingClient?: string | undefined;
  /** Advice that applies only if a node has ignored a message of that client. */
  readonly ifIgnored?: string | undefined;
};

/** `reply` is undefined while the client waits, and null once it has given up. */
type DefaultCall = { readonly id: number; readonly open: OpenCall; reply: AnyEventObject | null | undefined };

/** A randomized protocol needs many attempts, however long its timers are. */
const MIN_STEPS_PER_PROCESS = 500;
/** The maximum duration of a run. Without it, exponential backoff would postpone the deadline for ever. */
const MAX_ELAPSED_MS = 365 * 86_400_000;
/** The number of deliveries after which time advances, even if the nodes keep replying to each other. */
const MAX_DELIVERIES = 200;
const BUSY_ROUND_MS = 200;
/** Messages circulate if they outlast so many times those deliveries. */
const CIRCULATING_ROUNDS = 5;
/** A late timer is late by less than this share of the wait for it. */
const MAX_LATENESS = 1 / 3;
const MAX_IN_FLIGHT = 10_000;
/** The number of distinct random values. It is small, so that runs can reuse cached steps. */
const RANDOM_VALUES = 32;
/**
 * The number of times per call that a service returns its stalest value. Later choices are random, so that a chart that
 * retries can finish.
 */
const STALE_READS_PER_CALL = 8;

export class FaultFreeRun {
  /** The nodes that are down or kept away. */
  readonly down: readonly string[];
  history: History;
  /** Whether `simulate` has ended in a situation that another run has passed. */
  hasJoinedPassed = false;
  /** Whether the run has left the protocol's assumption. Nothing that follows counts against it. */
  hasLeft = false;
  /** Whether a timer waits for the same timer of other nodes, if that is due a little later. They then act together. */
  hasLateTimers = false;
  /** Whether that has made a difference, or would have. */
  hasMetCloseTimers = false;
  readonly #model: ProtocolModel;
  readonly #goal: ProtocolProperty;
  readonly #states: ProcessState[];
  readonly #verdicts: GoalVerdicts;
  /** Whether calls are still added to the history, which is part of the key of a situation. */
  #keepsHistory: boolean;
  /** For each process, when its timers are due. */
  readonly #timers: Map<string, number>[];
  readonly #messages: (InternedMessage | InternedOperation)[] = [];
  readonly #steps: Reaction[] = [];
  /** Created on first use, because most runs make no random choice. */
  #prng: Prng | null = null;
  #nowMs = 0;
  #longestDelayMs = 0;
  /** Since when the goal holds; null while it does not. */
  #holdsSince: { readonly step: number; readonly ms: number } | null = null;
  /** The number of steps after which the goal has held last; -1 if it never has. */
  lastHeld = -1;
  /** The same for the latest choice, and for the latest reading of a clock. */
  #lastChoice = -1;
  #lastClockReading = -1;
  #isSettling = false;
  /** The number of remaining choices in which a service takes the first option, which is the stalest read. */
  #staleReadsLeft = 0;
  readonly #away: readonly string[];
  /** The latest call of each default client. */
  readonly #calls = new Map<string, DefaultCall>();
  /** The default clients that have got a reply after they had given up. */
  readonly #late = new Set<string>();
  /** For the process of each client chart, the nodes that its latest operation has asked since a message last arrived. */
  readonly #awaited = new Map<number, readonly string[]>();
  #addedClients = 0;
  /** The number of steps after which the goal was first false; null if it never was. */
  firstUnmet: number | null = null;

  /**
   * @param history null if the verdict does not depend on it
   * @param outage nodes that take no further step, and whose messages in flight never arrive
   */
  constructor(
    model: ProtocolModel,
    goal: ProtocolProperty,
    locals: readonly Local[],
    history: History | null,
    outage: readonly string[] = [],
  ) {
    this.history = history ?? model.histories.empty;
    this.#keepsHistory = history !== null;
    this.#model = model;
    this.#goal = goal;
    this.#states = locals.map(({ state }) => state);
    const { nodes } = model.reactions.cluster;
    this.#away = outage.filter((name) => !locals[nodes.indexOf(name)]!.isDown);
    this.down = Object.freeze(nodes.filter((name, i) => locals[i]?.isDown || outage.includes(name)));
    this.#verdicts = GoalVerdicts.of(model, goal);
    const { clock } = locals[nodes.length]!;
    this.#timers = locals.map(({ zone }, process) =>
      model.reactions.cluster.protocol.network.synchronous
        ? new Map(listRemaining(clock, process))
        : new Map(zone.map(({ name, remainingMs }) => [name, remainingMs])),
    );
    for (const name of this.#away) this.#timers[nodes.indexOf(name)]!.clear();
    for (const { queue } of locals)
      for (const message of queue)
        if (!model.mayLose(message) && !this.#away.includes(message.src)) this.#messages.push(message);
    for (const state of this.#states) this.#queueOperation(state);
    if (model.reactions.cluster.protocol.client === null)
      for (const { client, node, request, reply } of this.history.calls)
        this.#noteCall({ client, node, request }).reply = reply ?? undefined;
    this.#evaluate();
  }

  /** A run from the start of the cluster; null if a chart fails there. */
  static fromStart(reactions: Reactions, goal: ProtocolProperty): FaultFreeRun | null {
    const model = new ProtocolModel(reactions, {
      ...UNLIMITED,
      crashes: 0,
      timeouts: 0,
      restarts: 'at once',
    });
    const { world, starts } = model.listBeginnings().next().value as Beginning;
    if (starts.some(({ effect }) => effect?.error)) return null;
    const sent = starts.flatMap(({ reaction }) => reaction?.sent ?? []);
    const run = new FaultFreeRun(model, goal, world.locals, world.shared.history);
    return run.keep(sent.filter((message) => model.mayLose(message)));
  }

  /** Whether the goal holds now. */
  get holds(): boolean {
    return this.#holdsSince !== null;
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  /** The longest time for which the run has waited, or still waits, for a timer. */
  get longestDelayMs(): number {
    const waitsMs = this.#timers.flatMap((own) => Array.from(own.values(), (dueMs) => dueMs - this.#nowMs));
    return Math.max(...[this.#longestDelayMs, ...waitsMs, 0].filter(Number.isFinite));
  }

  get stepCount(): number {
    return this.#steps.length;
  }

  /** Why a chart has failed in this run. */
  get error(): string | null {
    return this.#steps.at(-1)?.error ?? null;
  }

  /** The steps so far, or the first ones. */
  summarize(count?: number): Miss {
    return { ...this.#createMiss(null), steps: this.#steps.slice(0, count) };
  }

  /** Starts a further client, and returns its name. */
  addClient(): string {
    const { reactions } = this.#model;
    const { protocol } = reactions.cluster;
    if (protocol.client === null) return `c${protocol.requests.length + ++this.#addedClients}`;
    const process = this.#states.length;
    this.#timers.push(new Map());
    this.#states.push(reactions.stopped(process));
    this.#step(process, START);
    return nameOfProcess(reactions.cluster, process)!;
  }

  /** Stops adding calls to the history, if no verdict reads them. */
  forgetCalls(): void {
    this.#keepsHistory = false;
  }

  /**
   * Lets a client from `addClient` make a call.
   * @returns a function that returns the reply, undefined while the client waits, or null once it has given up
   */
  begin(client: string, { node, request }: ClientInvocation): () => AnyEventObject | null | undefined {
    const { reactions } = this.#model;
    this.#staleReadsLeft = STALE_READS_PER_CALL;
    if (reactions.cluster.protocol.client === null) {
      const call = this.#noteCall({ client, node, request });
      this.#messages.push(reactions.message(client, node, { ...request, msg_id: call.id } as JsonEvent));
      return () => call.reply;
    }
    const process = this.#model.indexOf(client);
    const listReplies = () => this.#states[process]!.session?.replies ?? [];
    const known = listReplies().length;
    this.#step(process, reactions.operation(client, { node, request }));
    return () => listReplies()[known];
  }

  /** Lets the default clients stop waiting for their replies. */
  giveUp(): void {
    for (const call of this.#calls.values()) call.reply ??= null;
  }

  hasLateReply(client: string): boolean {
    return this.#late.has(client);
  }

  /** The calls that default clients have given up, and that have got no late reply either. */
  listUnanswered(): OpenCall[] {
    const givenUp = [...this.#calls.values()].filter(({ reply }) => reply === null);
    return givenUp.map(({ open }) => open).filter(({ client }) => !this.#late.has(client));
  }

  listAwaited(client: string): readonly string[] {
    return this.#awaited.get(this.#model.indexOf(client)) ?? [];
  }

  /** The operations that have not ended. */
  listOpen(): OpenCall[] {
    const { cluster } = this.#model.reactions;
    if (cluster.protocol.client === null)
      return [...this.#calls.values()].flatMap(({ open, reply }) => (reply === undefined ? open : []));
    return this.#states.flatMap(({ process, session }) =>
      session?.open ? { ...session.open, client: nameOfProcess(cluster, process)! } : [],
    );
  }

  #noteCall(open: OpenCall): DefaultCall {
    const call = { id: (this.#calls.get(open.client)?.id ?? 0) + 1, open, reply: undefined };
    this.#calls.set(open.client, call);
    return call;
  }

  /** Follows the calls of the default clients. Those of the protocol send their later requests by themselves. */
  #noteMessage({ src, dest, body }: InternedMessage): void {
    if (isDefaultClient(this.#model.reactions.cluster, src))
      this.#noteCall({ client: src, node: dest, request: withoutIds(body) });
    const call = this.#calls.get(dest);
    if (call === undefined) return;
    if (call.reply === undefined && call.id === body.in_reply_to) call.reply = withoutIds(body);
    else this.#late.add(dest);
  }

  #noteAwaited(process: number, input: Input, { after, sent }: Reaction): void {
    if (input.type === 'message' || input.type === 'operation') this.#awaited.delete(process);
    if (!after.session?.open) return;
    const { nodes } = this.#model.reactions.cluster;
    const asked = sent.map(({ dest }) => dest).filter((dest) => nodes.includes(dest));
    this.#awaited.set(process, [...new Set([...(this.#awaited.get(process) ?? []), ...asked])]);
  }

  /** Runs for this time, or until `isDone` says so. */
  wait(durationMs: number, isDone = () => false): void {
    const untilMs = this.#nowMs + durationMs;
    for (this.#deliverMessages(); !isDone(); this.#deliverMessages()) {
      const isDue = this.#timers.some((own) => [...own.values()].some((dueMs) => dueMs <= untilMs));
      const isBusy = this.#messages.length > 0 && this.#nowMs < untilMs;
      if (this.error !== null || !(isDue || isBusy)) {
        this.#nowMs = Math.max(this.#nowMs, untilMs);
        return;
      }
      this.#fireTimers();
    }
  }

  /** Delivers messages for long, while no timer fires. @returns the types of those that are then still in flight */
  listCirculating(): string[] {
    for (let round = 0; round < CIRCULATING_ROUNDS; round += 1) this.#deliverMessages();
    return this.#messages.flatMap((message) => (message.type === 'message' ? message.body.type : []));
  }

  /** Adds messages that arrive although they might have been lost. */
  keep(messages: readonly InternedMessage[]): this {
    this.#messages.unshift(...messages);
    return this;
  }

  /**
   * Runs until the verdict is known.
   * @param passed the situations from which this goal is known to be reached. The run adds its own
   * @returns null if the goal is reached
   */
  simulate(passed = new Set<string>()): Miss | null {
    const visited = new Map<string, number>();
    while (!this.#isGoalSatisfied()) {
      this.#deliverMessages();
      if (this.hasLeft) break;
      if (this.#steps.at(-1)?.error) return this.#createMiss(null);
      const situation = this.#describeSituation();
      this.hasJoinedPassed = passed.has(situation);
      if (this.hasJoinedPassed || this.#isGoalSatisfied()) break;
      // A situation that returns starts a loop, unless a choice can lead elsewhere the next time.
      const loopStart = visited.get(situation) ?? -1;
      if (
        loopStart > (this.#isSettling ? this.#lastChoice : this.#lastClockReading) &&
        loopStart >= (this.#holdsSince?.step ?? Number.POSITIVE_INFINITY)
      )
        break;
      if (loopStart > this.#lastChoice) return this.#createMiss(loopStart);
      if (this.#isOverdue()) return this.#createMiss(null);
      visited.set(situation, this.#steps.length);
      this.#fireTimers();
    }
    const { constraint } = this.#model.limits;
    if (constraint !== null && this.hasLeft && !this.#hasMetGoal) constraint.hasCutFaultFreeRun = true;
    else for (const situation of visited.keys()) passed.add(situation);
    return null;
  }

  /** Like `simulate`, but it goes on as long as a choice may still change the nodes. */
  settle(passed: Set<string>): Miss | null {
    this.#isSettling = true;
    return this.simulate(passed);
  }

  get #hasMetGoal(): boolean {
    return this.#goal.kind === 'eventually' && this.lastHeld >= 0;
  }

  #isGoalSatisfied(): boolean {
    if (this.#goal.kind === 'eventually') return this.#hasMetGoal;
    const heldMs = this.#nowMs - (this.#holdsSince?.ms ?? this.#nowMs);
    const { stableMs, deadlineMs } = livenessHorizon(this.#longestDelayMs);
    // Among the many runs of a search, some would be unlucky for a short time.
    const needsLuck = this.#isSettling && this.#lastChoice > this.#lastClockReading;
    return heldMs >= Math.min(needsLuck ? deadlineMs : stableMs, MAX_ELAPSED_MS);
  }

  #isOverdue(): boolean {
    // The goal may hold between all rounds, and be false within each.
    const lastFalse = this.#holdsSince ?? { step: this.#steps.length, ms: this.#nowMs };
    if (lastFalse.step < MIN_STEPS_PER_PROCESS * this.#states.length) return false;
    return lastFalse.ms >= Math.min(livenessHorizon(this.#longestDelayMs).deadlineMs, MAX_ELAPSED_MS);
  }

  #createMiss(loopStart: number | null): Miss {
    const inFlight = this.#messages.filter((one) => one.type === 'message');
    return { steps: this.#steps, loopStart, elapsedMs: this.#nowMs, away: this.#away, inFlight };
  }

  #describeSituation(): string {
    const parts: (number | string)[] = [this.history.id, Number(this.hasLateTimers), ...this.down];
    for (const [process, own] of this.#timers.entries()) {
      parts.push(this.#states[process]!.id, own.size);
      for (const [name, dueMs] of own) parts.push(name, dueMs - this.#nowMs);
    }
    for (const { id } of this.#messages) parts.push(id);
    return fingerprint(parts);
  }

  #deliverMessages(): void {
    for (let left = MAX_DELIVERIES + this.#messages.length; left > 0; left -= 1) {
      const message = this.#messages.shift();
      if (message === undefined) return;
      if (this.#messages.length > MAX_IN_FLIGHT && message.type === 'message')
        throw new CutOff(`the message "${message.body.type}" keeps multiplying in a run without faults`);
      if (!this.down.includes(message.dest)) this.#step(this.#model.indexOf(message.dest), message);
    }
    this.#model.reactions.coverage.hasLongExchange = true;
  }

  /** Advances to the next due time. Nodes whose timers are due together all act before a message arrives. */
  #fireTimers(): void {
    const dueTimes = this.#timers.flatMap((own) => [...own.values()]);
    for (const dueMs of dueTimes) this.#longestDelayMs = Math.max(this.#longestDelayMs, dueMs - this.#nowMs);
    if (this.#messages.length > 0) dueTimes.push(this.#nowMs + BUSY_ROUND_MS);
    const firstMs = min(dueTimes) ?? this.#nowMs;
    const lateMs = this.#findLateMs(firstMs);
    this.hasMetCloseTimers ||= lateMs > firstMs;
    this.#nowMs = this.hasLateTimers ? lateMs : firstMs;
    for (const [process, own] of this.#timers.entries()) {
      for (const name of [...own.keys()])
        if (own.get(name)! <= this.#nowMs) this.#step(process, this.#model.reactions.timer(name));
    }
  }

  /** Until when the next timer can wait for its counterparts. No other timer is overtaken, so a heartbeat precedes its timeout. */
  #findLateMs(firstMs: number): number {
    if (!Number.isFinite(firstMs)) return firstMs;
    const limitMs = firstMs + MAX_LATENESS * (firstMs - this.#nowMs);
    const close: [name: string, dueMs: number][] = [];
    for (const own of this.#timers) for (const timer of own) if (timer[1] < limitMs) close.push(timer);
    if (close.length < 2) return firstMs;
    const [name] = close.find(([, dueMs]) => dueMs === firstMs) ?? [];
    const otherMs = min(close, (timer) => (timer[0] === name ? undefined : timer[1])) ?? limitMs;
    return Math.max(firstMs, ...close.map(([, dueMs]) => dueMs).filter((dueMs) => dueMs < otherMs));
  }

  #step(process: number, input: Input): void {
    if (this.#steps.at(-1)?.error) return;
    const reaction = this.#model.reactions.react(this.#states[process]!, input, this.#choose);
    this.#model.reactions.coverage.addSimulated(reaction);
    this.#steps.push(reaction);
    this.#states[process] = reaction.after;
    if (reaction.after.session) this.#noteAwaited(process, input, reaction);
    const { history } = this;
    if (this.#keepsHistory)
      this.history = this.#model.histories.record(history, listCalls(this.#model.reactions, reaction));
    for (const message of reaction.sent) {
      this.#noteMessage(message);
      if (this.#hasReceiver(message)) this.#messages.push(message);
    }
    if (input.type === 'operation' || !reaction.before.session?.next) this.#queueOperation(reaction.after);
    for (const [name, delayMs] of reaction.timers) {
      this.#timers[process]?.delete(name);
      if (delayMs !== null) this.#timers[process]?.set(name, this.#nowMs + Math.ceil(delayMs));
    }
    if (reaction.after !== reaction.before || this.history !== history) this.#evaluate();
  }

  #hasReceiver(message: InternedMessage): boolean {
    const { cluster } = this.#model.reactions;
    if (isConsumed(cluster, message)) return true;
    // The search does not know the client charts that this run has added.
    return Boolean(this.#states[this.#model.indexOf(message.dest)]?.session);
  }

  #queueOperation(state: ProcessState): void {
    const operation = this.#model.reactions.nextOperation(state);
    if (operation !== null) this.#messages.push(operation);
  }

  /** The clocks agree, and go on from the latest value that the search may have chosen. */
  readonly #choose: Choose = (source, options) => {
    this.#lastChoice = this.#steps.length;
    this.#prng ??= new Prng(1);
    if (source === 'Math.random()') return (this.#prng.below(RANDOM_VALUES) + 0.5) / RANDOM_VALUES;
    if (source !== 'Date.now()' && source !== 'performance.now()')
      return this.#staleReadsLeft-- > 0 ? options[0]! : this.#prng.pick(options);
    this.#lastClockReading = this.#steps.length;
    return Math.max(...READINGS[source]) + this.#nowMs;
  };

  #evaluate(): void {
    if (this.hasLeft) return;
    const verdict = this.#verdicts.judge(this.#states, this.down, this.history);
    this.hasLeft = verdict.hasLeft;
    if (verdict.holds) {
      this.lastHeld = this.#steps.length;
      this.#holdsSince ??= { step: this.#steps.length, ms: this.#nowMs };
    } else {
      this.firstUnmet ??= this.#steps.length;
      this.#holdsSince = null;
    }
  }
}

/** Whether the requests and faults of a process are over, so that a fault-free run can start. */
export function mayStartFaultFreeRun(model: ProtocolModel, { state, isDown, queue }: Local): boolean {
  if (isDown && model.recovers(state.process)) return false;
  return !state.session?.next && !queue.some((message) => model.isOfDefaultClient(message));
}

/** Names what a fault-free run needs of a local state. Null if none can start. */
export function classifyForFaultFreeRun(model: ProtocolModel, local: Local): string | null {
  if (!mayStartFaultFreeRun(model, local)) return null;
  const { state, zone, clock, isDown, queue } = local;
  const messages = queue.filter((message) => !model.mayLose(message)).map(({ id }) => id);
  const timers = zone.map(({ name, remainingMs }) => [name, remainingMs]);
  const clockMs = clock.lagsMs.map(([remainingMs]) => remainingMs);
  return fingerprint([state.id, isDown, messages, timers, clock.timers, clockMs]);
}

/**
 * The `eventually` properties that even a run without faults only passes through, such as a critical section. Nothing
 * brings them back after the faults, so they count at any moment of a run.
 */
export function findTransientGoals(
  protocol: ProtocolDefinition,
  nodes: readonly string[],
): ProtocolProperty[] {
  const requests = listClients(protocol).filter((own) => own.every(([node]) => nodes.includes(node)));
  const reactions = new Reactions(createCluster({ ...protocol, requests }, nodes), () => {});
  try {
    return withoutConsole(() => protocol.properties.filter((goal) => isTransient(reactions, goal)));
  } catch (error) {
    // The caller's own run will report this error.
    if (error instanceof Nondeterminism || error instanceof CutOff) return [];
    throw error;
  }
}

export function isTransient(reactions: Reactions, goal: ProtocolProperty): boolean {
  if (goal.kind !== 'eventually') return false;
  const run = FaultFreeRun.fromStart(reactions, { ...goal, kind: 'eventuallyAlways' } as ProtocolProperty);
  if (run === null || run.holds) return false;
  const miss = run.simulate();
  if (miss === null || run.lastHeld < 0 || run.holds) return false;
  return run.lastHeld < (miss.loopStart ?? miss.steps.length / 2);
}
