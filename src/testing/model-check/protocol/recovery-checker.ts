import { eventually } from '../../../maelstrom/protocol/properties.ts';
import { Prng } from '../../../util/prng.ts';
import { isServed } from '../../histories/history.ts';
import {
  mustRecover,
  type Probe,
  probeRecovery,
  RECOVERY_MS,
  RECOVERY_RULE,
} from '../../workloads/recovery.ts';
import type { Call } from '../../workloads/workload.ts';
import { type Budget, COSTS } from './budget.ts';
import { CalmRun, classifyForCalmRun, mayBeCalm } from './calm-run.ts';
import type { History } from './clients.ts';
import { Combinations } from './combinations.ts';
import type { Beginning, Local, ProtocolModel, Transition } from './model.ts';
import { takeRandomStep } from './random-step.ts';
import type { ProcessState } from './reactions.ts';
import type { Path, ProtocolSearch } from './search.ts';
import { fingerprint, type IdSet, IdSets, memoize } from './tables.ts';
import type { MissedGoal, WorkloadChecker } from './workload-checker.ts';

/**
 * Applies the rule of workloads/recovery.ts to the states of a search, with the protocol's own requests as the probes.
 * Before those, the client charts must complete their open operations.
 *
 * A run from each state would cost many times as much as the search, so this gets a share of the work. That covers all
 * states of a small search. In a large one, states of a new shape come first, and late ones before early ones, because a
 * cluster that hangs usually also hangs in the states that follow. If the symbolic search has found too many states for
 * the explicit one, random runs supply the late states.
 */

/** The share of all work, and the further work when the search has ended. */
const ALLOWANCE = { share: 0.05, atEnd: 18_000 };
/**
 * The minimum allowance after a complete search. It is larger, because sampling can miss a hang that depends on
 * specific data.
 */
const COMPLETE_SEARCH_ALLOWANCE = { share: 0.4, most: 100_000 };
const RANDOM_RUNS = { count: 100, steps: 200 };
const CLIENT_TIMEOUT_MS = 1000;
/** A run without faults needs a goal, but only the replies to the probes count. */
const NO_GOAL = eventually(RECOVERY_RULE, () => true);

export class RecoveryChecker {
  /** Whether a run has started from every state. */
  isComplete = false;
  /** Whether a state was not judged, because all nodes wait for lost messages. */
  hasExcused = false;
  readonly #model: ProtocolModel;
  readonly #workloadChecker: WorkloadChecker;
  readonly #budget: Budget;
  readonly #probes: readonly Probe[];
  readonly #shapes: Combinations;
  #spent = 0;

  /** Null if the rule does not apply to the protocol, or if that has no requests of its workload that cannot block. */
  static create(
    model: ProtocolModel,
    workloadChecker: WorkloadChecker,
    budget: Budget,
  ): RecoveryChecker | null {
    const probes = model.hasRecovery ? listScriptedProbes(workloadChecker) : [];
    return probes.length === 0 ? null : new RecoveryChecker(model, workloadChecker, budget, probes);
  }

  private constructor(
    model: ProtocolModel,
    workloadChecker: WorkloadChecker,
    budget: Budget,
    probes: readonly Probe[],
  ) {
    this.#model = model;
    this.#workloadChecker = workloadChecker;
    this.#budget = budget;
    this.#probes = probes;
    const shapes = new Map<ProcessState, string>();
    this.#shapes = new Combinations((local) =>
      mayBeCalm(model, local)
        ? `${local.isDown} ${memoize(shapes, local.state, () => nameShape(local.state))}`
        : null,
    );
  }

  /**
   * Returns the path to a state from which the cluster does not recover; null if the allowance has found none.
   * @param isLast whether the search will add no further states
   */
  findMiss(search: ProtocolSearch, isLast: boolean): Path | null {
    const { spent } = this.#budget;
    const allowance = Math.max(
      ALLOWANCE.share * spent + (isLast ? ALLOWANCE.atEnd : 0),
      isLast && search.isComplete
        ? Math.min(COMPLETE_SEARCH_ALLOWANCE.share * spent, COMPLETE_SEARCH_ALLOWANCE.most)
        : 0,
    );
    const limit = spent + allowance - this.#spent;
    let path = isLast && !search.isComplete ? this.#sampleRandomRuns((spent + limit) / 2) : null;
    path ??= this.#scanStates(search, this.#shapes, limit);
    if (path === null && isLast) {
      path = this.#scanStates(
        search,
        new Combinations((local) => classifyForCalmRun(this.#model, local)),
        limit,
      );
      this.isComplete = search.isComplete && this.#budget.spent <= limit;
    }
    this.#spent += this.#budget.spent - spent;
    return path;
  }

  /** Sends the probes in a run without faults. Returns how they fail, or null. */
  play(locals: readonly Local[], history: History): MissedGoal | null {
    const { nodes, protocol } = this.#model.reactions.cluster;
    const { workload, servers } = this.#workloadChecker;
    const run = new CalmRun(this.#model, NO_GOAL, locals, history);
    const running = servers.filter((name) => !run.down.includes(name));
    if (!mustRecover(workload, protocol, nodes, run.down)) return null;
    run.wait(0);
    const isExcused = this.#isEachWaiting(run, running);
    if (isExcused && this.hasExcused) return null;
    const stuck = this.#workloadChecker.awaitClients(run);
    if (stuck !== null || run.hasLeft) return stuck;
    const clients = this.#workloadChecker.createClients();
    const attempts = probeRecovery(this.#probes, running, () => run.nowMs);
    let attempt = attempts.next();
    while (!attempt.done) {
      const { pauseMs, call } = attempt.value;
      run.wait(pauseMs);
      const reply = run.call(call, workload.timeoutMs ?? CLIENT_TIMEOUT_MS);
      if (run.hasLeft) return null;
      const property =
        run.error ?? this.#workloadChecker.findMalformed({ ...call, client: run.caller, reply });
      if (property !== null) return { property, miss: run.summarize() };
      const hasServed = isServed(clients.ended(-1, call, reply ?? 'no reply'));
      attempt = attempts.next(hasServed || this.#workloadChecker.mayBlock(call.request, run.history.calls));
    }
    if (attempt.value === null) return null;
    this.hasExcused ||= isExcused;
    const explanation = `${running.join(', ')} ${attempt.value} within ${RECOVERY_MS / 1000} s after the last fault.`;
    return isExcused ? null : { property: RECOVERY_RULE, explanation, miss: run.summarize() };
  }

  /**
   * Papers describe many protocols without retries, and leave those to the links. If a lossy network has left every node
   * of such a chart in the middle of a request, no node is free for a probe. A client chart can retry, and must.
   */
  #isEachWaiting(run: CalmRun, running: readonly string[]): boolean {
    if (this.#model.reactions.cluster.protocol.client !== null) return false;
    const isWaiting = (name: string) =>
      run.history.calls.some(({ node, reply }) => node === name && reply === null);
    return this.#model.isLossy && !run.hasTimers && running.length > 1 && running.every(isWaiting);
  }

  #scanStates(search: ProtocolSearch, combinations: Combinations, limit: number): Path | null {
    for (let index = search.states.length - 1; index >= 0 && this.#budget.spent <= limit; index -= 1) {
      const state = search.states[index]!;
      if (state.isOutside) continue;
      const sets = state.leaves.map(({ locals }) => locals);
      const stuck = this.#findStuck(combinations, sets, state.shared.history, limit);
      if (stuck !== null) return search.findPath(state, stuck);
    }
    return null;
  }

  #sampleRandomRuns(limit: number): Path | null {
    const prng = new Prng(1);
    const beginnings = [...this.#model.listBeginnings()];
    const singletons = new IdSets<Local>();
    for (let runs = 0; runs < RANDOM_RUNS.count; runs += 1) {
      const beginning = prng.pick(beginnings) as Beginning;
      const transitions: Transition[] = [];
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
        if (this.#findStuck(this.#shapes, sets, shared.history, limit) !== null)
          return { beginning, transitions };
      }
    }
    return null;
  }

  /** Returns a new combination of these sets from which the cluster does not recover, or null. */
  #findStuck(
    combinations: Combinations,
    sets: readonly IdSet<Local>[],
    history: History,
    limit: number,
  ): Local[] | null {
    let isStuck = false;
    this.#budget.spend(COSTS.knownStep);
    const last = combinations.find(sets, this.#model.histories.empty, (locals) => {
      this.#budget.spend(COSTS.calmRun);
      isStuck = this.play(locals, history) !== null;
      return isStuck || this.#budget.spent > limit;
    });
    return isStuck ? last : null;
  }
}

/** The different requests of the workload that the protocol's clients send, as far as they need no earlier reply and cannot block. */
function listScriptedProbes(checker: WorkloadChecker): Probe[] {
  const calls = new Map<string, Omit<Call, 'node'>>();
  for (const { node, request: original } of checker.scriptedCalls) {
    const request = checker.workload.toProbe?.(original) ?? original;
    const [operation] = checker.listOperations({ node, request });
    if (operation !== undefined && !checker.mayBlock(request))
      calls.set(JSON.stringify([request.type, operation.key ?? request]), { request, operation });
  }
  return [...calls.values()].map((call) => (node) => ({ ...call, node }));
}

/** The active states of a node's machines, their flags, and which of their other fields are empty. */
function nameShape({ snapshots }: ProcessState): string {
  const shapeOf = (field: unknown) =>
    typeof field === 'object' && field !== null ? Object.keys(field).length > 0 : Boolean(field);
  return fingerprint(
    [...snapshots.values()].map(({ value, context }) => [value, Object.values(context ?? {}).map(shapeOf)]),
  );
}
