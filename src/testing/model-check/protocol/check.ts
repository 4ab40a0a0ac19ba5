import { monotonicMs } from '../../../host/clock.ts';
import { isMemoryNearlyFull, residentBytes } from '../../../host/memory.ts';
import { withoutConsole } from '../../../host/virtual-globals.ts';
import type { ProtocolDefinition } from '../../../maelstrom/protocol/definition.ts';
import { counted } from '../../../util/format.ts';
import { UsageError } from '../../../util/usage.ts';
import {
  checkReceivers,
  countNodes,
  HistoryNeeded,
  isLiveness,
  type ProtocolProperty,
} from '../../workloads/user-protocol.ts';
import type { Progress, SearchOptions } from '../result.ts';
import { CalmRun, classifyForCalmRun, isTransient, type Miss } from './calm-run.ts';
import { MAX_DRAWS } from './choices.ts';
import type { History } from './clients.ts';
import { Combinations } from './combinations.ts';
import { Constraint, ConstraintRefined } from './constraint.ts';
import { type Counterexample, followSteps, type ProtocolStep, type Run, shrink } from './counterexample.ts';
import { suggestBound } from './growth.ts';
import { type Limits, type Local, ProtocolModel, type World } from './model.ts';
import { createCluster, type Message } from './processes.ts';
import { CutOff, Nondeterminism, Reactions } from './reactions.ts';
import { SafetyChecker } from './safety.ts';
import { ClosureTooLarge, errorOf, type Path, ProtocolSearch, type SearchState } from './search.ts';
import type { ReachableStates } from './symbolic/reachable-states.ts';
import { SymbolicSearch } from './symbolic/search.ts';
import { type Violation, WorkloadChecker } from './workload-checker.ts';

/** The bounds of a search through a user's protocol. */
export type ProtocolBounds = {
  /** The number of nodes, which are named n1, n2 and so on. Default: 3, or as many as the requests name. */
  readonly nodes?: number;
  /** The number of crashes in one run. Default: 0. */
  readonly crashes?: number;
  /** How many timers may fire at each node before the faults end. Default: any number. */
  readonly timeouts?: number;
  /** How many messages the network loses in one run, whatever `lossy` says. Default: any number if it is lossy. */
  readonly losses?: number;
};

/** The options of `check` for a protocol. */
export type ProtocolCheckOptions = ProtocolBounds &
  Pick<SearchOptions, 'maxStates' | 'onProgress'> & {
    /**
     * So many moves are taken before liveness is checked in the new states.
     * @internal
     */
    readonly batch?: number;
    /**
     * The symbolic search may build so many edges for each move of the explicit one.
     * @internal
     */
    readonly edgesPerMove?: number;
  };

export type Conclusion =
  | { readonly type: 'holds' }
  | { readonly type: 'counterexample'; readonly counterexample: Counterexample }
  /** A `sometimes` property that never held, or a chart that is not deterministic. */
  | { readonly type: 'never' | 'nondeterminism'; readonly property: string }
  /** `advice` says which bound the search needs, if that is evident. */
  | { readonly type: 'cut off'; readonly reason: string; readonly advice: string | null };

/** A liveness property or the final reads, with what is known to reach it. */
type Goal = {
  readonly property: ProtocolProperty;
  readonly combinations: Combinations;
  readonly passed: Set<string>;
};

const BATCH = 1000;
/** This gives the symbolic search most of the time. */
const EDGES_PER_MOVE = 2000;
/** Each state of a node costs a replay of its history. */
const MAX_HISTORY = 2000;
/** The bound on equal messages in a queue starts low, and doubles while a run reaches it. */
const COPIES = { first: 3, most: 48 };
/** Timers without a bound probably reach every bound on copies, so such a search is repeated only while it is small. */
const MAX_REPEATED_STATES = 10_000;
/** The limits are checked after so much work or time. A step of a real actor counts more, and may take long. */
const POLL = { interval: 4096, intervalMs: 10, newStep: 32 };

/** One check of a protocol. */
export class ProtocolCheck {
  readonly options: ProtocolCheckOptions;
  readonly reactions: Reactions;
  model: ProtocolModel;
  readonly workloadChecker: WorkloadChecker;
  /** The liveness properties that were false in some state. */
  readonly exercised = new Set<ProtocolProperty>();
  #safety: SafetyChecker;
  #goals: readonly Goal[];
  #transientGoals: Goal[] = [];
  /** Why the search was repeated with room for more copies. */
  #overflow: CutOff | null = null;
  #search: ProtocolSearch | null = null;
  /** The number of states of the cluster, if the symbolic search has found them all. */
  #reachableCount: number | null = null;
  #work = 0;
  #polledMs = monotonicMs();
  #isSearching = false;

  constructor(protocol: ProtocolDefinition, options: ProtocolCheckOptions) {
    const nodes = Array.from(
      { length: options.nodes ?? countNodes(protocol) },
      (_, index) => `n${index + 1}`,
    );
    checkReceivers(protocol, nodes);
    const cluster = createCluster(protocol, nodes);
    const { crashes = 0, timeouts = Number.POSITIVE_INFINITY, losses = null } = options;
    this.options = options;
    this.reactions = new Reactions(cluster, (isNew) => this.#poll(isNew ? POLL.newStep : 1));
    this.model = new ProtocolModel(this.reactions, {
      crashes,
      timeouts,
      losses,
      copies: Math.max(COPIES.first, (options.timeouts ?? 0) + 1, (losses ?? 0) + 1),
      restarts: protocol.network.synchronous ? 'later' : 'at once',
      constraint: protocol.within && new Constraint(cluster),
      showsHistory: false,
    });
    this.workloadChecker = new WorkloadChecker(cluster);
    this.#safety = this.#createSafetyChecker();
    this.#goals = this.#createGoals();
  }

  get progress(): Progress {
    const { states = [], work = 0, depth = 0, expanded = 0 } = this.#search ?? {};
    return {
      states: this.#reachableCount ?? states.length,
      steps: work,
      depth,
      open: states.length - expanded,
      bytes: residentBytes(),
    };
  }

  /** The chart's log lines are dropped, because each step runs many times and out of order. */
  run(): Conclusion {
    try {
      return withoutConsole(() => this.#conclude());
    } catch (error) {
      if (error instanceof HistoryNeeded) return this.#showHistory().run();
      if (error instanceof ConstraintRefined) {
        if (this.model.limits.constraint?.readsDown) this.#changeLimits({ restarts: 'later' });
        return this.run();
      }
      if (error instanceof Nondeterminism) return { type: 'nondeterminism', property: error.message };
      if (error instanceof CutOff)
        return { type: 'cut off', reason: error.message, advice: error.advice ?? suggestBound(this.model) };
      throw error;
    }
  }

  /** Takes the steps of a trace, and returns what they violate. Null also if the protocol cannot take them. */
  replay(steps: readonly ProtocolStep[]): string | null {
    this.#showHistory();
    const restartsLater =
      this.model.restartsLater || steps.some(({ event }) => event.type === 'actorum.restart');
    this.#changeLimits({
      copies: Number.POSITIVE_INFINITY,
      restarts: restartsLater ? 'later' : 'at once or never',
    });
    const run = followSteps(this.model, steps);
    return (run && this.#findSafetyFailure(run))?.property ?? null;
  }

  /** Forgets all that was found without the full history. */
  #showHistory(): this {
    this.#changeLimits({ showsHistory: true });
    this.#safety = this.#createSafetyChecker();
    this.#goals = this.#createGoals();
    this.#transientGoals = [];
    return this;
  }

  #conclude(): Conclusion {
    const counterexample = this.#findCounterexample();
    this.#isSearching = false;
    this.reactions.verify(counterexample?.run.transitions.flatMap(({ reaction }) => reaction ?? []) ?? []);
    if (counterexample !== null) return { type: 'counterexample', counterexample };
    const { overdrawn } = this.reactions.choices;
    if (overdrawn !== null) {
      throw new CutOff(
        `a step of ${this.reactions.cluster.nodes[overdrawn.before.process]} draws more than ${MAX_DRAWS} random numbers`,
        'draw fewer in one step; in place of a loop of attempts, choose among the allowed items',
      );
    }
    const [never] = this.#safety.unmet;
    return never === undefined ? { type: 'holds' } : { type: 'never', property: never.name };
  }

  #findCounterexample(): Counterexample | null {
    this.#isSearching = true;
    let startsWithin = false;
    for (const beginning of this.model.listBeginnings()) {
      this.#poll(1);
      const error = beginning.starts.find(({ effect }) => effect?.error)?.effect?.error;
      if (error)
        return {
          property: error,
          run: { beginning, transitions: [], worlds: [beginning.world] },
          miss: null,
        };
      startsWithin ||= this.model.limits.constraint?.holdsIn(beginning.world.locals) ?? true;
    }
    if (!startsWithin)
      throw new UsageError(
        '"within" is false at the start',
        'make it true for the states that check should explore',
      );
    let found = this.#exploreModel();
    while (found === null && this.model.overflow !== null) {
      this.#allowMoreCopies(this.model.overflow);
      found = this.#exploreModel();
    }
    return found;
  }

  #exploreModel(): Counterexample | null {
    let found = this.#explore();
    for (const goal of this.#transientGoals) found ??= this.#exploreUntil(goal);
    const { crashes, restarts } = this.model.limits;
    const recovers = crashes > 0 && this.reactions.cluster.protocol.failures === 'crash-recovery';
    if (found !== null || !recovers || restarts !== 'at once' || !this.#safety.view.readsDown) return found;
    this.#changeLimits({ restarts: 'at once or never' });
    return this.#explore();
  }

  /** @throws CutOff if the bound cannot grow any more */
  #allowMoreCopies({ src, dest, body }: Message): void {
    const { copies } = this.model.limits;
    this.#overflow = new CutOff(
      `more than ${counted(copies, 'copy', 'copies')} of "${body.type}" from ${src} to ${dest} can be in flight`,
      suggestBound(this.model) ?? 'bound the number of these messages in the chart, or with "within"',
    );
    if (copies >= COPIES.most) throw this.#overflow;
    this.#changeLimits({ copies: 2 * copies });
  }

  /**
   * One batch without decoupling finds shallow bugs with their plainest traces. That search also takes over if a single
   * node has too many states.
   */
  #explore(): Counterexample | null {
    this.#reachableCount = null;
    const plain = new ProtocolSearch(this.model, false);
    const shallow = this.#exploreBatch(plain);
    if (shallow !== null || plain.isComplete) return shallow;
    try {
      return this.#exploreAll(new ProtocolSearch(this.model, true));
    } catch (error) {
      if (!(error instanceof ClosureTooLarge)) throw error;
      return this.#exploreAll(plain);
    }
  }

  /** The symbolic search gets a turn whenever the work of the explicit one has doubled. */
  #exploreAll(search: ProtocolSearch): Counterexample | null {
    const { edgesPerMove = EDGES_PER_MOVE, maxStates = Number.POSITIVE_INFINITY } = this.options;
    const maxNodes = this.#isRepeatedInVain ? MAX_REPEATED_STATES : maxStates;
    let symbolic = SymbolicSearch.supports(this.model)
      ? new SymbolicSearch(this.model, maxNodes, () => this.#poll(POLL.interval))
      : null;
    let nextTurn = 0;
    while (!search.isComplete) {
      if (symbolic !== null && search.work >= nextTurn) {
        nextTurn = 2 * search.work + BATCH;
        const reachable = symbolic.advance(edgesPerMove * (search.work + BATCH));
        if (reachable !== null) return this.#checkReachable(reachable);
        if (symbolic.hasFailed) symbolic = null;
      }
      const found = this.#exploreBatch(search);
      if (found !== null) return found;
    }
    return null;
  }

  #checkReachable(reachable: ReachableStates): Counterexample | null {
    this.#reachableCount = reachable.countStates();
    const failure = reachable.findFailure();
    if (failure !== null) return this.#explainViolation(failure);
    const unsafe =
      reachable.findShared(({ history }) => this.workloadChecker.findViolation(history) !== null) ??
      this.#safety.findViolationIn(reachable);
    return unsafe && this.#explainViolation(reachable.findPath(unsafe));
  }

  /** Whether this search has room for more copies than an earlier one, and will probably fill that, too. */
  get #isRepeatedInVain(): boolean {
    return this.#overflow !== null && this.model.hasUnboundedTimeouts;
  }

  /** Safety comes first, because a liveness failure often only follows from an unsafe state. */
  #exploreBatch(search: ProtocolSearch): Counterexample | null {
    const firstNew = search.states.length;
    for (const end = search.work + (this.options.batch ?? BATCH); search.work < end && !search.isComplete; ) {
      for (const state of this.#advance(search)) {
        const known = this.#countVerdicts();
        const found = this.#checkSafety(search, state);
        if (found !== null) return found;
        if (firstNew > 0 && this.#countVerdicts() > known) search.prefer(state);
      }
    }
    for (const state of search.states.slice(firstNew)) {
      for (const goal of this.#goals) {
        const path = this.#findMiss(search, state, goal);
        if (path === null) continue;
        if (!isTransient(this.reactions, goal.property)) return this.#explainMiss(path, goal);
        this.#goals = this.#goals.filter((other) => other !== goal);
        this.#transientGoals.push(this.#createGoal(goal.property));
      }
    }
    return null;
  }

  #countVerdicts(): number {
    return this.#safety.evaluations + this.workloadChecker.verdicts.size;
  }

  /** Explores the histories in which a transient goal has not held yet. */
  #exploreUntil(goal: Goal): Counterexample | null {
    const search = new ProtocolSearch(this.model, false);
    while (!search.isComplete) {
      for (const state of this.#advance(search)) {
        state.isOpen &&= !this.#holds(goal, anyCombination(state), state.shared.history);
        const path = this.#findMiss(search, state, goal);
        if (path !== null) return this.#explainMiss(path, goal);
      }
    }
    return null;
  }

  /** @returns the new states */
  #advance(search: ProtocolSearch): SearchState[] {
    const { maxStates = Number.POSITIVE_INFINITY } = this.options;
    const known = search.states.length;
    if (known > 0 || this.#search === null) this.#search = search;
    if (known > maxStates) throw new CutOff('it has reached the limit on states');
    if (this.#isRepeatedInVain && known > MAX_REPEATED_STATES) throw this.#overflow;
    if (search.depth > MAX_HISTORY) throw new CutOff(`a run has more than ${MAX_HISTORY} steps`);
    this.#poll(4);
    search.advance();
    return search.states.slice(known);
  }

  #checkSafety(search: ProtocolSearch, state: SearchState): Counterexample | null {
    const { history } = state.shared;
    const isFailure = errorOf(state) !== null || this.workloadChecker.findViolation(history) !== null;
    const combination = isFailure
      ? anyCombination(state)
      : this.#safety.findViolation(
          state.leaves.map(({ locals }) => locals),
          history,
        );
    return combination && this.#explainViolation(search.findPath(state, combination));
  }

  #explainViolation(path: Path): Counterexample {
    this.#isSearching = false;
    const run = shrink(this.model, path, (one) => this.#findSafetyFailure(one) !== null);
    return { ...(this.#findSafetyFailure(run) as Violation), run, miss: null };
  }

  #findSafetyFailure({ beginning, transitions, worlds }: Run): Violation | null {
    const error = [...beginning.starts, ...transitions].find(({ effect }) => effect?.error)?.effect?.error;
    if (error) return { property: error };
    for (const { locals, shared } of worlds) {
      const violation = this.workloadChecker.findViolation(shared.history);
      if (violation !== null) return violation;
      const broken = this.#safety.findBroken(locals, shared.history);
      if (broken !== undefined) return { property: broken.name };
    }
    return null;
  }

  #findMiss(search: ProtocolSearch, state: SearchState, goal: Goal): Path | null {
    if (state.isOutside) return null;
    const sets = state.leaves.map(({ locals }) => locals);
    const { history } = state.shared;
    const combination = goal.combinations.find(
      sets,
      this.#needsHistory(goal) ? history : this.model.histories.empty,
      (locals) => this.#play(goal, locals, history) !== null,
    );
    return combination && search.findPath(state, combination);
  }

  #needsHistory({ property }: Goal): boolean {
    return this.model.limits.showsHistory || property === this.workloadChecker.settling;
  }

  #holds({ property }: Goal, locals: readonly Local[], history: History): boolean {
    return new CalmRun(this.model, property, locals, history).holds;
  }

  #play(
    goal: Goal,
    locals: readonly Local[],
    history: History,
  ): (Violation & { readonly miss: Miss }) | null {
    const { property, passed } = goal;
    this.#poll(4);
    if (property === this.workloadChecker.settling)
      return this.workloadChecker.readFinally(this.model, locals, history, passed);
    const run = new CalmRun(this.model, property, locals, this.#needsHistory(goal) ? history : null);
    if (!run.holds) this.exercised.add(property);
    const miss = run.play(passed);
    return miss && { property: run.error ?? property.name, miss };
  }

  #explainMiss(path: Path, goal: Goal): Counterexample {
    this.#isSearching = false;
    const findMiss = ({ worlds }: Run) => {
      const { locals, shared } = worlds.at(-1) as World;
      const hasHeld = () => worlds.some((world) => this.#holds(goal, world.locals, world.shared.history));
      if (locals.some((local) => classifyForCalmRun(this.model, local) === null)) return null;
      return this.#transientGoals.includes(goal) && hasHeld()
        ? null
        : this.#play({ ...goal, passed: new Set() }, locals, shared.history);
    };
    const run = shrink(this.model, path, (one) => findMiss(one) !== null);
    return { ...(findMiss(run) as Violation & { readonly miss: Miss }), run };
  }

  #createSafetyChecker(): SafetyChecker {
    return new SafetyChecker(this.reactions.cluster, this.model.histories, () => this.#poll(1));
  }

  #createGoals(): Goal[] {
    const { settling } = this.workloadChecker;
    const properties = this.reactions.cluster.protocol.properties.filter(isLiveness);
    return [...properties, ...(settling === null ? [] : [settling])].map((one) => this.#createGoal(one));
  }

  #createGoal(property: ProtocolProperty): Goal {
    const combinations = new Combinations((local) => classifyForCalmRun(this.model, local));
    return { property, combinations, passed: new Set() };
  }

  #changeLimits(changes: Partial<Limits>): void {
    this.model = new ProtocolModel(this.reactions, { ...this.model.limits, ...changes });
  }

  /** @throws CutOff */
  #poll(work: number): void {
    this.#work += work;
    const isLate = work === POLL.newStep && monotonicMs() - this.#polledMs > POLL.intervalMs;
    if (!this.#isSearching || (this.#work < POLL.interval && !isLate)) return;
    this.#work = 0;
    if (monotonicMs() - this.#polledMs > POLL.intervalMs) {
      this.#polledMs = monotonicMs();
      if (isMemoryNearlyFull()) throw new CutOff('memory is nearly full');
    }
    if (this.options.onProgress?.(this.progress) === true) throw new CutOff('it has reached the time limit');
  }
}

function anyCombination({ leaves }: SearchState): Local[] {
  return leaves.map(({ locals }) => locals.items[0] as Local);
}
