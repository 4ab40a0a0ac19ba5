import type { AnyEventObject, AnyTransitionDefinition } from 'xstate';
import { withoutConsole } from '../../host/virtual-globals.ts';
import {
  type ClientCall,
  listClients,
  type NodeSnapshots,
  type ProtocolDefinition,
} from '../../maelstrom/protocol/definition.ts';
import { listUnhandledRequests } from '../../maelstrom/protocol/names.ts';
import { type Cause, isClient, NodeActor, type NodeStep } from '../../maelstrom/protocol/node-actor.ts';
import { describeMembers, roleOf } from '../../maelstrom/protocol/roles.ts';
import { stateText } from '../../runtime/plain-data.ts';
import { counted, formatSeconds, messageOf } from '../../util/format.ts';
import { SYNCHRONOUS_DELAY_MS } from '../faults/assumptions.ts';
import { findBrokenAssumption, type Injection } from '../faults/grammar.ts';
import type { HistoryEvent } from '../histories/history.ts';
import { findTransientGoals } from '../model-check/protocol/fault-free-run.ts';
import { causeOfError, type Failure } from '../workloads/failure.ts';
import { describeAway, outsideAssumption, type Waiting } from '../workloads/progress.ts';
import { withoutIds } from '../workloads/requests.ts';
import { measureCoverage } from '../workloads/transition-coverage.ts';
import {
  describeAssumptions,
  evaluate,
  excuseStopped,
  isLiveness,
  type livenessHorizon,
  type ProtocolProperty,
  satisfies,
} from '../workloads/user-protocol.ts';
import { held, type Judgement, limited, unjudged, violated } from '../workloads/verdict.ts';
import type { HistoryVerdict, Workload } from '../workloads/workload.ts';

type Invocation = { readonly client: string; readonly node: string; readonly body: AnyEventObject };

/** The shortest time between two looks at the goals. They are evaluated after every step. */
const POLL_MS = 100;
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

/** Checks the properties of a protocol after every step of one run. A node that is down keeps its last snapshot. */
export class PropertyMonitor {
  readonly protocol: ProtocolDefinition;
  /** The first violation of a property. */
  violation: Failure | null = null;
  readonly down = new Set<string>();
  readonly #names: readonly string[];
  readonly #taken = new Set<AnyTransitionDefinition>();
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
  /** The latest result of each property; null if something that they can see has changed since. */
  #results: readonly boolean[] | null = null;
  #readsHistory = false;
  /** The latest snapshot of each node without children. */
  readonly #seen = new Map<string, unknown>();
  /** The nodes of an outage. The goals and the assumption get them as down, even if they are only cut off. */
  #away: readonly string[] = [];
  /** Whether the run has left the protocol's assumption. Its properties are then no longer checked. */
  #hasLeft = false;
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
    const actor =
      cause.type === 'start' ? new NodeActor(this.protocol, { isStrict: true }) : this.#nodes.get(node)!;
    this.#attempt(() => {
      const step = withoutConsole(() => actor.step(cause, () => cause.readings.shift() ?? 0));
      this.observe(node, cause, step, actor);
    });
  }

  /** Takes a step of a node, or of a client chart. */
  observe(name: string, cause: Cause, step: NodeStep, actor: NodeActor): void {
    const isNode = this.#names.includes(name);
    if (isNode) this.#nodes.set(name, actor);
    if (isNode && this.#seen.get(name) !== actor.snapshot) {
      this.#seen.set(name, actor.actors.size === 1 ? actor.snapshot : null);
      this.#results = null;
    }
    if (this.#readsHistory) this.#results = null;
    for (const transition of step.taken) this.#taken.add(transition);
    for (const delayMs of step.timers.values())
      if (Number.isFinite(delayMs)) this.#longestDelayMs = Math.max(this.#longestDelayMs, Number(delayMs));
    if (cause.type === 'start') this.down.delete(name);
    const invocation = this.#findInvocation(name, cause);
    if (invocation !== null) {
      const { node } = invocation;
      if (this.#awaited.includes(node)) this.#awaited.splice(this.#awaited.indexOf(node), 1);
      this.#calmSince = this.#checks + 1;
    }
    if (this.protocol.properties.length > 0) this.#recordCalls(name, invocation, step);
    if (isNode || invocation !== null || step.completion !== null) this.#check();
  }

  /** A call begins when a client chart gets an operation, or else when a node gets the request of a client. */
  #findInvocation(name: string, cause: Cause): Invocation | null {
    if (cause.type === 'operation') return { client: name, node: cause.node, body: cause.request };
    const isRequest = this.protocol.client === null && cause.type === 'message' && isClient(cause.src);
    return isRequest ? { client: cause.src, node: name, body: cause.body } : null;
  }

  #recordCalls(name: string, invocation: Invocation | null, { sent, completion }: NodeStep): void {
    const history = this.#history;
    const now = () => 2 * history.length - this.#openCalls.size + 1;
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
        start: now(),
        end: Number.POSITIVE_INFINITY,
      };
      if (!this.#openCalls.has(key)) this.#openCalls.set(key, history.push(Object.freeze(call)) - 1);
    }
    const close = (key: string, reply: AnyEventObject) => {
      const position = this.#openCalls.get(key);
      if (position === undefined) return;
      history[position] = Object.freeze({ ...history[position]!, reply: withoutIds(reply), end: now() });
      this.#openCalls.delete(key);
    };
    if (completion !== null) close(name, completion);
    for (const { dest, body } of sent) close(`${dest} ${body.in_reply_to}`, body);
  }

  /** The latest snapshot of each node. All of them must have started. */
  get snapshots(): NodeSnapshots {
    const snapshots: Record<string, NodeActor['snapshot']> = {};
    for (const id of this.#names) snapshots[id] = this.#nodes.get(id)!.snapshot;
    return snapshots;
  }

  /** Whether the run has left its assumption. Nothing that follows counts against a property, or against progress. */
  get hasLeft(): boolean {
    return this.#hasLeft;
  }

  /** Whether the assumption would still hold without these nodes. */
  allowsAway(away: readonly string[]): boolean {
    if (this.protocol.assuming === null || this.#nodes.size < this.#names.length) return true;
    const down = this.#listDown(away);
    return !this.#hasLeft && satisfies(this.protocol, 'assuming', this.snapshots, { down });
  }

  /** Begins an outage of these nodes, or ends it with an empty list. */
  keepAway(away: readonly string[]): void {
    this.#away = away;
    this.#results = null;
    this.#attempt(() => this.#check());
  }

  #listDown(away: readonly string[]): readonly string[] {
    return Object.freeze(this.#names.filter((id) => this.down.has(id) || away.includes(id)));
  }

  observeCrash(node: string): void {
    this.down.add(node);
    this.#results = null;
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
    const mustStay = goals.some(({ kind }) => kind === 'eventuallyAlways');
    const shortest = horizonFor(0);
    const firstDeadlineMs = horizonFor(this.#longestDelayMs).deadlineMs;
    const start = { ms: 0, checks: this.#checks };
    let horizon = shortest;
    let now = start;
    let lastUnmet = start;
    const hasPassed = (limit: keyof typeof horizon, since: typeof start) =>
      now.ms - since.ms >= (now.checks - since.checks < MAX_STEPS[limit] ? horizon : shortest)[limit];
    while (this.violation === null && !this.#hasLeft) {
      const pollMs = Math.max(POLL_MS, now.ms / 100);
      yield { ms: pollMs };
      if (this.#hasLeft) return false;
      const unmet = goals.find((goal) => !this.#isMet(goal, now.checks));
      now = { ms: now.ms + pollMs, checks: this.#checks };
      // A backoff that keeps growing would otherwise move the deadline for ever.
      if (now.ms - pollMs <= firstDeadlineMs) horizon = horizonFor(this.#longestDelayMs);
      if (unmet !== undefined) {
        lastUnmet = now;
        if (hasPassed('deadlineMs', start)) this.#fail(unmet, this.#describeUnmet(unmet, now.ms));
      } else if (!mustStay || hasPassed('stableMs', lastUnmet)) {
        if (this.#away.length === 0) this.#watchedMs = now.ms;
        return true;
      }
    }
    return false;
  }

  /** The history for the workload's checker, which must not blame a node for staying down. */
  excuseStopped(workload: Workload, history: readonly HistoryEvent[]): readonly HistoryEvent[] {
    const { roles } = this.protocol;
    const stopped = [...this.down].filter(
      (node) => roleOf(roles, this.#names, node).failures === 'crash-stop' && !this.#away.includes(node),
    );
    return stopped.length === 0 ? history : excuseStopped(workload, history, stopped);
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
      ...(this.#hasLeft ? [limited('the assumption', 'assumption', 'the run left "assuming"')] : []),
    ];
  }

  #judge(property: ProtocolProperty): Judgement {
    const { kind, name } = property;
    if (isLiveness(property)) {
      if (this.#watchedMs !== null) return held(name);
      if (this.#hasLeft) return outsideAssumption(name);
      return unjudged(
        name,
        'no operation',
        `"${name}" could not be checked, because a request never arrived`,
      );
    }
    if (kind === 'sometimes' && !this.#lastTrue.has(property))
      return limited(name, 'sample', `no run has exercised "${name}"`);
    if (this.#hasLeft && this.#checks === 1) return outsideAssumption(name);
    return this.#checks > 0 ? held(name) : unjudged(name, 'no operation', 'not every node has started');
  }

  /** The assumptions that this run does not keep. */
  #listUnkept(nemesis: readonly Injection[], latencyMs: number | undefined): string[] {
    const { network, assuming, workload } = this.protocol;
    const unkept = nemesis.flatMap((injection) => {
      const assumption = findBrokenAssumption(this.protocol, injection);
      return assumption === null ? [] : [`--nemesis ${injection.fault} breaks the assumption ${assumption}`];
    });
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

  #check(): void {
    if (this.#nodes.size < this.#names.length || this.#hasLeft) return;
    this.#checks += 1;
    if (this.protocol.properties.length === 0 && this.protocol.assuming === null) return;
    this.#results ??= this.#evaluate();
    for (const [index, property] of this.protocol.properties.entries())
      (this.#results[index] ? this.#lastTrue : this.#lastFalse).set(property, this.#checks);
  }

  #evaluate(): boolean[] {
    const { snapshots } = this;
    const readHistory = () => {
      this.#readsHistory = true;
      return Object.freeze([...this.#history]);
    };
    const status = new Status(this.#listDown([]), readHistory);
    const inOutage = this.#away.length === 0 ? status : new Status(this.#listDown(this.#away), readHistory);
    const results = this.protocol.properties.map((property) => {
      const holds = evaluate(property, snapshots, isLiveness(property) ? inOutage : status);
      if (!holds && property.kind === 'always')
        this.#fail(property, `"${property.name}" does not hold. ${this.#describeNodes()}`);
      return holds;
    });
    this.#hasLeft = !satisfies(this.protocol, 'assuming', snapshots, { down: inOutage.down });
    return results;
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
    return `"${goal.name}" ${hasHeld ? 'did not stay true' : 'never happened'} ${period}. ${this.#describeNodes()}`;
  }

  #describeNodes(): string {
    const states = [...this.#nodes].map(
      ([id, { snapshot }]) =>
        `${id} ${stateText(snapshot.value) || 'running'}${this.down.has(id) ? ' (down)' : ''}`,
    );
    return `The states are: ${states.sort().join(', ')}`;
  }
}
