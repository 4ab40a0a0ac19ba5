import {
  type ClientCall,
  hasTransitionFor,
  listClients,
} from '../../../core/maelstrom/protocol/definition.ts';
import { eventuallyAlways } from '../../../core/maelstrom/protocol/properties.ts';
import { Prng } from '../../../core/util/prng.ts';
import { UsageError } from '../../../core/util/usage.ts';
import { HistoryError, type HistoryEvent, hasDefiniteResult } from '../../histories/history.ts';
import { CalmLoad } from '../../workloads/calm-load.ts';
import {
  describeAway,
  describeStall,
  findWaitingClient,
  findWaiver,
  RECOVERY_RULE,
} from '../../workloads/progress.ts';
import { Recorder } from '../../workloads/recorder.ts';
import { replyProblem } from '../../workloads/replies.ts';
import { nextRequest } from '../../workloads/requests.ts';
import { isReader, routeByRole } from '../../workloads/routing.ts';
import { TimeLimit } from '../../workloads/time-limit.ts';
import { withConsistencyModels } from '../../workloads/transactions.ts';
import {
  excuseStopped,
  listServers,
  type ProtocolProperty,
  workloadOf,
} from '../../workloads/user-protocol.ts';
import {
  type Anomaly,
  type Call,
  type CheckContext,
  type Clients,
  hasFinalReads,
  type ProtocolWorkload,
} from '../../workloads/workload.ts';
import { type CalmRun, createCalmRun, type Load } from './calm-run.ts';
import type { History } from './clients.ts';
import { FaultFreeRun, type Miss } from './fault-free-run.ts';
import type { Local, ProtocolModel } from './model.ts';
import { type CheckedCluster, type ClientInvocation, indexOfClient } from './processes.ts';

/** What a run violates. If a workload's checker has found it, there are its explanation and the calls that it has read. */
export type RunViolation = {
  readonly property: string;
  readonly explanation?: string;
  readonly calls?: readonly ClientCall[];
};

/** A violation in a run without faults. */
export type MissedGoal = RunViolation & { readonly miss: Miss };

/** The timeout of a final read, and the pause between attempts, as in `sim`. */
const FINAL_READS = { timeoutMs: 1000, pauseMs: 100 };

/** Applies the checker that `sim` and `test` use to the histories of a search. */
export class WorkloadChecker {
  readonly workload: ProtocolWorkload;
  /** A run without faults for this goal lets the nodes settle. Null if the workload has no final reads. */
  readonly settling: ProtocolProperty | null;
  /** Whether the checker has read a history in which a node has served an operation. */
  hasJudged = false;
  /** Whether the checker has accepted a history in which it had something to check. */
  isExercised = false;
  /** Whether the checker has read a history with the final reads. */
  hasReadFinally = false;
  /** The type of a final read for which the chart has no transition. The workload is then not judged. */
  unhandledRequest: string | null = null;
  /** The verdict on each history before the final reads. */
  readonly verdicts = new Map<History, RunViolation | null>();
  /** The nodes that get the final reads and the load of a recovery. */
  readonly servers: readonly string[];
  /** The first calls of the protocol's clients, and the later ones that need no earlier reply. */
  readonly scriptedCalls: readonly ClientCall[];
  readonly #cluster: CheckedCluster;
  readonly #finalVerdicts = new Map<string, RunViolation | null>();

  constructor(cluster: CheckedCluster) {
    this.#cluster = cluster;
    const workload = routeByRole(workloadOf(cluster.protocol), cluster.protocol, cluster.nodes);
    this.workload = withConsistencyModels(workload, cluster.consistencyModels);
    this.settling = hasFinalReads(this.workload) ? eventuallyAlways(this.workload.rule, () => true) : null;
    this.servers = listServers(cluster.protocol, cluster.protocol.workload, cluster.nodes);
    this.scriptedCalls = listClients(cluster.protocol).flatMap((own, client) =>
      own
        .filter(([, body], index) => index === 0 || typeof body !== 'function')
        .map((one) => toOpenCall(`c${client + 1}`, nextRequest([one], [])!)),
    );
  }

  /** The operations of a call that has no others before it; none if the workload has no such request. */
  listOperations(invocation: ClientInvocation): ReturnType<ProtocolWorkload['toOperations']> {
    const call = toOpenCall('c0', invocation);
    return this.workload.toOperations(call, [call]);
  }

  /** Presents a run without faults to the rule of progress. */
  createCalmRun(
    run: FaultFreeRun,
    load: Load,
    faults: Pick<CalmRun, 'hadFaults' | 'owesEveryReply'>,
  ): CalmRun {
    return createCalmRun(run, {
      ...load,
      ...faults,
      protocol: this.#cluster.protocol,
      workload: this.workload,
      servers: this.servers,
      isOfWorkload: (call) => this.listOperations(call).length > 0,
      findMalformed: (call) => this.findMalformed(call),
      toEvents: (calls) => this.#recordEach(calls),
    });
  }

  /** Checks the history of a user's workload after the load of a recovery. */
  findViolationOfLoad({ calls }: History): RunViolation | null {
    return this.#check(this.#recordEach(calls), calls, { isUnfinished: true });
  }

  /** Each call is a process of its own, because a client that has given up has several open ones. */
  #recordEach(calls: readonly ClientCall[]): readonly HistoryEvent[] {
    return this.#record(calls, this.createClients(), (call) => calls.indexOf(call)).events;
  }

  /** Lets the client charts complete their operations before the final reads. Returns how one fails to, or null. */
  #awaitClients(run: FaultFreeRun): MissedGoal | null {
    const { protocol, nodes } = this.#cluster;
    if (protocol.client === null || findWaiver(RECOVERY_RULE, protocol, nodes, run.down) !== null)
      return null;
    const bursts = { count: 0, ticks: 0, shares: [], gapsMs: [], clients: 0 };
    const faults = { hadFaults: true, owesEveryReply: false };
    const calm = this.createCalmRun(run, { clients: this.createClients(), bursts }, faults);
    const stall = calm.execute(new CalmLoad(calm).prepare());
    if (run.hasLeft) return null;
    if (run.error !== null) return { property: run.error, miss: run.summarize() };
    if (stall === null) return null;
    const miss = { ...run.summarize(), waitingClient: findWaitingClient(stall) };
    return { property: RECOVERY_RULE, explanation: `${describeStall(stall)}.`, miss };
  }

  /** @throws UsageError if the checker cannot judge the protocol's requests */
  findViolation(history: History): RunViolation | null {
    const { calls } = history;
    return this.verdicts.getOrInsertComputed(history, () => {
      for (const call of calls) {
        const property = this.findMalformed(call);
        if (property !== null) return { property, calls };
      }
      const { events } = this.#record(calls, this.createClients());
      // A client chart may have used any node, so the explanation of a register must not blame the one in `requests`.
      const hidesNodes = this.#cluster.protocol.client !== null && this.workload.name === 'lin-kv';
      const judged = hidesNodes ? events.map(({ node: _, ...event }) => event) : events;
      return this.#check(judged, calls, { isUnfinished: this.settling !== null });
    });
  }

  /**
   * Lets the nodes settle without faults, and then makes the final reads at each running node.
   * @param passed the situations from which they are known to be correct
   * @param outage nodes that stay away
   */
  readFinally(
    model: ProtocolModel,
    locals: readonly Local[],
    history: History,
    passed: Set<string>,
    outage: readonly string[] = [],
  ): MissedGoal | null {
    if (!history.calls.some((call) => this.workload.toOperations(call, history.calls).length > 0))
      return null;
    const run = new FaultFreeRun(model, this.settling!, locals, history, outage);
    const stuck = this.#awaitClients(run);
    if (stuck !== null) return stuck;
    const failure = run.settle(passed);
    if (failure !== null) return { property: run.error ?? this.workload.rule, miss: failure };
    if (run.hasJoinedPassed || run.hasLeft) return null;
    const settled = run.summarize();
    const violation = this.findViolation(run.history) ?? this.#makeFinalCalls(run, outage.length > 0);
    if (run.hasLeft) return null;
    if (run.error !== null) return { property: run.error, miss: run.summarize() };
    return violation && { ...violation, miss: settled };
  }

  #makeFinalCalls(run: FaultFreeRun, mustAgree: boolean): RunViolation | null {
    const { protocol } = this.#cluster;
    const calls = [...run.history.calls];
    const clients = this.createClients();
    const recorder = this.#record(calls, clients);
    run.forgetCalls();
    // One more client makes all these calls.
    const process = protocol.requests.length;
    let client = protocol.client === null ? run.addClient() : '';
    /** Repeats a call until the node serves it. */
    const perform = (call: Call): RunViolation | null => {
      const { node, request } = call;
      const limit = new TimeLimit(() => run.nowMs, run);
      for (const beganMs = run.nowMs; !limit.hasPassed(beganMs);) {
        const findReply = run.begin(client, call);
        const isDone = () => run.hasLeft || findReply() !== undefined;
        const waits = protocol.client === null ? [{ ms: FINAL_READS.timeoutMs }] : limit.wait(isDone);
        for (const { ms } of waits) run.wait(ms, isDone);
        const reply = findReply() ?? null;
        const start = 2 * calls.length + 1;
        calls.push({ client, node, request, reply, start, end: start + 1 });
        const property = this.findMalformed(calls.at(-1)!);
        if (property !== null) return { property, calls };
        const outcome = clients.ended(-1, call, reply ?? 'no reply');
        if (hasDefiniteResult(outcome)) {
          recorder.began(process, call, client);
          recorder.ended(process, call, outcome);
          return null;
        }
        if (run.hasLeft) return null;
        run.wait(FINAL_READS.pauseMs);
      }
      const explanation = `${node} did not serve the final "${request.type}" ${limit.text}${describeAway(run.down)}.`;
      return { property: this.workload.rule, explanation, calls };
    };
    for (const node of this.servers.filter((name) => !run.down.includes(name))) {
      if (!isReader(this.workload, clients, node)) continue;
      // As in `sim`, each node gets a new client chart.
      if (protocol.client !== null) client = run.addClient();
      for (const call of clients.finalCalls(node)) {
        if (run.hasLeft) return null;
        if (
          protocol.client === null &&
          !protocol.roles.some((role) => hasTransitionFor(role.node, call.request.type))
        ) {
          this.unhandledRequest = call.request.type;
          return null;
        }
        const violation = perform(call);
        if (violation !== null) return violation;
      }
    }
    if (run.hasLeft) return null;
    this.hasReadFinally = true;
    return this.#finalVerdicts.getOrInsertComputed(JSON.stringify([calls, run.down, mustAgree]), () =>
      this.#check(excuseStopped(this.workload, recorder.events, run.down), calls, { mustAgree }),
    );
  }

  createClients(): Clients {
    return this.workload.clients({ prng: new Prng(1), count: 0, keys: 0, nodes: () => this.#cluster.nodes });
  }

  findMalformed({ client, node, request, reply }: Omit<ClientCall, 'start' | 'end'>): string | null {
    const { replies } = this.workload;
    if (reply === null || !Object.hasOwn(replies, request.type)) return null;
    const problem = replyProblem(replies, request.type, reply, node);
    return problem === undefined
      ? null
      : `${this.#cluster.protocol.client === null ? node : client} ${problem}`;
  }

  /** Translates calls into the events that checkers read. These have an order, but no times. */
  #record(
    calls: readonly ClientCall[],
    clients: Clients,
    processOf = ({ client }: ClientCall) => indexOfClient(client),
  ): Recorder {
    const recorder = new Recorder(() => 0);
    const events: { readonly time: number; add(): void }[] = [];
    for (const one of calls) {
      const { client, node, request, reply, start, end } = one;
      for (const [index, operation] of this.workload.toOperations(one, calls).entries()) {
        // The operations of one request are concurrent, so each needs its own process.
        const process = processOf(one) + index * (this.#cluster.protocol.requests.length + 1);
        const call = { node, request, operation };
        const outcome = clients.ended(-1, call, reply ?? 'no reply');
        events.push({ time: start, add: () => recorder.began(process, call, client) });
        if (reply !== null) events.push({ time: end, add: () => recorder.ended(process, call, outcome) });
      }
    }
    for (const event of events.sort((a, b) => a.time - b.time)) event.add();
    return recorder;
  }

  #check(
    events: readonly HistoryEvent[],
    calls: readonly ClientCall[],
    stage: Pick<CheckContext, 'isUnfinished' | 'mustAgree'>,
  ): RunViolation | null {
    const { name, rule: property } = this.workload;
    try {
      const { valid, anomalies } = this.workload.check(events, {
        isCancelled: () => false,
        circumstances: {},
        ...stage,
      });
      this.hasJudged ||= events.some(hasDefiniteResult);
      this.isExercised ||= valid === true && hasEvidence(name, events);
      if (valid !== false) return null;
      return { property, explanation: anomalies.slice(0, 1).map(explain).join(), calls };
    } catch (error) {
      if (!(error instanceof HistoryError)) throw error;
      throw new UsageError(
        `"requests" does not fit the workload ${name}: ${error.message}`,
        'see docs/reference/workloads.md#workloads',
      );
    }
  }
}

function toOpenCall(client: string, { node, request }: ClientInvocation): ClientCall {
  return { client, node, request, reply: null, start: 1, end: Number.POSITIVE_INFINITY };
}

/** Whether a history could have failed the check. For lin-kv, writes alone are always linearizable. */
function hasEvidence(workload: string, events: readonly HistoryEvent[]): boolean {
  return workload !== 'lin-kv' || events.some(({ f, type }) => f !== 'write' && type === 'ok');
}

/** Leaves out the operations that an anomaly lists, and their heading. The steps of a counterexample show them. */
function explain({ type, text }: Anomaly): string {
  const [title = '', ...others] = text.split('\n');
  const sentences = others.filter((line) => /^\S.*\.$/.test(line));
  return `${type}: ${[title.replace(/:$/, '.'), ...sentences].join(' ')}`;
}
