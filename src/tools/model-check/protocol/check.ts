import { listClients, type ProtocolDefinition } from '../../../core/maelstrom/protocol/definition.ts';
import { nameNodes } from '../../../core/maelstrom/protocol/roles.ts';
import { withInstalledGlobals, withoutConsole } from '../../../core/platform/virtual-globals.ts';
import { counted } from '../../../core/util/format.ts';
import type { ConsistencyModel } from '../../histories/index.ts';
import {
  bindToNodes,
  checkReceivers,
  countNodes,
  requireWorkloadOrProperties,
} from '../../workloads/user-protocol.ts';
import type { Judgement } from '../../workloads/verdict.ts';
import type { Progress, SearchOptions } from '../result.ts';
import { Budget, COSTS } from './budget.ts';
import { MAX_DRAWS } from './choices.ts';
import { judgeCirculation } from './circulation.ts';
import { Constraint } from './constraint.ts';
import { type Counterexample, followSteps, type ProtocolStep } from './counterexample.ts';
import { Exploration } from './exploration.ts';
import { suggestBound } from './growth.ts';
import { type ExplorationLimits, ProtocolModel, type SearchStage } from './model.ts';
import { createCluster, type InternedMessage, nameOfProcess, rootOf } from './processes.ts';
import { CutOff, Nondeterminism, Reactions } from './reactions.ts';
import { judgeVacuity } from './vacuity.ts';

/** The bounds of a search through a user's protocol. */
export type ProtocolBounds = {
  /** The number of nodes, which are named n1, n2 and so on. Default: 3 or the counts of the roles, or as many as the requests name. */
  readonly nodes?: number;
  /** The number of crashes in one run. Default: 0. */
  readonly crashes?: number;
  /** How many timers may fire at each node and each client chart before the faults end. Default: any number. */
  readonly timeouts?: number;
  /** How many messages the network loses in one run, whatever `lossy` says. Default: any number if it is lossy. */
  readonly losses?: number;
  /** For a workload with transactions: the models that must hold. Default: that of the workload. */
  readonly consistencyModels?: readonly ConsistencyModel[];
};

/** The options of `check` for a protocol. */
export type ProtocolCheckOptions = ProtocolBounds &
  Pick<SearchOptions, 'maxStates' | 'onProgress'> & {
    /**
     * The number of moves to take before liveness is checked in the new states.
     * @internal
     */
    readonly batch?: number;
    /**
     * The number of edges that the symbolic search may build for each move of the explicit one.
     * @internal
     */
    readonly edgesPerMove?: number;
    /**
     * Makes this check one stage of a search. It then checks only safety.
     * @internal
     */
    readonly createStage?: (reactions: Reactions) => SearchStage;
    /**
     * Whether to look for invariants that cannot fail. Only the command does, because a test may use an invariant to
     * collect the reachable states.
     * @internal
     */
    readonly testsInvariants?: boolean;
  };

export type CheckConclusion =
  | { readonly type: 'holds' }
  | { readonly type: 'counterexample'; readonly counterexample: Counterexample }
  /** A `sometimes` property that never held, or a chart that is not deterministic. */
  | { readonly type: 'never' | 'nondeterminism'; readonly property: string }
  /** A `sometimes` property that never held, although it may beyond a bound, or with values that were not sampled. */
  | { readonly type: 'not found'; readonly property: string }
  /** `advice` says which bound the search needs, if that is evident. */
  | { readonly type: 'cut off'; readonly reason: string; readonly advice: string | null };

/** The bound on equal messages in a queue starts low, and doubles while a run reaches it. */
const COPIES = { first: 3, most: 48 };

/** One check of a protocol. It begins with a small model, and starts again whenever a verdict needs a larger one. */
export class ProtocolCheck {
  readonly options: ProtocolCheckOptions;
  readonly reactions: Reactions;
  readonly #budget: Budget;
  /** It is replaced whenever a verdict needs other limits. */
  exploration: Exploration;
  /** After a search without a violation: a message that circulates for ever, if there is one. */
  traffic: readonly Judgement[] = [];
  /** Why the search was repeated with room for more copies. */
  #overflow: CutOff | null = null;
  #vacuous: readonly Judgement[] | undefined;

  constructor(definition: ProtocolDefinition, options: ProtocolCheckOptions) {
    const nodes = nameNodes(options.nodes ?? countNodes(definition));
    const protocol = bindToNodes(definition, nodes);
    requireWorkloadOrProperties(protocol);
    checkReceivers(listClients(protocol), nodes);
    const cluster = createCluster(protocol, nodes, options.consistencyModels);
    const { crashes = 0, timeouts = Number.POSITIVE_INFINITY, losses = null } = options;
    this.options = options;
    this.#budget = new Budget(options, () => options.onProgress?.(this.progress) === true);
    this.reactions = new Reactions(cluster, (isNew) =>
      this.#budget.spend(isNew ? COSTS.newStep : COSTS.knownStep),
    );
    const stage = options.createStage?.(this.reactions) ?? null;
    this.exploration = this.#createExploration({
      crashes,
      timeouts,
      hasExtraTimeouts: protocol.network.synchronous,
      losses,
      copies: Math.max(COPIES.first, (Number.isFinite(timeouts) ? timeouts : 0) + 1, (losses ?? 0) + 1),
      restarts: protocol.network.synchronous || stage !== null ? 'later' : 'at once',
      constraint: (protocol.assuming ?? protocol.within) && new Constraint(cluster),
      isHistoryVisible: stage !== null,
      stage,
    });
  }

  get model(): ProtocolModel {
    return this.exploration.model;
  }

  /** The names of the `sometimes` properties that have held in some state. */
  get met(): string[] {
    const { properties } = this.reactions.cluster.protocol;
    const { unmet } = this.exploration.safety;
    return properties.filter((one) => one.kind === 'sometimes' && !unmet.has(one)).map(({ name }) => name);
  }

  /** The readings that have too many values for a search, so that only some were tried. */
  get sampledValues(): string[] {
    const sampled = [...this.reactions.choices.sampled].map((source) => `some values of ${source}`);
    return this.model.hasRandomIds ? [...sampled, 'one value of each random id'] : sampled;
  }

  /** The bounds that may have kept the search from a state in which a `sometimes` property holds. */
  get reachedBounds(): string[] {
    const { timeouts, losses, crashes, constraint } = this.model.limits;
    const { coverage, cluster } = this.reactions;
    const mayCrash = cluster.protocol.roles.some(({ failures }) => failures !== 'none');
    return [
      ...(coverage.hasReachedTimeouts ? [`--timeouts ${timeouts}`] : []),
      ...(losses !== null && cluster.protocol.network.lossy ? [`--losses ${losses}`] : []),
      // Every search has this bound, so it counts only for properties that ask which nodes are down.
      ...(mayCrash && this.exploration.safety.view.readsDown ? [`--crashes ${crashes}`] : []),
      ...(constraint?.hasReached('within') ? ['"within"'] : []),
    ];
  }

  /** After a search without a violation: the invariants that seem unable to fail. */
  get vacuousInvariants(): readonly Judgement[] {
    if (!this.options.testsInvariants) return [];
    const { cluster, states } = this.reactions;
    const listSnapshots = (node: number) =>
      states
        .values()
        .filter(({ process, snapshots }) => process === node && snapshots.size > 0)
        .map(rootOf)
        .toArray();
    this.#vacuous ??= judgeVacuity(
      cluster.protocol,
      new Map(cluster.nodes.map((name, node) => [name, listSnapshots(node)])),
    );
    return this.#vacuous;
  }

  get progress(): Progress {
    return this.exploration.progress;
  }

  /** Runs the check. The chart's log lines are dropped, because each step runs many times and out of order. */
  run(): CheckConclusion {
    try {
      return withoutConsole(() => withInstalledGlobals(() => this.#conclude()));
    } catch (error) {
      if (error instanceof Nondeterminism) return { type: 'nondeterminism', property: error.message };
      if (error instanceof CutOff)
        return { type: 'cut off', reason: error.message, advice: error.advice ?? suggestBound(this.model) };
      throw error;
    }
  }

  /** Takes the steps of a trace, and returns what they violate. Null also if the protocol cannot take them. */
  replay(steps: readonly ProtocolStep[]): string | null {
    const restartsLater =
      this.model.limits.restarts === 'later' || steps.some(({ event }) => event.type === 'actorum.restart');
    this.#changeLimits({
      isHistoryVisible: true,
      copies: Number.POSITIVE_INFINITY,
      restarts: restartsLater ? 'later' : 'at once or never',
    });
    const run = followSteps(this.model, steps);
    return (run && this.exploration.findSafetyFailure(run))?.property ?? null;
  }

  #conclude(): CheckConclusion {
    const counterexample = this.#findCounterexample();
    this.#budget.isEnforced = false;
    this.reactions.verify(counterexample?.run.transitions.flatMap(({ reaction }) => reaction ?? []) ?? []);
    if (counterexample !== null) return { type: 'counterexample', counterexample };
    const { overdrawn } = this.reactions.choices;
    if (overdrawn !== null) {
      throw new CutOff(
        `a step of ${nameOfProcess(this.reactions.cluster, overdrawn.before.process)} draws more than ${MAX_DRAWS} random numbers`,
        'draw fewer in one step; in place of a loop of attempts, choose among the allowed items',
      );
    }
    this.traffic = judgeCirculation(this.reactions, this.exploration.workloadChecker);
    const [never] = this.exploration.safety.unmet;
    if (never === undefined) return { type: 'holds' };
    const isPartial = this.sampledValues.length > 0 || this.reachedBounds.length > 0;
    return { type: isPartial ? 'not found' : 'never', property: never.name };
  }

  #findCounterexample(): Counterexample | null {
    for (;;) {
      this.#budget.isEnforced = true;
      const found = this.exploration.run();
      if (found === null || !('changes' in found)) return found;
      if (found.refused) this.#noteOverflow(found.refused);
      this.#changeLimits(found.changes);
    }
  }

  /** @throws CutOff if the bound on copies cannot grow any more */
  #noteOverflow({ src, dest, body }: InternedMessage): void {
    const { copies } = this.model.limits;
    this.#overflow = new CutOff(
      `more than ${counted(copies, 'copy', 'copies')} of "${body.type}" from ${src} to ${dest} can be in flight`,
      suggestBound(this.model) ?? 'bound the number of these messages in the chart, or with "within"',
    );
    if (copies >= COPIES.most) throw this.#overflow;
  }

  #changeLimits(changes: Partial<ExplorationLimits>): void {
    this.exploration = this.#createExploration({ ...this.model.limits, ...changes });
  }

  #createExploration(limits: ExplorationLimits): Exploration {
    return new Exploration(new ProtocolModel(this.reactions, limits), this.#budget, this.#overflow);
  }
}
