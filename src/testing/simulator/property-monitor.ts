import type { AnyEventObject, AnyTransitionDefinition } from 'xstate';
import { withoutConsole } from '../../host/virtual-globals.ts';
import {
  type ClientCall,
  listClients,
  type NodeSnapshots,
  type ProtocolDefinition,
} from '../../maelstrom/protocol/definition.ts';
import { type Cause, isClient, NodeActor, type Step } from '../../maelstrom/protocol/node-actor.ts';
import { describeMembers, roleOf } from '../../maelstrom/protocol/roles.ts';
import { stateText } from '../../runtime/plain-data.ts';
import { counted, formatSeconds, messageOf } from '../../util/format.ts';
import { inWords } from '../../util/usage.ts';
import { findBrokenAssumption, SYNCHRONOUS_DELAY_MS } from '../faults/assumptions.ts';
import type { Injection } from '../faults/grammar.ts';
import type { HistoryEvent } from '../histories/history.ts';
import { findTransientGoals } from '../model-check/protocol/calm-run.ts';
import { withoutIds } from '../workloads/requests.ts';
import { describeUntaken, measureCoverage } from '../workloads/transition-coverage.ts';
import {
  describeAssumptions,
  evaluate,
  excuseStopped,
  isLiveness,
  isWithin,
  type livenessHorizon,
  type ProtocolProperty,
} from '../workloads/user-protocol.ts';
import type { Verdict, Workload } from '../workloads/workload.ts';

type Invocation = { readonly client: string; readonly node: string; readonly body: AnyEventObject };

/** The shortest time between two looks at the goals. They are evaluated after every step. */
const POLL_MS = 100;
/** A long timer extends the horizon only for so many steps, because a fast heartbeat may run beside it. */
const MAX_STEPS = { deadlineMs: 500_000, stableMs: 20_000 };

/** Checks the properties of a protocol after every step of one run. A node that is down keeps its last snapshot. */
export class PropertyMonitor {
  readonly protocol: ProtocolDefinition;
  /** The first violation of a property. */
  violation: string | null = null;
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
  /** Whether the run has left the protocol's `within`. Its properties are then no longer checked. */
  #hasLeft = false;
  /** The first check after the last fault and the last request. */
  #calmSince = 1;
  #longestDelayMs = 0;
  #transientGoals: readonly ProtocolProperty[] | undefined;
  /** How long the goals were watched; null if they were not. */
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
  observe(name: string, cause: Cause, step: Step, actor: NodeActor): void {
    const isNode = this.#names.includes(name);
    if (isNode) this.#nodes.set(name, actor);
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

  #recordCalls(name: string, invocation: Invocation | null, { sent, completion }: Step): void {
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
    return Object.fromEntries(this.#names.map((id) => [id, this.#nodes.get(id)!.snapshot]));
  }

  /** Whether the run has left `within`. Nothing that follows counts against liveness or recovery. */
  get hasLeft(): boolean {
    return this.#hasLeft;
  }

  observeCrash(node: string): void {
    this.down.add(node);
    this.#attempt(() => this.#check());
  }

  /**
   * Decides the liveness properties. Call it when all faults have ended, and their delayed messages have arrived.
   * @returns the times for which the caller must let the nodes run, in milliseconds
   */
  *watchGoals(hadFaults: boolean, horizonFor: typeof livenessHorizon): Generator<number, void> {
    const goals = this.protocol.properties.filter(isLiveness);
    // A fault may have lost the request that would have started the protocol.
    if (goals.length === 0 || this.#awaited.some((node) => !this.down.has(node))) return;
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
      yield pollMs;
      if (this.#hasLeft) return;
      const unmet = goals.find((goal) => !this.#isMet(goal, now.checks));
      now = { ms: now.ms + pollMs, checks: this.#checks };
      this.#watchedMs = now.ms;
      // A backoff that keeps growing would otherwise move the deadline for ever.
      if (now.ms - pollMs <= firstDeadlineMs) horizon = horizonFor(this.#longestDelayMs);
      if (unmet !== undefined) {
        lastUnmet = now;
        if (hasPassed('deadlineMs', start)) this.violation ??= this.#describeUnmet(unmet, now.ms);
      } else if (!mustStay || hasPassed('stableMs', lastUnmet)) return;
    }
  }

  /** The history for the workload's checker, which must not blame a node for staying down. */
  excuseStopped(workload: Workload, history: readonly HistoryEvent[]): readonly HistoryEvent[] {
    const { roles } = this.protocol;
    const stopped = [...this.down].filter(
      (node) => roleOf(roles, this.#names, node).failures === 'crash-stop',
    );
    return stopped.length === 0 ? history : excuseStopped(workload, history, stopped);
  }

  /**
   * Adds the properties, the assumptions and what the run has not exercised to the verdict of the workload.
   * @param latencyMs the longest time that a message takes without faults; absent for real processes
   */
  judge(ofWorkload: Verdict, nemesis: readonly Injection[], latencyMs?: number): Verdict {
    const assumptions = [describeAssumptions(this.protocol), ...this.#listUnkept(nemesis, latencyMs)].join(
      '; ',
    );
    const members = describeMembers(this.protocol.roles, this.#names);
    const unseen = this.#listUnseen();
    // Real nodes report their steps only if there are properties.
    const transitions = this.#checks === 0 ? undefined : measureCoverage(this.protocol, this.#taken);
    const verdict: Verdict = {
      ...ofWorkload,
      figures: [
        ...(members === '' ? [] : [['roles', members] as const]),
        ['assumptions', assumptions],
        ...ofWorkload.figures,
      ],
      details: { ...ofWorkload.details, assumptions, unseen, transitions },
    };
    if (this.violation !== null) return withFailure(verdict, 'property', this.violation);
    const parts = [];
    if (this.protocol.properties.length > 0)
      parts.push(`no property was violated in ${counted(this.#checks, 'step')}`);
    if (this.#hasLeft) parts.push('the run then left "within"');
    if (this.#watchedMs !== null)
      parts.push(`the goals were watched for ${formatSeconds(this.#watchedMs, 1)} without faults`);
    if (unseen.length > 0) parts.push(`not exercised: ${unseen.join(', ')}`);
    if (parts.length === 0) return verdict;
    return this.#requireWatchedGoals({
      ...verdict,
      headlines: [{ kind: 'good', mark: 'PROPERTIES', text: parts.join('; ') }, ...verdict.headlines],
      notes: [...(verdict.notes ?? []), ...describeUntaken(transitions).map((one) => `no node took ${one}`)],
    });
  }

  /** Makes a valid verdict unknown if the run has not judged the liveness properties. */
  #requireWatchedGoals(verdict: Verdict): Verdict {
    const goals = this.protocol.properties.filter(isLiveness).map(({ name }) => `"${name}"`);
    if (verdict.valid !== true || goals.length === 0 || this.#watchedMs !== null) return verdict;
    const cause = this.#hasLeft ? 'the run left "within"' : 'a request never arrived';
    const text = `${inWords(goals, 'and')} could not be judged, because ${cause}`;
    return {
      ...verdict,
      valid: 'unknown',
      headlines: [...verdict.headlines, { kind: 'fair', mark: 'UNKNOWN', text }],
    };
  }

  /** The assumptions that this run does not keep. */
  #listUnkept(nemesis: readonly Injection[], latencyMs: number | undefined): string[] {
    const { network, within, workload } = this.protocol;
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
    if (within !== null) {
      const exception =
        workload === null
          ? ''
          : `, but the checker of ${typeof workload === 'string' ? workload : 'the model'} judges the whole run`;
      unkept.push(`properties are checked until a run leaves "within"${exception}`);
    }
    return unkept;
  }

  #attempt(work: () => void): void {
    try {
      if (this.violation === null) work();
    } catch (error) {
      this.violation = messageOf(error);
    }
  }

  #check(): void {
    if (this.#nodes.size < this.#names.length || this.#hasLeft) return;
    this.#checks += 1;
    if (this.protocol.properties.length === 0 && this.protocol.within === null) return;
    const { snapshots } = this;
    const down = Object.freeze(this.#names.filter((id) => this.down.has(id)));
    const calls = this.#history;
    const status = {
      down,
      get history() {
        return Object.freeze([...calls]);
      },
    };
    for (const property of this.protocol.properties) {
      const holds = evaluate(property, snapshots, status);
      (holds ? this.#lastTrue : this.#lastFalse).set(property, this.#checks);
      if (!holds && property.kind === 'always')
        this.violation ??= `"${property.name}" does not hold. ${this.#describeNodes()}`;
    }
    this.#hasLeft = !isWithin(this.protocol, snapshots, { down });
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
    const period = `in the ${formatSeconds(waitedMs, 1)} after the faults and requests had ended`;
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

/** Makes a verdict invalid. @param type that of the anomaly */
export function withFailure(verdict: Verdict, type: string, text: string): Verdict {
  return {
    ...verdict,
    valid: false,
    headlines: [...verdict.headlines, { kind: 'bad', mark: 'NOT VALID', text }],
    anomalies: [...verdict.anomalies, { type, text }],
  };
}
