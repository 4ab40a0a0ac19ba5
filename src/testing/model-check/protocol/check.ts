import { monotonicMs } from '../../../host/clock.ts';
import { isMemoryNearlyFull, residentBytes } from '../../../host/memory.ts';
import { withoutConsole } from '../../../host/virtual-globals.ts';
import type { ProtocolDefinition } from '../../../maelstrom/protocol/definition.ts';
import {
  checkReceivers,
  countNodes,
  isLiveness,
  type ProtocolProperty,
} from '../../workloads/user-protocol.ts';
import type { Progress, SearchOptions } from '../result.ts';
import { CalmRun, classifyForCalmRun, isTransient } from './calm-run.ts';
import { hasRegisters, isLinearizable, LINEARIZABLE } from './clients.ts';
import { Combinations } from './combinations.ts';
import { type Counterexample, followSteps, type ProtocolStep, type Run, shrink } from './counterexample.ts';
import { type Local, ProtocolModel, type Shared } from './model.ts';
import { CutOff, Nondeterminism, Reactions } from './reactions.ts';
import { SafetyChecker } from './safety.ts';
import { ClosureTooLarge, errorOf, type Path, ProtocolSearch, type SearchState } from './search.ts';
import { memoize } from './tables.ts';

/** The bounds of a search through a user's protocol. */
export type ProtocolBounds = {
  /** The number of nodes, which are named n1, n2 and so on. Default: 3, or as many as the requests name. */
  readonly nodes?: number;
  /** The number of crashes in one run. Default: 0. */
  readonly crashes?: number;
  /** How many timers may fire at each node before the faults end. Default: any number. */
  readonly timeouts?: number;
};

/** The options of `check` for a protocol. */
export type ProtocolCheckOptions = ProtocolBounds &
  Pick<SearchOptions, 'maxStates' | 'onProgress'> & {
    /**
     * So many moves are taken before liveness is checked in the new states.
     * @internal
     */
    readonly batch?: number;
  };

export type Conclusion =
  | { readonly type: 'holds' }
  | { readonly type: 'counterexample'; readonly counterexample: Counterexample }
  /** A `sometimes` property that never held, or a chart that is not deterministic. */
  | { readonly type: 'never' | 'nondeterminism'; readonly property: string }
  | { readonly type: 'cut off'; readonly reason: string };

/** A liveness property, with what is known to reach it. */
type Goal = {
  readonly property: ProtocolProperty;
  readonly combinations: Combinations;
  readonly passed: Set<string>;
};

const BATCH = 1000;
/** Each state of a node costs a replay of its history. */
const MAX_HISTORY = 2000;
/** The limits are checked after so much work or time. A step of a real actor counts more, and may take long. */
const POLL = { interval: 4096, intervalMs: 10, newStep: 32 };

/** One check of a protocol. */
export class ProtocolCheck {
  readonly options: ProtocolCheckOptions;
  readonly reactions: Reactions;
  model: ProtocolModel;
  /** The verdict on each history of the clients. */
  readonly histories = new Map<Shared, boolean>();
  /** The liveness properties that were false in some state. */
  readonly exercised = new Set<ProtocolProperty>();
  readonly #safety: SafetyChecker;
  #goals: readonly Goal[];
  readonly #transientGoals: Goal[] = [];
  #search: ProtocolSearch | null = null;
  #work = 0;
  #polledMs = monotonicMs();
  #isSearching = false;

  constructor(protocol: ProtocolDefinition, options: ProtocolCheckOptions) {
    const nodes = Array.from(
      { length: options.nodes ?? countNodes(protocol) },
      (_, index) => `n${index + 1}`,
    );
    checkReceivers(protocol, nodes);
    const cluster = { protocol, nodes, reached: new Set<never>() };
    this.options = options;
    this.reactions = new Reactions(cluster, (isNew) => this.#poll(isNew ? POLL.newStep : 1));
    this.model = this.#createModel(false);
    this.#safety = new SafetyChecker(cluster, () => this.#poll(1));
    this.#goals = protocol.properties.filter(isLiveness).map((property) => this.#createGoal(property));
  }

  get progress(): Progress {
    const { states = [], work = 0, depth = 0, expanded = 0 } = this.#search ?? {};
    return {
      states: states.length,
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
      if (error instanceof Nondeterminism) return { type: 'nondeterminism', property: error.message };
      if (error instanceof CutOff) return { type: 'cut off', reason: error.message };
      throw error;
    }
  }

  /** Takes the steps of a trace, and returns what they violate. Null also if the protocol cannot take them. */
  replay(steps: readonly ProtocolStep[]): string | null {
    const run = followSteps(this.#createModel(true), steps);
    return run && this.#findSafetyFailure(run);
  }

  #conclude(): Conclusion {
    const counterexample = this.#findCounterexample();
    this.#isSearching = false;
    this.reactions.verify(counterexample?.run.transitions.flatMap(({ reaction }) => reaction ?? []) ?? []);
    if (counterexample !== null) return { type: 'counterexample', counterexample };
    const [never] = this.#safety.unmet;
    return never === undefined ? { type: 'holds' } : { type: 'never', property: never.name };
  }

  #findCounterexample(): Counterexample | null {
    this.#isSearching = true;
    for (const beginning of this.model.listBeginnings()) {
      this.#poll(1);
      const error = beginning.starts.find(({ effect }) => effect?.error)?.effect?.error;
      if (error)
        return {
          property: error,
          run: { beginning, transitions: [], worlds: [beginning.world] },
          miss: null,
        };
    }
    let found = this.#explore();
    for (const goal of this.#transientGoals) found ??= this.#exploreUntil(goal);
    const recovers = this.reactions.cluster.protocol.failures === 'crash-recovery';
    if (found !== null || !(recovers && this.options.crashes && this.#safety.readsDown)) return found;
    this.model = this.#createModel(true);
    return this.#explore();
  }

  /**
   * One batch without decoupling finds shallow bugs with their plainest traces. That search also takes over if a single
   * node has too many states.
   */
  #explore(): Counterexample | null {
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

  #exploreAll(search: ProtocolSearch): Counterexample | null {
    let found: Counterexample | null = null;
    while (found === null && !search.isComplete) found = this.#exploreBatch(search);
    return found;
  }

  /** Safety comes first, because a liveness failure often only follows from an unsafe state. */
  #exploreBatch(search: ProtocolSearch): Counterexample | null {
    const firstNew = search.states.length;
    for (const end = search.work + (this.options.batch ?? BATCH); search.work < end && !search.isComplete; ) {
      for (const state of this.#advance(search)) {
        const known = this.#safety.evaluations + this.histories.size;
        const found = this.#checkSafety(search, state);
        if (found !== null) return found;
        if (firstNew > 0 && this.#safety.evaluations + this.histories.size > known) search.prefer(state);
      }
    }
    for (const state of search.states.slice(firstNew)) {
      for (const goal of this.#goals) {
        const path = this.#findMiss(search, state, goal);
        if (path === null) continue;
        if (!isTransient(this.model, goal.property)) return this.#explainMiss(path, goal);
        this.#goals = this.#goals.filter((other) => other !== goal);
        this.#transientGoals.push(this.#createGoal(goal.property));
      }
    }
    return null;
  }

  /** Explores the histories in which a transient goal has not held yet. */
  #exploreUntil(goal: Goal): Counterexample | null {
    const search = new ProtocolSearch(this.model, false);
    while (!search.isComplete) {
      for (const state of this.#advance(search)) {
        state.isOpen &&= !new CalmRun(this.model, goal.property, anyCombination(state)).holds;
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
    if (search.depth > MAX_HISTORY) throw new CutOff(`a run has more than ${MAX_HISTORY} steps`);
    this.#poll(4);
    search.advance();
    return search.states.slice(known);
  }

  #checkSafety(search: ProtocolSearch, state: SearchState): Counterexample | null {
    const isFailure = errorOf(state) !== null || !this.#isLinearizable(state.shared);
    const combination = isFailure
      ? anyCombination(state)
      : this.#safety.findViolation(state.leaves.map(({ locals }) => locals));
    if (combination === null) return null;
    this.#isSearching = false;
    const run = shrink(
      this.model,
      search.findPath(state, combination),
      (one) => this.#findSafetyFailure(one) !== null,
    );
    return { property: this.#findSafetyFailure(run) as string, run, miss: null };
  }

  #findSafetyFailure({ beginning, transitions, worlds }: Run): string | null {
    const error = [...beginning.starts, ...transitions].find(({ effect }) => effect?.error)?.effect?.error;
    if (error) return error;
    for (const { locals, shared } of worlds) {
      const broken = this.#isLinearizable(shared) ? this.#safety.findBroken(locals)?.name : LINEARIZABLE;
      if (broken !== undefined) return broken;
    }
    return null;
  }

  #isLinearizable(shared: Shared): boolean {
    const { protocol } = this.reactions.cluster;
    return (
      !hasRegisters(protocol) || memoize(this.histories, shared, () => isLinearizable(protocol, shared.calls))
    );
  }

  #findMiss(search: ProtocolSearch, state: SearchState, goal: Goal): Path | null {
    const sets = state.leaves.map(({ locals }) => locals);
    const combination = goal.combinations.find(sets, (locals) => this.#play(goal, locals) !== null);
    return combination && search.findPath(state, combination);
  }

  #play({ property, passed }: Goal, locals: readonly Local[]) {
    this.#poll(4);
    const run = new CalmRun(this.model, property, locals);
    if (!run.holds) this.exercised.add(property);
    return run.play(passed);
  }

  #explainMiss(path: Path, goal: Goal): Counterexample {
    this.#isSearching = false;
    const findMiss = ({ worlds }: Run) => {
      const { locals = [] } = worlds.at(-1) ?? {};
      const hasHeld = () =>
        worlds.some((world) => new CalmRun(this.model, goal.property, world.locals).holds);
      if (locals.some((local) => classifyForCalmRun(this.model, local) === null)) return null;
      return this.#transientGoals.includes(goal) && hasHeld()
        ? null
        : this.#play({ ...goal, passed: new Set() }, locals);
    };
    const run = shrink(this.model, path, (one) => findMiss(one) !== null);
    const miss = findMiss(run);
    return { property: miss?.steps.at(-1)?.error ?? goal.property.name, run, miss };
  }

  #createGoal(property: ProtocolProperty): Goal {
    const combinations = new Combinations((local) => classifyForCalmRun(this.model, local));
    return { property, combinations, passed: new Set() };
  }

  #createModel(showsDowntime: boolean): ProtocolModel {
    const { crashes = 0, timeouts = Number.POSITIVE_INFINITY } = this.options;
    return new ProtocolModel(this.reactions, { crashes, timeouts, showsDowntime });
  }

  /** @throws CutOff */
  #poll(work: number): void {
    this.#work += work;
    const isLate = work === POLL.newStep && monotonicMs() - this.#polledMs > POLL.intervalMs;
    if (!this.#isSearching || (this.#work < POLL.interval && !isLate)) return;
    this.#work = 0;
    this.#polledMs = monotonicMs();
    if (isMemoryNearlyFull()) throw new CutOff('memory is nearly full');
    if (this.options.onProgress?.(this.progress) === true) throw new CutOff('it has reached the time limit');
  }
}

function anyCombination({ leaves }: SearchState): Local[] {
  return leaves.map(({ locals }) => locals.items[0] as Local);
}
