import { listClients, type WorkloadOptions } from '../../../maelstrom/protocol/definition.ts';
import { eventually } from '../../../maelstrom/protocol/properties.ts';
import { Prng } from '../../../util/prng.ts';
import { listOutages, MAX_OUTAGES } from '../../faults/outage.ts';
import {
  describeAway,
  describeStall,
  findWaiver,
  ProgressCheck,
  type ProgressRule,
  RECOVERY_RULE,
  TOLERANCE_RULE,
} from '../../workloads/progress.ts';
import { nextRequest } from '../../workloads/requests.ts';
import { isLiveness, type ProtocolProperty, workloadOf } from '../../workloads/user-protocol.ts';
import { held, isExcuse, type Judgement } from '../../workloads/verdict.ts';
import type { Probe } from '../../workloads/workload.ts';
import { type Budget, COSTS } from './budget.ts';
import { Combinations } from './combinations.ts';
import {
  classifyForFaultFreeRun,
  FaultFreeRun,
  isTransient,
  mayStartFaultFreeRun,
} from './fault-free-run.ts';
import type { Beginning, Local, LocalTransition, ProtocolModel, Shared } from './model.ts';
import type { ProbedRunOptions } from './probed-run.ts';
import { indexOfClient } from './processes.ts';
import { takeRandomStep } from './random-step.ts';
import type { ProcessState } from './reactions.ts';
import type { ProtocolSearch, SearchPath } from './search.ts';
import { fingerprint, type IdSet, IdSets, memoize } from './tables.ts';
import type { MissedGoal, WorkloadChecker } from './workload-checker.ts';

/**
 * Applies one rule of workloads/progress.ts to the states of a search. The probes are the protocol's own requests, or the
 * operations of its own workload.
 *
 * A run from each state would cost many times as much as the search, so this gets a share of the work. That covers all
 * states of a small search. In a large one, states of a new shape come first, and late ones before early ones, because a
 * cluster that hangs usually also hangs in the states that follow. The early ones get half as much again at the end,
 * because a hang may need a fault before the first request. If the symbolic search has found too many states for the
 * explicit one, random runs supply the late states.
 */

/** The share of all work, and the further work when the search has ended. */
const ALLOWANCE = { share: 0.05, atEnd: 18_000 };
/**
 * The minimum allowance after a complete search. It is larger, because sampling can miss a hang that depends on
 * specific data.
 */
const COMPLETE_SEARCH_ALLOWANCE = { share: 0.4, most: 100_000 };
const RANDOM_RUNS = { count: 100, steps: 200 };
/** A run without faults needs a goal, but only the replies to the probes count. */
const NO_GOAL = eventually(RECOVERY_RULE, () => true);

export class ProgressChecker {
  readonly rule: ProgressRule;
  /** Whether a run has started from every state. */
  isComplete = false;
  /** A doubtful excuse of any run, or else the best result so far; null if no state has required progress. */
  judgement: Judgement | null = null;
  /** The reason why some state did not require progress. */
  waiver: Judgement | null = null;
  /** Whether a run has left the assumption. */
  hasLeft = false;
  /** Whether there were too many outages to try all of them. */
  hasSampledOutages = false;
  readonly #model: ProtocolModel;
  readonly #workloadChecker: WorkloadChecker;
  readonly #budget: Budget;
  readonly #createClients: () => ProbedRunOptions['clients'];
  readonly #shapes: Combinations;
  /** For each goal, the situations from which it is known to be reached. */
  readonly #passed = new Map<ProtocolProperty, Set<string>>();
  readonly #outages = new Map<string, readonly (readonly string[])[]>();
  #goals: readonly ProtocolProperty[] | undefined;
  /** Whether a verdict has depended on the history, so that equal nodes with another history need their own run. */
  #needsHistory: boolean;
  /** What the steps of the nodes have shown so far. */
  #ofNodes = { hasMessages: false, hasTimers: false, hasStartup: false, ignoresRequests: false };
  /** Whether all requests have a reply in some state. Otherwise a first request may only start an election. */
  #canReplyToAll = false;
  /** Whether a client sends a request that is not the workload's, such as a reconfiguration. */
  readonly #hasExtraRequests: boolean;
  #spent = 0;

  /** One checker for each rule that the protocol claims. */
  static list(model: ProtocolModel, workloadChecker: WorkloadChecker, budget: Budget): ProgressChecker[] {
    const { protocol, nodes } = model.reactions.cluster;
    const hasRequests = listScriptedProbes(workloadChecker).length > 0;
    const hasGoals = protocol.workload === null && protocol.properties.some(isLiveness);
    const rules = hasRequests ? [RECOVERY_RULE, TOLERANCE_RULE] : hasGoals ? [TOLERANCE_RULE] : [];
    return (rules as ProgressRule[])
      .filter((rule) => findWaiver(rule, protocol, nodes) === null)
      .map((rule) => new ProgressChecker(rule, model, workloadChecker, budget));
  }

  private constructor(
    rule: ProgressRule,
    model: ProtocolModel,
    workloadChecker: WorkloadChecker,
    budget: Budget,
  ) {
    this.rule = rule;
    this.#model = model;
    this.#workloadChecker = workloadChecker;
    this.#budget = budget;
    this.#createClients = prepareClients(model, workloadChecker);
    this.#hasExtraRequests = workloadChecker.scriptedCalls.some(
      (call) => workloadChecker.listOperations(call).length === 0,
    );
    this.#needsHistory =
      rule === TOLERANCE_RULE && (model.limits.isHistoryVisible || workloadChecker.settling !== null);
    const shapes = new Map<ProcessState, string>();
    this.#shapes = new Combinations((local) =>
      mayStartFaultFreeRun(model, local)
        ? `${local.isDown} ${memoize(shapes, local.state, () => nameShape(local.state))}`
        : null,
    );
  }

  /**
   * Returns the path to a state from which the cluster does not recover; null if the allowance has found none.
   * @param isLast whether the search will add no further states
   */
  findMiss(search: ProtocolSearch, isLast: boolean): SearchPath | null {
    const { scriptedCalls } = this.#workloadChecker;
    this.#canReplyToAll ||= search.states.some(({ shared }) => {
      const { calls } = shared.history;
      return calls.length >= scriptedCalls.length && calls.every(({ reply }) => reply !== null);
    });
    const { spent } = this.#budget;
    const allowance = Math.max(
      ALLOWANCE.share * spent + (isLast ? ALLOWANCE.atEnd : 0),
      isLast && search.isComplete
        ? Math.min(COMPLETE_SEARCH_ALLOWANCE.share * spent, COMPLETE_SEARCH_ALLOWANCE.most)
        : 0,
    );
    const limit = spent + allowance - this.#spent;
    let path = isLast && !search.isComplete ? this.#sampleRandomRuns((spent + limit) / 2) : null;
    path ??= this.#scanStates(search, 'late', this.#shapes, limit);
    if (path === null && isLast) {
      path = this.#scanStates(search, 'late', new Combinations((local) => this.#classify(local)), limit);
      this.isComplete = search.isComplete && this.#budget.spent <= limit;
      if (!this.isComplete) path ??= this.#scanStates(search, 'early', this.#shapes, limit + allowance / 2);
    }
    this.#spent += this.#budget.spent - spent;
    return path;
  }

  /** Simulates the runs without faults that the rule needs from one state. Returns how one fails, or null. */
  checkFrom(locals: readonly Local[], shared: Shared): MissedGoal | null {
    const { nodes, protocol } = this.#model.reactions.cluster;
    const down = nodes.filter((_, i) => locals[i]!.isDown);
    const waiver = findWaiver(RECOVERY_RULE, protocol, nodes, down);
    this.waiver ??= waiver;
    if (waiver !== null) return null;
    for (const outage of this.rule === RECOVERY_RULE ? [down] : this.#listOutages(down)) {
      if (this.#workloadChecker.servers.every((name) => outage.includes(name))) continue;
      this.#budget.spend(COSTS.faultFreeRun);
      const miss =
        protocol.workload === null
          ? this.#reachGoals(locals, shared, outage)
          : this.#probe(locals, shared, outage);
      if (miss !== null) return miss;
    }
    return null;
  }

  #listOutages(down: readonly string[]): readonly (readonly string[])[] {
    const { nodes, protocol } = this.#model.reactions.cluster;
    const outages = memoize(this.#outages, down.join(), () => listOutages(protocol, nodes, down));
    this.hasSampledOutages ||= outages.length >= MAX_OUTAGES;
    return outages;
  }

  /** A lost message can excuse an operation, so a state without one needs its own run. */
  #classify(local: Local): string | null {
    const name = classifyForFaultFreeRun(this.#model, local);
    const { client } = this.#model.reactions.cluster.protocol;
    const { hasMessages, hasTimers } = this.#ofNodes;
    const mayBlock = this.#workloadChecker.workload.mustWait !== undefined;
    const mayExcuse = client === null && (mayBlock || !(hasMessages && hasTimers));
    return name !== null && mayExcuse && this.#losesMessage(local) ? `${name} loses` : name;
  }

  #probe(locals: readonly Local[], shared: Shared, outage: readonly string[]): MissedGoal | null {
    const run = new FaultFreeRun(this.#model, NO_GOAL, locals, shared.history, outage);
    const { hasMessages, hasTimers, hasStartup, ignoresRequests } = this.#readNodes();
    // Servers can also elect a leader through a lease in a service.
    const mayCoordinate = hasMessages || (hasTimers && this.#workloadChecker.servers.length > 1);
    const mayNeedHandshake = mayCoordinate && (ignoresRequests || !this.#canReplyToAll);
    const probed = this.#workloadChecker.probe(run, {
      clients: this.#createClients(),
      servesAtOnce: !hasStartup && !mayNeedHandshake && !this.#hasExtraRequests,
      mayHaveLostReply: (client) => outage.length > 0 || this.#mayHaveLostReply(client, locals, shared),
    });
    const check = new ProgressCheck(probed);
    const result = probed.execute(check.judge(this.rule));
    this.#needsHistory ||= check.hasExcused;
    this.hasLeft ||= run.hasLeft;
    if (run.hasLeft) return null;
    if (probed.error !== null) return { property: probed.error, miss: run.summarize() };
    if ('problem' in result)
      return { property: this.rule, explanation: `${describeStall(result)}.`, miss: run.summarize() };
    if (isExcuse(result) || !(isExcuse(this.judgement) || this.judgement?.status === 'held'))
      this.judgement = result;
    const { settling } = this.#workloadChecker;
    if (settling === null || this.rule === RECOVERY_RULE) return null;
    return this.#workloadChecker.readFinally(
      this.#model,
      locals,
      shared.history,
      this.#listPassed(settling),
      outage,
    );
  }

  /**
   * Nodes that cooperate can lose any reply when a timeout changes their leader. A crash or a lost message affects only
   * the protocol's own requests, because the probes begin later.
   */
  #mayHaveLostReply(client: string, locals: readonly Local[], { crashesLeft, lossesLeft }: Shared): boolean {
    const { reactions, isLossy, limits } = this.#model;
    const { network, requests } = reactions.cluster.protocol;
    const { hasMessages, hasTimers } = this.#readNodes();
    if (hasMessages && hasTimers) return true;
    if (indexOfClient(client) >= requests.length) return false;
    if (crashesLeft < limits.crashes || lossesLeft < (limits.losses ?? 0)) return true;
    // On these networks, a state does not show which messages have arrived.
    if (network.duplicating || network.ordered) return isLossy && hasMessages;
    return locals.some((local) => this.#losesMessage(local));
  }

  #readNodes() {
    // A run that is repeated for a counterexample must get the same verdict.
    if (this.#budget.isEnforced) this.#ofNodes = { ...this.#model.reactions.ofNodes };
    return this.#ofNodes;
  }

  /** Whether a default client may be owed a reply. The states of the nodes need not show that. */
  #awaitsReply(shared: Shared): boolean {
    if (this.rule !== RECOVERY_RULE || this.#model.reactions.cluster.protocol.client !== null) return false;
    return shared.history.calls.some(
      ({ client, reply }) => reply === null && !this.#mayHaveLostReply(client, [], shared),
    );
  }

  /** Whether a message in flight to this process is lost when a run without faults begins. */
  #losesMessage({ queue }: Local): boolean {
    return queue.some((message) => this.#model.mayLose(message));
  }

  /** Without a workload, the service of a protocol is to reach its goals. */
  #reachGoals(locals: readonly Local[], { history }: Shared, outage: readonly string[]): MissedGoal | null {
    const { reactions, limits } = this.#model;
    this.#goals ??= reactions.cluster.protocol.properties.filter(
      (one) => isLiveness(one) && !isTransient(reactions, one),
    );
    for (const goal of this.#goals) {
      const run = new FaultFreeRun(
        this.#model,
        goal,
        locals,
        limits.isHistoryVisible ? history : null,
        outage,
      );
      const miss = run.simulate(this.#listPassed(goal));
      const explanation = `The cluster did not reach this goal${describeAway(outage)}.`;
      if (miss !== null) return { property: run.error ?? goal.name, explanation, miss };
      this.hasLeft ||= run.hasLeft;
      if (!run.hasLeft) this.judgement = held(this.rule);
    }
    return null;
  }

  /** A run that is repeated for a counterexample must not end early. */
  #listPassed(goal: ProtocolProperty): Set<string> {
    return this.#budget.isEnforced ? memoize(this.#passed, goal, () => new Set()) : new Set();
  }

  #scanStates(
    search: ProtocolSearch,
    first: 'early' | 'late',
    combinations: Combinations,
    limit: number,
  ): SearchPath | null {
    const { length } = search.states;
    for (let count = 0; count < length && this.#budget.spent <= limit; count += 1) {
      const state = search.states[first === 'early' ? count : length - 1 - count]!;
      if (state.isOutside) continue;
      const sets = state.leaves.map(({ locals }) => locals);
      const stuck = this.#findStuck(combinations, sets, state.shared, limit);
      if (stuck !== null) return search.findPath(state, stuck);
    }
    return null;
  }

  #sampleRandomRuns(limit: number): SearchPath | null {
    const prng = new Prng(1);
    const beginnings = [...this.#model.listBeginnings()];
    const singletons = new IdSets<Local>();
    for (let runs = 0; runs < RANDOM_RUNS.count; runs += 1) {
      const beginning = prng.pick(beginnings) as Beginning;
      const transitions: LocalTransition[] = [];
      let step = takeRandomStep(this.#model, beginning.world, prng);
      for (
        ;
        step !== null && transitions.length < RANDOM_RUNS.steps;
        step = takeRandomStep(this.#model, step.world, prng)
      ) {
        if (this.#budget.spent > limit) return null;
        this.#budget.spend(COSTS.move);
        transitions.push(step.transition);
        const { locals, shared } = step.world;
        const sets = locals.map((local) => singletons.of([local]));
        if (this.#findStuck(this.#shapes, sets, shared, limit) !== null) return { beginning, transitions };
      }
    }
    return null;
  }

  /** Returns a new combination of these sets from which the cluster does not recover, or null. */
  #findStuck(
    combinations: Combinations,
    sets: readonly IdSet<Local>[],
    shared: Shared,
    limit: number,
  ): Local[] | null {
    let isStuck = false;
    this.#budget.spend(COSTS.knownStep);
    const needsHistory = this.#needsHistory || this.#awaitsReply(shared);
    const last = combinations.find(sets, { id: needsHistory ? shared.id + 1 : 0 }, (locals) => {
      isStuck = this.checkFrom(locals, shared) !== null;
      return isStuck || this.#budget.spent > limit;
    });
    return isStuck ? last : null;
  }
}

/** Returns a function that creates the probing clients of one run. */
function prepareClients(model: ProtocolModel, checker: WorkloadChecker): () => ProbedRunOptions['clients'] {
  const { protocol, nodes } = model.reactions.cluster;
  const { workload } = protocol;
  if (typeof workload !== 'object' || workload === null) {
    const probes = listScriptedProbes(checker);
    return () => {
      const clients = checker.createClients();
      return {
        next: clients.next,
        ended: (_, call, reply) => clients.ended(-1, call, reply),
        listProbes: () => probes,
        scenario: () => probes.map((probe) => () => probe),
      };
    };
  }
  // A later request of a client may be legal only after its earlier ones, but any new client may send a first one.
  // It may also repeat that one after an error, because its chart may then have moved on to a node that works.
  const firsts = listClients(protocol).flatMap((own): WorkloadOptions['operations'] => {
    const first = nextRequest(own, []);
    if (first === null || checker.listOperations(first).length === 0) return [];
    return [({ replies }) => (replies.every(({ type }) => type === 'error') ? first.request : null)];
  });
  const extended = workloadOf({
    ...protocol,
    workload: { ...workload, operations: [...workload.operations, ...firsts] },
  });
  return () => extended.clients({ prng: new Prng(1), count: 0, nodes: () => nodes });
}

/** The different requests of the workload that the protocol's clients send, as far as they need no earlier reply. */
function listScriptedProbes(checker: WorkloadChecker): Probe[] {
  const probes = new Map<string, Probe>();
  for (const { node, request: original } of checker.scriptedCalls) {
    const request = checker.workload.toProbe?.(original) ?? original;
    const [operation] = checker.listOperations({ node, request });
    if (operation === undefined) continue;
    const { type, ...fields } = request;
    const detail =
      operation.key === undefined ? JSON.stringify(fields) : `of key ${JSON.stringify(operation.key)}`;
    probes.set(`${type} ${detail}`, { request, operation, ...(detail !== '{}' && { variant: detail }) });
  }
  return [...probes.values()];
}

/** The active states of a node's machines, their flags, and which of their other fields are empty. */
function nameShape({ snapshots }: ProcessState): string {
  const shapeOf = (field: unknown) =>
    typeof field === 'object' && field !== null ? Object.keys(field).length > 0 : Boolean(field);
  return fingerprint(
    [...snapshots.values()].map(({ value, context }) => [value, Object.values(context ?? {}).map(shapeOf)]),
  );
}
