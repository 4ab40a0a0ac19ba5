import { listClients, type WorkloadOptions } from '../../../core/maelstrom/protocol/definition.ts';
import { eventually } from '../../../core/maelstrom/protocol/properties.ts';
import { Prng } from '../../../core/util/prng.ts';
import { listOutages, MAX_OUTAGES } from '../../faults/outage.ts';
import { fingerprint } from '../../search/digest.ts';
import { CalmLoad } from '../../workloads/calm-load.ts';
import {
  describeAway,
  describeStall,
  findWaitingClient,
  findWaiver,
  owesEveryReply,
  type ProgressRule,
  RECOVERY_RULE,
  TOLERANCE_RULE,
} from '../../workloads/progress.ts';
import { nextRequest } from '../../workloads/requests.ts';
import { isLiveness, type ProtocolProperty, workloadOf } from '../../workloads/user-protocol.ts';
import { held, isExcuse, type Judgement } from '../../workloads/verdict.ts';
import type { Call } from '../../workloads/workload.ts';
import { type Budget, COSTS } from './budget.ts';
import type { Load } from './calm-run.ts';
import { Combinations } from './combinations.ts';
import {
  classifyForFaultFreeRun,
  FaultFreeRun,
  isTransient,
  mayStartFaultFreeRun,
} from './fault-free-run.ts';
import type { Beginning, Local, LocalTransition, ProtocolModel, Shared } from './model.ts';
import { takeRandomStep } from './random-step.ts';
import type { ProcessState } from './reactions.ts';
import type { ProtocolSearch, SearchPath } from './search.ts';
import { type IdSet, IdSets } from './tables.ts';
import type { MissedGoal, WorkloadChecker } from './workload-checker.ts';

/**
 * Applies the rule of progress to the states of a search. The load consists of the protocol's own requests, or of the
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
const COMPLETE_SEARCH_ALLOWANCE = { share: 1, most: 100_000 };
const RANDOM_RUNS = { count: 100, steps: 200 };
/** A run without faults needs a goal, but only the replies count. */
const NO_GOAL = eventually(RECOVERY_RULE, () => true);
/** In a burst, all clients send one request at the same moment. */
const AT_ONCE = { ticks: 1, shares: [1], gapsMs: [0] };
/** For a user's own workload. The second burst has the operations that depend on a reply. */
const OWN_LOAD = { bursts: 2, clients: 3 };

export class ProgressChecker {
  readonly rule: ProgressRule;
  /** Whether a run has started from every state. */
  isComplete = false;
  /** A doubtful excuse of any run, or else the best result so far; null if no state has required progress. */
  judgement: Judgement | null = null;
  /** What some run did not require, by its text. */
  readonly waivers = new Map<string, Judgement>();
  /** Whether a run has left the assumption. */
  hasLeft = false;
  /** Whether there were too many outages to try all of them. */
  hasSampledOutages = false;
  readonly #model: ProtocolModel;
  readonly #workloadChecker: WorkloadChecker;
  readonly #budget: Budget;
  readonly #createLoad: (hasOpenCalls: boolean) => Load;
  readonly #shapes: Combinations;
  /** For each goal, the situations from which it is known to be reached. */
  readonly #passed = new Map<ProtocolProperty, Set<string>>();
  readonly #outages = new Map<string, readonly (readonly string[])[]>();
  #goals: readonly ProtocolProperty[] | undefined;
  /** Whether a verdict has depended on the history, so that equal nodes with another history need their own run. */
  #needsHistory: boolean;
  /** What the steps of the nodes have shown so far. */
  #ofNodes = { hasMessages: false, hasPeerMessages: false, hasTimers: false };
  #spent = 0;

  /** One checker for each rule that the protocol claims. */
  static list(model: ProtocolModel, workloadChecker: WorkloadChecker, budget: Budget): ProgressChecker[] {
    const { protocol, nodes } = model.reactions.cluster;
    const hasRequests = listScriptedCalls(workloadChecker).length > 0;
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
    this.#createLoad = prepareLoad(model, workloadChecker);
    this.#needsHistory =
      rule === TOLERANCE_RULE && (model.limits.isHistoryVisible || workloadChecker.settling !== null);
    const shapes = new Map<ProcessState, string>();
    this.#shapes = new Combinations((local) =>
      mayStartFaultFreeRun(model, local)
        ? `${local.isDown} ${shapes.getOrInsertComputed(local.state, () => nameShape(local.state))}`
        : null,
    );
  }

  /**
   * Returns the path to a state from which the cluster does not recover; null if the allowance has found none.
   * @param isLast whether the search will add no further states
   */
  findMiss(search: ProtocolSearch, isLast: boolean): SearchPath | null {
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
    if (waiver !== null) {
      this.#noteWaivers([waiver]);
      return null;
    }
    for (const outage of this.rule === RECOVERY_RULE ? [down] : this.#listOutages(down)) {
      if (this.#workloadChecker.servers.every((name) => outage.includes(name))) continue;
      this.#budget.spend(COSTS.faultFreeRun);
      const miss =
        protocol.workload === null
          ? this.#reachGoals(locals, shared, outage)
          : this.#runLoad(locals, shared, outage);
      if (miss !== null) return miss;
    }
    return null;
  }

  #listOutages(down: readonly string[]): readonly (readonly string[])[] {
    const { nodes, protocol } = this.#model.reactions.cluster;
    const outages = this.#outages.getOrInsertComputed(down.join(), () => listOutages(protocol, nodes, down));
    this.hasSampledOutages ||= outages.length >= MAX_OUTAGES;
    return outages;
  }

  #noteWaivers(waivers: readonly Judgement[]): void {
    for (const waiver of waivers) if (waiver.status === 'waived') this.waivers.set(waiver.text, waiver);
  }

  /** A lost message is a fault, so a state without one needs its own run. */
  #classify(local: Local): string | null {
    const name = classifyForFaultFreeRun(this.#model, local);
    const mayMatter = this.#model.reactions.cluster.protocol.client === null && !this.#mayBeLate();
    return name !== null && mayMatter && this.#losesMessage(local) ? `${name} loses` : name;
  }

  #runLoad(locals: readonly Local[], shared: Shared, outage: readonly string[]): MissedGoal | null {
    const checker = this.#workloadChecker;
    const hadFaults = outage.length > 0 || this.#hadFaults(locals, shared);
    const hasModel = checker.workload.mustWait !== undefined;
    const perform = (goal: ProtocolProperty) => {
      const run = new FaultFreeRun(this.#model, goal, locals, shared.history, outage);
      if (!hasModel && goal === NO_GOAL) run.forgetCalls();
      const calm = checker.createCalmRun(
        run,
        this.#createLoad(hasModel && shared.history.calls.some(({ reply }) => reply === null)),
        { hadFaults, owesEveryReply: outage.length === 0 && this.#owesEveryReply },
      );
      const load = new CalmLoad(calm);
      const result = calm.execute(load.judge(this.rule));
      return { run, result, error: calm.findError(), hasExcused: load.hasExcused };
    };
    const { run, result, error, hasExcused } = perform(NO_GOAL);
    this.#needsHistory ||= hasExcused;
    this.hasLeft ||= run.hasLeft;
    if (run.hasLeft) return null;
    if (error !== null) return { property: error, miss: run.summarize() };
    // A violation of safety can cause a hang, or excuse one.
    const violation =
      hasModel && (hasExcused || 'problem' in result) && checker.findViolationOfLoad(run.history);
    if (violation) return { ...violation, miss: run.summarize() };
    if ('problem' in result) {
      for (const invariant of this.#model.reactions.cluster.protocol.properties) {
        const repeated = invariant.kind === 'always' ? perform(invariant).run : null;
        if (repeated?.firstUnmet)
          return { property: invariant.name, miss: repeated.summarize(repeated.firstUnmet) };
      }
      return {
        property: this.rule,
        explanation: `${describeStall(result)}.`,
        miss: { ...run.summarize(), waitingClient: findWaitingClient(result), ifIgnored: result.ifIgnored },
      };
    }
    const [judgement = null, ...waivers] = result;
    this.#noteWaivers(waivers);
    if (isExcuse(judgement) || !isExcuse(this.judgement)) this.judgement = judgement;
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

  get #owesEveryReply(): boolean {
    return owesEveryReply(this.#model.reactions.cluster.protocol) && !this.#model.limits.losses;
  }

  /** Whether a fault may lie on the way to a state. */
  #hadFaults(locals: readonly Local[], { crashesLeft, lossesLeft }: Shared): boolean {
    const { reactions, isLossy, limits } = this.#model;
    const { network, client } = reactions.cluster.protocol;
    if (this.#mayBeLate() || crashesLeft < limits.crashes || lossesLeft < (limits.losses ?? 0)) return true;
    // On these networks, a state does not show which messages have arrived.
    if (network.duplicating || network.ordered)
      return isLossy && (this.#ofNodes.hasPeerMessages || client !== null);
    return locals.some((local) => this.#losesMessage(local));
  }

  /** Whether a timer can fire while a message is under way. A state does not show whether that has happened. */
  #mayBeLate(): boolean {
    // A run that is repeated for a counterexample must get the same verdict.
    if (this.#budget.isEnforced) this.#ofNodes = { ...this.#model.reactions.ofNodes };
    return this.#ofNodes.hasMessages && this.#ofNodes.hasTimers;
  }

  /** Whether a default client may be owed a reply. The states of the nodes need not show that. */
  #awaitsReply(shared: Shared): boolean {
    const { client, mayIgnoreRequests } = this.#model.reactions.cluster.protocol;
    if (this.rule !== RECOVERY_RULE || client !== null || mayIgnoreRequests) return false;
    const isOpen = shared.history.calls.some(({ reply }) => reply === null);
    return isOpen && (this.#owesEveryReply || !this.#hadFaults([], shared));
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
    return this.#budget.isEnforced ? this.#passed.getOrInsertComputed(goal, () => new Set()) : new Set();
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
      while (step !== null && transitions.length < RANDOM_RUNS.steps) {
        if (this.#budget.spent > limit) return null;
        this.#budget.spend(COSTS.move);
        transitions.push(step.transition);
        const { locals, shared } = step.world;
        const sets = locals.map((local) => singletons.of([local]));
        if (this.#findStuck(this.#shapes, sets, shared, limit) !== null) return { beginning, transitions };
        step = takeRandomStep(this.#model, step.world, prng);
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

/** Returns a function that creates the load of one run. */
function prepareLoad(model: ProtocolModel, checker: WorkloadChecker): (hasOpenCalls: boolean) => Load {
  const { protocol } = model.reactions.cluster;
  const { workload } = protocol;
  if (typeof workload !== 'object' || workload === null) {
    const calls = listScriptedCalls(checker);
    return () => {
      const clients = checker.createClients();
      return {
        clients: {
          next: (client) => calls[client % calls.length]!,
          ended: (_, call, reply) => clients.ended(-1, call, reply),
        },
        bursts: { ...AT_ONCE, count: 1, clients: calls.length },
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
  const operations = [...workload.operations, ...firsts];
  const extended = workloadOf({ ...protocol, workload: { ...workload, operations } });
  // With more clients than servers, two requests meet at one of them.
  const clients = Math.max(OWN_LOAD.clients, checker.servers.length + 1);
  const count = Math.max(OWN_LOAD.bursts, Math.ceil(operations.length / clients));
  // In a burst, one operation may unblock a forgotten request, and the next one block it again.
  return (hasOpenCalls) => ({
    clients: extended.clients({
      prng: new Prng(1),
      count: 0,
      nodes: () => checker.servers,
      takesTurns: true,
    }),
    bursts: { ...AT_ONCE, count, clients, singles: hasOpenCalls ? operations.length : 0 },
  });
}

/** The requests of the workload that the protocol's clients send, as far as they need no earlier reply. */
function listScriptedCalls(checker: WorkloadChecker): Call[] {
  return checker.scriptedCalls.flatMap(({ node, request: original }) => {
    const request = checker.workload.toRepeatable?.(original) ?? original;
    const [operation] = checker.listOperations({ node, request });
    if (operation === undefined) return [];
    const { type: _, ...fields } = request;
    const detail =
      operation.key === undefined ? JSON.stringify(fields) : `of key ${JSON.stringify(operation.key)}`;
    return { node, request, operation, variant: detail === '{}' ? undefined : detail };
  });
}

/** The active states of a node's machines, their flags, and which of their other fields are empty. */
function nameShape({ snapshots }: ProcessState): string {
  const shapeOf = (field: unknown) =>
    typeof field === 'object' && field !== null ? Object.keys(field).length > 0 : Boolean(field);
  return fingerprint(
    [...snapshots.values()].map(({ value, context }) => [value, Object.values(context ?? {}).map(shapeOf)]),
  );
}
