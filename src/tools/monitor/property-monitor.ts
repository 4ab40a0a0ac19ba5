import type { AnyEventObject } from 'xstate';
import {
  type ClientCall,
  listClients,
  type NodeSnapshots,
  type ProtocolDefinition,
} from '../../core/maelstrom/protocol/definition.ts';
import { listUnhandledRequests } from '../../core/maelstrom/protocol/names.ts';
import { type Cause, isClient, NodeActor, type NodeStep } from '../../core/maelstrom/protocol/node-actor.ts';
import { describeMembers, roleOf } from '../../core/maelstrom/protocol/roles.ts';
import { ChartError } from '../../core/maelstrom/protocol/values.ts';
import { withoutConsole } from '../../core/platform/virtual-globals.ts';
import { stateText } from '../../core/runtime/plain-data.ts';
import { counted, formatSeconds, messageOf } from '../../core/util/format.ts';
import { UsageError } from '../../core/util/usage.ts';
import { type ChartTransition, statesOf } from '../../core/xstate/outline.ts';
import { SYNCHRONOUS_DELAY_MS } from '../faults/assumptions.ts';
import { findBrokenAssumption, type Injection } from '../faults/grammar.ts';
import { findTransientGoals } from '../model-check/protocol/fault-free-run.ts';
import { causeOfError, type Failure } from '../workloads/failure.ts';
import { describeAway, outsideAssumption, type Waiting } from '../workloads/progress.ts';
import { withoutIds } from '../workloads/requests.ts';
import { measureCoverage } from '../workloads/transition-coverage.ts';
import {
  describeAssumptions,
  evaluate,
  isLiveness,
  type livenessHorizon,
  type ProtocolProperty,
  satisfies,
} from '../workloads/user-protocol.ts';
import { held, type Judgement, limited, unjudged, violated } from '../workloads/verdict.ts';
import type { HistoryVerdict } from '../workloads/workload.ts';
import { ChangeDetector } from './change-detector.ts';

type Invocation = { readonly client: string; readonly node: string; readonly body: AnyEventObject };

/** What the monitor reads of a step. */
type ObservedStep = Pick<NodeStep, 'taken' | 'timers' | 'sent' | 'completion'>;

/** The arguments of the properties at one check. The goals and the assumption get `inOutage` as their status. */
type State = { readonly snapshots: NodeSnapshots; readonly status: Status; readonly inOutage: Status };

/** The shortest time between two looks at the goals. A look also covers all steps since the previous one. */
export const POLL_MS = 100;
/** A goal that has never been false is sampled each time the number of checks has grown by this factor. */
const SAMPLE_GROWTH = 1.05;
/** The evaluation of goals is postponed for at most so many states. */
const MAX_POSTPONED = 1000;
const REPLAY = { isStrict: true, isUnfrozen: true };
const SAMPLED_CHANGES = limited(
  'no context changes in place',
  'sample',
  'large contexts were checked for changes in place only in some steps; "actorum sim" checks every step',
);
/** A long timer extends the horizon only for so many steps, because a fast heartbeat may run beside it. */
const MAX_STEPS = { deadlineMs: 500_000, stableMs: 20_000 };

/** The second argument of a property. An object literal with a getter would take longer than most properties. */
class Status {
  readonly down: readonly string[];
  readonly #readHistory: () => readonly ClientCall[];

  constructor(down: readonly string[], readHistory: () => readonly ClientCall[]) {
    this.down = down;
    this.#readHistory = readHistory;
  }

  get history(): readonly ClientCall[] {
    return this.#readHistory();
  }
}

/**
 * Checks the properties of a protocol in one run: the invariants after every step, and the others only while their
 * results can matter. A node that is down keeps its last snapshot.
 */
export class PropertyMonitor {
  readonly protocol: ProtocolDefinition;
  /** The first violation of a property. */
  violation: Failure | null = null;
  /** Whether the run has left its assumption. Nothing that follows counts against a property, or against progress. */
  hasLeft = false;
  readonly down = new Set<string>();
  readonly #names: readonly string[];
  readonly #taken = new Set<ChartTransition>();
  readonly #nodes = new Map<string, NodeActor>();
  /** The receivers of the protocol's own requests that have not arrived yet. */
  readonly #awaited: string[];
  readonly #history: ClientCall[] = [];
  /** The positions of the calls without a reply, by client and `msg_id`. A client chart has only one. */
  readonly #openCalls = new Map<string, number>();
  /** When each property was last true, and last false, as a value of `#checks`. */
  readonly #lastTrue = new Map<ProtocolProperty, number>();
  readonly #lastFalse = new Map<ProtocolProperty, number>();
  #checks = 0;
  /** The present state, if a property has needed it; null if something that properties can see has changed since. */
  #state: State | null = null;
  /** The results that are known for the present state. */
  readonly #results = new Map<ProtocolProperty, boolean>();
  /**
   * The states since the latest request in which a goal may have held, by their checks. Without faults, a goal of
   * `eventually` counts from the last request on, and only the end of the load shows which one that was.
   */
  readonly #postponed = new Map<number, State>();
  #nextSample = 0;
  /** Null unless the steps are replayed. All other contexts are frozen. */
  #detector: ChangeDetector | null = null;
  /** The check at the latest look at the goals; null while they are not watched. */
  #lookedAt: number | null = null;
  #readsHistory = false;
  /** The latest snapshot of each node without children. */
  readonly #seen = new Map<string, unknown>();
  /** The nodes of an outage. The goals and the assumption get them as down, even if they are only cut off. */
  #away: readonly string[] = [];
  /** The first check after the last fault and the last request. */
  #calmSince = 1;
  #longestDelayMs = 0;
  #transientGoals: readonly ProtocolProperty[] | undefined;
  /** How long the goals were watched until they were decided; null if they were not. */
  #watchedMs: number | null = null;

  /** @param protocol as `bindToNodes` returns it */
  constructor(protocol: ProtocolDefinition, names: readonly string[]) {
    this.protocol = protocol;
    this.#names = names;
    this.#awaited =
      protocol.workload === null
        ? listClients(protocol)
            .flat()
            .map(([node]) => node)
        : [];
  }

  /**
   * Repeats a step of a real process. A node reports each step before it sends the step's messages, so the snapshots
   * always form a consistent cut (Chandy and Lamport, "Distributed Snapshots", 1985).
   */
  replay(node: string, cause: Cause & { readings: number[] }): void {
    const actor = cause.type === 'start' ? new NodeActor(this.protocol, REPLAY) : this.#nodes.get(node)!;
    this.#detector ??= new ChangeDetector();
    const detector = this.#detector;
    this.#attempt(() => {
      const body = cause.type === 'message' ? cause.body : undefined;
      const event = cause.type === 'timer' ? actor.timers.get(cause.name)?.event : body;
      const state = actor.snapshot?.value;
      let step!: NodeStep;
      const takeStep = () => {
        step = withoutConsole(() => actor.step(cause, () => cause.readings.shift() ?? 0));
      };
      if (detector.detect(event?.type, () => [body, ...listContexts(actor)], takeStep))
        throw new ChartError(
          `${node}, in state "${stateText(state) || 'running'}" on event "${event?.type}": the chart changes its context or an event in place; return a copy from assign(), and run "actorum sim" to find the line`,
        );
      this.observe(node, cause, step, actor);
    });
  }

  /** Takes a step of a node, or of a client chart. Only that of a node needs the actor. */
  observe(name: string, cause: Cause, step: ObservedStep, actor?: NodeActor): void {
    const isNode = actor !== undefined && this.#names.includes(name);
    if (isNode) this.#nodes.set(name, actor);
    if (isNode && (this.#seen.get(name) !== actor.snapshot || this.#detector !== null)) {
      this.#seen.set(name, actor.actors.size === 1 ? actor.snapshot : null);
      this.#noteChange();
    }
    this.noteCoverage(step);
    if (cause.type === 'start') this.down.delete(name);
    const invocation = this.#findInvocation(name, cause);
    if (invocation !== null) {
      const { node } = invocation;
      if (this.#awaited.includes(node)) this.#awaited.splice(this.#awaited.indexOf(node), 1);
      this.#calmSince = this.#checks + 1;
      this.#postponed.clear();
    }
    const moment = this.#nextMoment;
    if (this.protocol.properties.length > 0) this.#recordCalls(name, invocation, step);
    if (moment !== this.#nextMoment) this.#noteCall();
    if (isNode || invocation !== null || step.completion !== null) this.#check();
  }

  /** A call changes the state, but no result unless a property has read the history. */
  #noteCall(): void {
    this.#state = null;
    if (this.#readsHistory) this.#results.clear();
  }

  #noteChange(): void {
    this.#state = null;
    this.#results.clear();
  }

  /** Takes those parts of a step whose order does not matter: its transitions, and the delays of its timers. */
  noteCoverage({ taken, timers }: ObservedStep): void {
    for (const transition of taken) this.#taken.add(transition);
    for (const delayMs of timers.values())
      if (Number.isFinite(delayMs)) this.#longestDelayMs = Math.max(this.#longestDelayMs, Number(delayMs));
  }

  /** A call begins when a client chart gets an operation, or else when a node gets the request of a client. */
  #findInvocation(name: string, cause: Cause): Invocation | null {
    if (cause.type === 'operation') return { client: name, node: cause.node, body: cause.request };
    const isRequest = this.protocol.client === null && cause.type === 'message' && isClient(cause.src);
    return isRequest ? { client: cause.src, node: name, body: cause.body } : null;
  }

  #recordCalls(name: string, invocation: Invocation | null, { sent, completion }: ObservedStep): void {
    const history = this.#history;
    const hasCharts = this.protocol.client !== null;
    // As in `check`, the workload's setup is not a part of the history.
    if (invocation !== null && invocation.body.type !== 'topology') {
      const { client, node, body } = invocation;
      const key = hasCharts ? client : `${client} ${body.msg_id}`;
      const call = {
        client,
        node,
        request: withoutIds(body),
        reply: null,
        start: this.#nextMoment,
        end: Number.POSITIVE_INFINITY,
      };
      if (!this.#openCalls.has(key)) this.#openCalls.set(key, history.push(Object.freeze(call)) - 1);
    }
    const close = (key: string, reply: AnyEventObject) => {
      const position = this.#openCalls.get(key);
      if (position === undefined) return;
      const end = this.#nextMoment;
      history[position] = Object.freeze({ ...history[position]!, reply: withoutIds(reply), end });
      this.#openCalls.delete(key);
    };
    if (completion !== null) close(name, completion);
    for (const { dest, body } of sent) close(`${dest} ${body.in_reply_to}`, body);
  }

  /** The logical time of the next event in the history. */
  get #nextMoment(): number {
    return 2 * this.#history.length - this.#openCalls.size + 1;
  }

  /** The latest snapshot of each node. All of them must have started. */
  get snapshots(): NodeSnapshots {
    const snapshots: Record<string, NodeActor['snapshot']> = {};
    for (const id of this.#names) snapshots[id] = this.#nodes.get(id)!.snapshot;
    return snapshots;
  }

  /** Whether the assumption would still hold without these nodes. */
  allowsAway(away: readonly string[]): boolean {
    if (this.protocol.assuming === null || this.#nodes.size < this.#names.length) return true;
    const down = this.#listDown(away);
    return !this.hasLeft && satisfies(this.protocol, 'assuming', this.snapshots, { down });
  }

  /** Begins an outage of these nodes, or ends it with an empty list. */
  keepAway(away: readonly string[]): void {
    this.#away = away;
    this.#noteChange();
    this.#attempt(() => this.#check());
  }

  #listDown(away: readonly string[]): readonly string[] {
    return Object.freeze(this.#names.filter((id) => this.down.has(id) || away.includes(id)));
  }

  observeCrash(node: string): void {
    this.down.add(node);
    this.#noteChange();
    this.#attempt(() => this.#check());
  }

  /**
   * Decides the liveness properties. Call it when all faults have ended, and their delayed messages have arrived.
   * @returns whether they were decided
   */
  *watchGoals(hadFaults: boolean, horizonFor: typeof livenessHorizon): Waiting<boolean> {
    const goals = this.protocol.properties.filter(isLiveness);
    // A fault may have lost the request that would have started the protocol.
    if (goals.length === 0 || this.#awaited.some((node) => !this.down.has(node))) return false;
    if (hadFaults) this.#calmSince = this.#checks;
    this.#look(goals);
    this.#attempt(() => this.#evaluatePostponed(0));
    const isDecided = yield* this.#watch(goals, horizonFor);
    this.#lookedAt = null;
    return isDecided;
  }

  #look(goals: readonly ProtocolProperty[]): void {
    this.#lookedAt = this.#checks;
    for (const goal of this.#isChecking ? goals : []) this.#attempt(() => this.#evaluateNow(goal));
  }

  *#watch(goals: readonly ProtocolProperty[], horizonFor: typeof livenessHorizon): Waiting<boolean> {
    const mustStay = goals.some(({ kind }) => kind === 'eventuallyAlways');
    const shortest = horizonFor(0);
    const firstDeadlineMs = horizonFor(this.#longestDelayMs).deadlineMs;
    const start = { ms: 0, checks: this.#checks };
    let horizon = shortest;
    let now = start;
    let lastUnmet = start;
    const hasPassed = (limit: keyof typeof horizon, since: typeof start) =>
      now.ms - since.ms >= (now.checks - since.checks < MAX_STEPS[limit] ? horizon : shortest)[limit];
    while (this.violation === null && !this.hasLeft) {
      const pollMs = Math.max(POLL_MS, now.ms / 100);
      yield { ms: pollMs };
      if (this.hasLeft) return false;
      this.#look(goals);
      const unmet = goals.find((goal) => !this.#isMet(goal, now.checks));
      now = { ms: now.ms + pollMs, checks: this.#checks };
      // A backoff that keeps growing would otherwise move the deadline for ever.
      if (now.ms - pollMs <= firstDeadlineMs) horizon = horizonFor(this.#longestDelayMs);
      if (unmet !== undefined) {
        lastUnmet = now;
        if (!hasPassed('deadlineMs', start)) continue;
        this.#attempt(() => this.#evaluatePostponed(0));
        this.#fail(unmet, this.#describeUnmet(unmet, now.ms));
      } else if (!mustStay || hasPassed('stableMs', lastUnmet)) {
        if (this.#away.length === 0) this.#watchedMs = now.ms;
        return true;
      }
    }
    return false;
  }

  /** The nodes that have crashed for good. The workload's checker must not blame them for staying down. */
  get stopped(): string[] {
    const { roles } = this.protocol;
    return [...this.down].filter(
      (node) => roleOf(roles, this.#names, node).failures === 'crash-stop' && !this.#away.includes(node),
    );
  }

  /**
   * Adds a violated property, the assumptions and what the run has not exercised to the verdict of the workload.
   * @param latencyMs the longest time that a message takes without faults; absent for real processes
   */
  annotate(ofWorkload: HistoryVerdict, nemesis: readonly Injection[], latencyMs?: number): HistoryVerdict {
    const assumptions = [describeAssumptions(this.protocol), ...this.#listUnkept(nemesis, latencyMs)].join(
      '; ',
    );
    const members = describeMembers(this.protocol.roles, this.#names);
    // Real nodes report their steps only if there are properties.
    const transitions = this.#checks === 0 ? undefined : measureCoverage(this.protocol, this.#taken);
    const { violation } = this;
    const unseen = [...this.#listUnseen(), ...listUnhandledRequests(this.protocol)];
    return {
      ...ofWorkload,
      anomalies: [
        ...ofWorkload.anomalies,
        ...(violation === null ? [] : [{ type: 'property', text: violation.text }]),
      ],
      figures: [
        ...(members === '' ? [] : [['roles', members] as const]),
        ['assumptions', assumptions],
        ...ofWorkload.figures,
      ],
      details: { ...ofWorkload.details, assumptions, unseen, transitions },
    };
  }

  /** What the run has shown about the protocol's own properties. */
  get judgements(): Judgement[] {
    const { properties } = this.protocol;
    if (this.violation !== null) return [violated('the properties', this.violation.text, 'NOT VALID')];
    const parts = [`no property was violated in ${counted(this.#checks, 'step')}`];
    if (this.#watchedMs !== null)
      parts.push(`the goals were watched for ${formatSeconds(this.#watchedMs, 1)} without faults`);
    const finding = { kind: 'good', mark: 'PROPERTIES', text: parts.join('; ') } as const;
    return [
      ...(properties.length === 0 ? [] : [held('the properties', finding)]),
      ...properties.map((property) => this.#judge(property)),
      ...(this.hasLeft ? [limited('the assumption', 'assumption', 'the run left "assuming"')] : []),
      ...(this.#detector?.hasSkipped ? [SAMPLED_CHANGES] : []),
    ];
  }

  #judge(property: ProtocolProperty): Judgement {
    const { kind, name } = property;
    if (isLiveness(property)) {
      if (this.#watchedMs !== null) return held(name);
      if (this.hasLeft) return outsideAssumption(name);
      return unjudged(
        name,
        'no operation',
        `"${name}" could not be checked, because a request never arrived`,
      );
    }
    if (kind === 'sometimes' && !this.#lastTrue.has(property))
      return limited(name, 'sample', `no run has exercised "${name}"`);
    if (this.hasLeft && this.#checks === 1) return outsideAssumption(name);
    return this.#checks > 0 ? held(name) : unjudged(name, 'no operation', 'not every node has started');
  }

  /** The assumptions that this run does not keep. */
  #listUnkept(nemesis: readonly Injection[], latencyMs: number | undefined): string[] {
    const { network, assuming, workload, nodeCount } = this.protocol;
    const unkept = nemesis.flatMap((injection) => {
      const assumption = findBrokenAssumption(this.protocol, injection);
      return assumption === null ? [] : [`--nemesis ${injection.fault} breaks the assumption ${assumption}`];
    });
    if (nodeCount !== null && nodeCount !== this.#names.length)
      unkept.push(
        `a run with ${counted(this.#names.length, 'node')} breaks the assumption nodeCount: ${nodeCount}`,
      );
    if (network.synchronous && latencyMs === undefined)
      unkept.push(
        'real processes cannot keep the assumption synchronous: true, so timers must outlast their delays',
      );
    else if (network.synchronous && Number(latencyMs) > SYNCHRONOUS_DELAY_MS.most)
      unkept.push(`delays of up to ${latencyMs} ms break the assumption synchronous: true`);
    if (assuming !== null) {
      const exception =
        workload === null || (typeof workload === 'object' && workload.model === undefined)
          ? ''
          : `, but the checker of ${typeof workload === 'string' ? workload : 'the model'} covers the whole run`;
      unkept.push(`properties are checked until a run leaves "assuming"${exception}`);
    }
    return unkept;
  }

  #fail({ name }: ProtocolProperty, text: string): void {
    this.violation ??= { text, cause: { kind: 'property', name } };
  }

  #attempt(work: () => void): void {
    try {
      if (this.violation === null) work();
    } catch (error) {
      this.violation = { text: messageOf(error), cause: causeOfError(error) };
    }
  }

  get #isChecking(): boolean {
    return this.#nodes.size === this.#names.length && !this.hasLeft;
  }

  #check(): void {
    if (!this.#isChecking) return;
    this.#checks += 1;
    const isNew = this.#state === null;
    const isSample = this.#checks >= this.#nextSample;
    if (isSample) this.#nextSample = this.#checks * SAMPLE_GROWTH;
    for (const property of this.protocol.properties) {
      if (this.#isDue(property, isSample)) this.#evaluateNow(property);
      else if (this.#isAwaited(property)) this.#postponed.set(this.#checks, this.#readState());
    }
    // A property reads the present state of a child, so a state with children cannot wait.
    if (this.#postponed.size > 0) this.#evaluatePostponed(this.#hasChildren() ? 0 : MAX_POSTPONED);
    if (!isNew || this.protocol.assuming === null) return;
    const { snapshots, inOutage } = this.#readState();
    this.hasLeft = !satisfies(this.protocol, 'assuming', snapshots, { down: inOutage.down });
  }

  /** Whether the result of a property in the present state can change the verdict, or the list of what was not seen. */
  #isDue(property: ProtocolProperty, isSample: boolean): boolean {
    const { kind } = property;
    if (kind === 'always') return true;
    // A transient goal counts at any moment.
    if (kind !== 'eventuallyAlways' && !this.#lastTrue.has(property)) return true;
    if (kind === 'sometimes') return false;
    const lastFalse = this.#lastFalse.get(property);
    if (this.#lookedAt === null) return isSample && lastFalse === undefined;
    // Once it has been false, a goal that must stay true fails the next look in any case.
    return kind === 'eventually' || (lastFalse ?? 0) < this.#lookedAt;
  }

  /** Whether a goal is not known to have held since the latest request, although that may matter. */
  #isAwaited(property: ProtocolProperty): boolean {
    const { kind } = property;
    const matters = kind === 'eventually' || (kind === 'eventuallyAlways' && this.#lookedAt !== null);
    return matters && (this.#lastTrue.get(property) ?? 0) < this.#calmSince;
  }

  #hasChildren(): boolean {
    return [...this.#seen.values()].includes(null);
  }

  #evaluateNow(property: ProtocolProperty): void {
    const { snapshots, status, inOutage } = this.#readState();
    const run = () =>
      this.#results.set(property, evaluate(property, snapshots, isLiveness(property) ? inOutage : status));
    if (!this.#results.has(property)) this.#refuseChanges(property, run);
    const holds = this.#results.get(property);
    (holds ? this.#lastTrue : this.#lastFalse).set(property, this.#checks);
    if (!holds && property.kind === 'always')
      this.#fail(property, `"${property.name}" does not hold${this.#describeNodes()}`);
  }

  #refuseChanges(property: ProtocolProperty, run: () => void): void {
    if (this.#detector === null) return run();
    if (this.#detector.detect(property, () => [...this.#nodes.values()].flatMap(listContexts), run))
      throw new UsageError(`the property "${property.name}" changes a context`, 'let it work on a copy');
  }

  /** Evaluates the awaited goals in the oldest postponed states, until this many are left. */
  #evaluatePostponed(left: number): void {
    for (const [check, { snapshots, inOutage }] of this.#postponed) {
      if (this.#postponed.size <= left) return;
      this.#postponed.delete(check);
      for (const goal of check < this.#calmSince ? [] : this.protocol.properties) {
        if (!this.#isAwaited(goal)) continue;
        const last = evaluate(goal, snapshots, inOutage) ? this.#lastTrue : this.#lastFalse;
        last.set(goal, Math.max(check, last.get(goal) ?? 0));
      }
    }
  }

  #readState(): State {
    if (this.#state !== null) return this.#state;
    const moment = this.#nextMoment;
    const readHistory = () => {
      this.#readsHistory = true;
      return Object.freeze(
        moment === this.#nextMoment ? [...this.#history] : historyAt(moment, this.#history),
      );
    };
    const status = new Status(this.#listDown([]), readHistory);
    const inOutage = this.#away.length === 0 ? status : new Status(this.#listDown(this.#away), readHistory);
    this.#state = { snapshots: this.snapshots, status, inOutage };
    return this.#state;
  }

  /** @param since the check from which on a goal of `eventuallyAlways` must have held */
  #isMet(goal: ProtocolProperty, since: number): boolean {
    const lastTrue = this.#lastTrue.get(goal);
    if (lastTrue === undefined) return false;
    if (goal.kind === 'eventuallyAlways') return (this.#lastFalse.get(goal) ?? 0) < since;
    if (lastTrue >= this.#calmSince) return true;
    this.#attempt(() => {
      this.#transientGoals ??= withoutConsole(() => findTransientGoals(this.protocol, this.#names));
    });
    return this.#transientGoals?.includes(goal) ?? false;
  }

  #listUnseen(): string[] {
    return this.protocol.properties.flatMap((one) => {
      if (isLiveness(one) ? this.#watchedMs === null : !this.#lastTrue.has(one)) return [`"${one.name}"`];
      return isLiveness(one) && !this.#lastFalse.has(one) ? [`a state in which "${one.name}" is false`] : [];
    });
  }

  #describeUnmet(goal: ProtocolProperty, waitedMs: number): string {
    const hasHeld = (this.#lastTrue.get(goal) ?? 0) >= this.#calmSince;
    const period = `in the ${formatSeconds(waitedMs, 1)} after the faults and requests had ended${describeAway(this.#away)}`;
    return `"${goal.name}" ${hasHeld ? 'did not stay true' : 'never happened'} ${period}${this.#describeNodes()}`;
  }

  /** A further sentence; empty if every node runs, and can have only one state. */
  #describeNodes(): string {
    const hasStates = this.protocol.roles.some(({ node }) => statesOf(node).length > 2);
    if (!hasStates && this.down.size === 0) return '';
    const states = [...this.#nodes].map(
      ([id, { snapshot }]) =>
        `${id} ${stateText(snapshot.value) || 'running'}${this.down.has(id) ? ' (down)' : ''}`,
    );
    return `. The states are: ${states.sort().join(', ')}`;
  }
}

function listContexts({ actors }: NodeActor): unknown[] {
  return Array.from(actors.values(), (actor) => actor.getSnapshot().context);
}

/** A history as it was before this moment. */
function historyAt(moment: number, history: readonly ClientCall[]): ClientCall[] {
  return history
    .filter(({ start }) => start < moment)
    .map((call) =>
      call.end < moment ? call : Object.freeze({ ...call, reply: null, end: Number.POSITIVE_INFINITY }),
    );
}
