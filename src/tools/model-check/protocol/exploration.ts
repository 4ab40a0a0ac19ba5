import { residentBytes } from '../../../core/platform/memory.ts';
import { UsageError } from '../../../core/util/usage.ts';
import { HistoryNeeded, isLiveness, type ProtocolProperty } from '../../workloads/user-protocol.ts';
import type { Progress } from '../result.ts';
import { BATCH, type Budget, COSTS } from './budget.ts';
import type { History } from './clients.ts';
import { Combinations } from './combinations.ts';
import { type Counterexample, findDroppedCopy, type PathWithWorlds, shrink } from './counterexample.ts';
import {
  classifyForFaultFreeRun,
  FaultFreeRun,
  isTransient,
  mayStartFaultFreeRun,
} from './fault-free-run.ts';
import type { LimitsRequest, Local, ProtocolModel, ProtocolWorld } from './model.ts';
import { findError } from './model.ts';
import { listNeededFaults } from './needed-faults.ts';
import type { InternedMessage } from './processes.ts';
import { ProgressChecker } from './progress-checker.ts';
import { CutOff } from './reactions.ts';
import { SafetyChecker } from './safety.ts';
import { errorOf, NO_DECOUPLING, ProtocolSearch, type SearchPath, type SearchState } from './search.ts';
import type { ReachableStates } from './symbolic/reachable-states.ts';
import { SymbolicSearch } from './symbolic/search.ts';
import { type MissedGoal, type RunViolation, WorkloadChecker } from './workload-checker.ts';

/** What ends a search early. Null if it has found nothing. */
type Finding = Counterexample | LimitsRequest | null;

/** A liveness property or the final reads, with what is known to reach it. */
type Goal = {
  readonly property: ProtocolProperty;
  readonly combinations: Combinations;
  readonly passed: Set<string>;
};

const LATE_TIMERS =
  'In the run without faults, a timer is slightly late if the same timer of another node is due soon after it, so both nodes act at once. To break that symmetry, use random delays, or ones that differ by a third or more.';

/** The maximum length of a run. It is limited because restoring a node's state may need a replay of all its steps. */
const MAX_RUN_LENGTH = 2000;
/** Timers without a bound probably reach every bound on copies, so such a search is repeated only while it is small. */
const MAX_REPEATED_STATES = 10_000;
/**
 * The limits for continuing the explicit search after the symbolic one: the size of the cluster's state space, and the
 * additional work.
 */
const RECOVERY_SEARCH_LIMITS = { states: 50_000, work: 200_000 };

/**
 * Checks all properties in one model. Its tables hold the ids that this model gives to local states and histories, so
 * other limits need a new exploration. Only the reactions of the nodes, which no limit affects, are shared.
 */
export class Exploration {
  readonly model: ProtocolModel;
  readonly safety: SafetyChecker;
  readonly workloadChecker: WorkloadChecker;
  readonly progressCheckers: readonly ProgressChecker[];
  /** The liveness properties that were false in some state. */
  readonly exercised = new Set<ProtocolProperty>();
  /** Those for which some run without faults has stayed inside the assumption until its verdict. */
  readonly decided = new Set<ProtocolProperty>();
  readonly #budget: Budget;
  readonly #overflow: CutOff | null;
  #goals: readonly Goal[];
  readonly #transientGoals: Goal[] = [];
  #search: ProtocolSearch | null = null;
  /** The number of states of the cluster, if the symbolic search has found them all. */
  #reachableCount: number | null = null;

  /** @param overflow why this model has room for more copies than an earlier one */
  constructor(model: ProtocolModel, budget: Budget, overflow: CutOff | null) {
    const { cluster } = model.reactions;
    this.model = model;
    this.#budget = budget;
    this.#overflow = overflow;
    this.safety = new SafetyChecker(cluster, model.histories, () => budget.spend(COSTS.knownStep));
    this.workloadChecker = new WorkloadChecker(cluster);
    const isStage = model.limits.stage !== null;
    this.progressCheckers = isStage ? [] : ProgressChecker.list(model, this.workloadChecker, budget);
    const settling = isStage ? null : this.workloadChecker.settling;
    const properties = [...cluster.protocol.properties.filter(isLiveness), ...(settling ? [settling] : [])];
    this.#goals = properties.map((property) => this.#createGoal(property));
  }

  get progress(): Progress {
    const { states = [], work = 0, depth = 0, expanded = 0 } = this.#search ?? {};
    return {
      states: this.#reachableCount ?? states.length,
      steps: work,
      depth,
      open: states.length - expanded,
      // Most polls show nothing, and this takes a system call.
      get bytes() {
        return residentBytes();
      },
    };
  }

  /**
   * @returns a counterexample, a request for a model with other limits, or null if no run violates a property
   * @throws CutOff
   */
  run(): Finding {
    try {
      let found = this.#checkBeginnings() ?? this.#explore();
      for (const goal of this.#transientGoals) found ??= this.#exploreUntil(goal);
      return found ?? this.#requestDownNodes() ?? this.#requestCopies(this.model.overflow);
    } catch (error) {
      // Only an exception can stop the user's property, which has asked for a history that this model lacks.
      if (error instanceof HistoryNeeded) return { changes: { isHistoryVisible: true } };
      throw error;
    }
  }

  #checkBeginnings(): Counterexample | null {
    const broken: (string | undefined)[] = [];
    for (const beginning of this.model.listBeginnings()) {
      this.#budget.spend(COSTS.knownStep);
      const error = findError(beginning.starts);
      const run = { beginning, transitions: [], worlds: [beginning.world] };
      if (error) return { property: error, run, miss: null };
      broken.push(this.model.limits.constraint?.findBrokenIn(beginning.world.locals));
    }
    if (!broken.includes(undefined))
      throw new UsageError(
        `"${broken[0]}" is false at the start`,
        'it must return true for the initial state',
      );
    return null;
  }

  /** A property that reads `down` needs nodes that stay down, because it never sees those that restart at once. */
  #requestDownNodes(): LimitsRequest | null {
    const { crashes, restarts } = this.model.limits;
    const recovers =
      crashes > 0 && this.model.reactions.cluster.nodes.some((_, node) => this.model.recovers(node));
    const isNeeded = recovers && restarts === 'at once' && this.safety.view.readsDown;
    return isNeeded ? { changes: { restarts: 'at once or never' } } : null;
  }

  #requestCopies(refused: InternedMessage | null): LimitsRequest | null {
    return refused && { changes: { copies: 2 * this.model.limits.copies }, refused };
  }

  /**
   * One batch without decoupling finds shallow bugs with their plainest traces. That search also takes over if a single
   * node has too many states.
   */
  #explore(): Finding {
    const plain = this.#createSearch(false);
    const shallow = this.#exploreBatch(plain);
    if (shallow !== null || plain.isComplete) return shallow ?? this.#checkRecovery(plain, true);
    const found = this.#exploreAll(this.#createSearch(true));
    return found === NO_DECOUPLING ? this.#exploreAll(plain) : found;
  }

  /** The symbolic search and the check of recovery get a turn whenever the work of the explicit one has doubled. */
  #exploreAll(search: ProtocolSearch): Finding {
    const { edgesPerMove } = this.#budget.options;
    let symbolic =
      this.model.limits.stage === null && SymbolicSearch.supports(this.model)
        ? new SymbolicSearch(this.model, this.#maxStates, () => this.#budget.spend(COSTS.poll))
        : null;
    let nextTurn = 0;
    while (!search.isComplete) {
      const isTurn = search.work >= nextTurn;
      if (isTurn) {
        nextTurn = 2 * search.work + BATCH;
        const reachable = symbolic?.advance(edgesPerMove * (search.work + BATCH));
        if (reachable) return this.#checkReachable(reachable) ?? this.#finishForRecovery(search);
        if (symbolic?.hasFailed) symbolic = null;
      }
      const found = this.#exploreBatch(search) ?? (isTurn ? this.#checkRecovery(search, false) : null);
      if (found !== null) return found;
    }
    return this.#checkRecovery(search, true);
  }

  /**
   * Recovery starts from the states of an explicit search. So if the symbolic one has found few states, this lets the
   * explicit one go on to its end, without checking safety again, and then checks recovery.
   */
  #finishForRecovery(search: ProtocolSearch): Finding {
    const isSmall = this.#reachableCount! <= RECOVERY_SEARCH_LIMITS.states;
    const end = search.work + (this.progressCheckers.length > 0 && isSmall ? RECOVERY_SEARCH_LIMITS.work : 0);
    while (!search.isComplete && search.work < end) {
      this.#budget.spend(COSTS.move);
      const request = search.advance();
      if (request !== null) return request;
    }
    return this.#checkRecovery(search.states.length > 0 ? search : this.#search!, true);
  }

  /** @param isLast whether the search will add no further states */
  #checkRecovery(search: ProtocolSearch, isLast: boolean): Finding {
    for (const checker of this.progressCheckers) {
      const path = checker.findMiss(search, isLast);
      if (path !== null)
        return this.#explainMiss(path, ({ locals, shared }) => checker.checkFrom(locals, shared));
    }
    return null;
  }

  #checkReachable(reachable: ReachableStates): Counterexample | null {
    this.#reachableCount = reachable.countStates();
    const failure = reachable.findFailure();
    if (failure !== null) return this.#explainViolation(failure);
    const unsafe =
      reachable.findShared(({ history }) => this.workloadChecker.findViolation(history) !== null) ??
      this.safety.findViolationIn(reachable);
    return unsafe && this.#explainViolation(reachable.findPath(unsafe));
  }

  /** Whether this search has room for more copies than an earlier one, and will probably fill that, too. */
  get #isLikelyToOverflowAgain(): boolean {
    return this.#overflow !== null && this.model.hasUnboundedTimeouts;
  }

  get #maxStates(): number {
    return this.#isLikelyToOverflowAgain ? MAX_REPEATED_STATES : this.#budget.options.maxStates;
  }

  /** Safety comes first, because a liveness failure often only follows from an unsafe state. */
  #exploreBatch(search: ProtocolSearch): Finding {
    const firstNew = search.states.length;
    const end = search.work + this.#budget.options.batch;
    const ended =
      this.#advanceUntil(search, end, (state) => {
        const known = this.#countVerdicts();
        const found = this.#checkSafety(search, state);
        if (firstNew > 0 && this.#countVerdicts() > known) search.prefer(state);
        return found;
      }) ?? this.#requestDownNodes();
    if (ended !== null) return ended;
    for (const state of search.states.slice(firstNew)) {
      for (const goal of this.#goals) {
        const path = this.#findMiss(search, state, goal);
        if (path === null) continue;
        if (!isTransient(this.model.reactions, goal.property)) return this.#explainMissedGoal(path, goal);
        this.#goals = this.#goals.filter((other) => other !== goal);
        this.#transientGoals.push(this.#createGoal(goal.property));
      }
    }
    return null;
  }

  #countVerdicts(): number {
    return this.safety.evaluations + this.workloadChecker.verdicts.size;
  }

  /** Explores the histories in which a transient goal has not held yet. */
  #exploreUntil(goal: Goal): Finding {
    const search = this.#createSearch(false);
    return this.#advanceUntil(search, Number.POSITIVE_INFINITY, (state) => {
      state.isOpen &&= !this.#holds(goal, anyCombination(state), state.shared.history);
      const path = this.#findMiss(search, state, goal);
      return path && this.#explainMissedGoal(path, goal);
    });
  }

  /** Advances a search until its `work` reaches `end`, and checks each new state. */
  #advanceUntil(search: ProtocolSearch, end: number, check: (state: SearchState) => Finding): Finding {
    let found: Finding = null;
    while (found === null && search.work < end && !search.isComplete) {
      const known = search.states.length;
      if (known > 0 || this.#search === null) this.#search = search;
      if (known > this.#budget.options.maxStates) throw new CutOff('it has reached the limit on states');
      if (this.#isLikelyToOverflowAgain && known > MAX_REPEATED_STATES) throw this.#overflow;
      if (search.depth > MAX_RUN_LENGTH) throw new CutOff(`a run has more than ${MAX_RUN_LENGTH} steps`);
      this.#budget.spend(COSTS.move);
      found = search.advance();
      for (const state of search.states.slice(known)) found ??= check(state);
    }
    return found;
  }

  #checkSafety(search: ProtocolSearch, state: SearchState): Counterexample | null {
    const { history } = state.shared;
    const isFailure = errorOf(state) !== null || this.workloadChecker.findViolation(history) !== null;
    const combination = isFailure ? anyCombination(state) : this.safety.findViolation(state.leaves, history);
    return combination && this.#explainViolation(search.findPath(state, combination));
  }

  #explainViolation(path: SearchPath): Counterexample {
    this.#budget.isEnforced = false;
    const run = shrink(this.model, path, (one) => this.findSafetyFailure(one) !== null);
    const failure = this.findSafetyFailure(run)!;
    const fails = (other: PathWithWorlds) => this.findSafetyFailure(other)?.property === failure.property;
    return { ...failure, run, miss: null, needs: listNeededFaults(this.model, run, fails, false) };
  }

  findSafetyFailure({ beginning, transitions, worlds }: PathWithWorlds): RunViolation | null {
    const error = findError(beginning.starts, transitions);
    if (error) return { property: error };
    for (const { locals, shared, duplicable } of worlds) {
      const violation = this.workloadChecker.findViolation(shared.history);
      if (violation !== null) return violation;
      const broken = this.safety.findBroken(locals, shared.history, () => duplicable);
      if (broken !== undefined) return { property: broken.name };
    }
    return null;
  }

  #findMiss(search: ProtocolSearch, state: SearchState, goal: Goal): SearchPath | null {
    if (state.isOutside) return null;
    const sets = state.leaves.map(({ locals }) => locals);
    const { history } = state.shared;
    const combination = goal.combinations.find(
      sets,
      this.#needsHistory(goal) ? history : this.model.histories.empty,
      (locals) => this.#checkGoal(goal, locals, history) !== null,
    );
    return combination && search.findPath(state, combination);
  }

  #needsHistory({ property }: Goal): boolean {
    return this.model.limits.isHistoryVisible || property === this.workloadChecker.settling;
  }

  #holds({ property }: Goal, locals: readonly Local[], history: History): boolean {
    return new FaultFreeRun(this.model, property, locals, history).holds;
  }

  #checkGoal(goal: Goal, locals: readonly Local[], history: History): MissedGoal | null {
    const { property, passed } = goal;
    this.#budget.spend(COSTS.move);
    if (property === this.workloadChecker.settling)
      return this.workloadChecker.readFinally(this.model, locals, history, passed);
    const createRun = () =>
      new FaultFreeRun(this.model, property, locals, this.#needsHistory(goal) ? history : null);
    const run = createRun();
    if (!run.holds) this.exercised.add(property);
    const miss = run.simulate(passed);
    if (!run.hasLeft || (property.kind === 'eventually' && run.lastHeld >= 0)) this.decided.add(property);
    if (miss !== null) return { property: run.error ?? property.name, miss };
    if (!run.hasMetCloseTimers || this.model.reactions.cluster.protocol.network.synchronous) return null;
    const late = createRun();
    late.hasLateTimers = true;
    const lateMiss = late.simulate(passed);
    return lateMiss && { property: late.error ?? property.name, miss: lateMiss, explanation: LATE_TIMERS };
  }

  #explainMissedGoal(path: SearchPath, goal: Goal): Finding {
    return this.#explainMiss(path, ({ locals, shared }, { worlds }) => {
      const hasHeld = () => worlds.some((world) => this.#holds(goal, world.locals, world.shared.history));
      return this.#transientGoals.includes(goal) && hasHeld()
        ? null
        : this.#checkGoal({ ...goal, passed: new Set() }, locals, shared.history);
    });
  }

  /** @param simulate makes the run without faults that follows a run */
  #explainMiss(
    path: SearchPath,
    simulate: (last: ProtocolWorld, run: PathWithWorlds) => MissedGoal | null,
  ): Finding {
    this.#budget.isEnforced = false;
    const findMiss = (run: PathWithWorlds) => {
      const last = run.worlds.at(-1)!;
      return last.locals.every((local) => mayStartFaultFreeRun(this.model, local))
        ? simulate(last, run)
        : null;
    };
    const run = shrink(this.model, path, (one) => findMiss(one) !== null);
    const dropped = findDroppedCopy(this.model, run);
    if (dropped !== null) return this.#requestCopies(dropped);
    const missed = findMiss(run)!;
    const fails = (other: PathWithWorlds) => findMiss(other)?.property === missed.property;
    return { ...missed, run, needs: listNeededFaults(this.model, run, fails, true) };
  }

  #createSearch(isDecoupled: boolean): ProtocolSearch {
    return new ProtocolSearch(this.model, isDecoupled, () => this.#budget.poll());
  }

  #createGoal(property: ProtocolProperty): Goal {
    const combinations = new Combinations((local) => classifyForFaultFreeRun(this.model, local));
    return { property, combinations, passed: new Set() };
  }
}

function anyCombination({ leaves }: SearchState): Local[] {
  return leaves.map(({ locals }) => locals.items[0]!);
}
