import type { AnyMachineSnapshot } from 'xstate';
import { evaluate, type ProtocolProperty } from '../../workloads/user-protocol.ts';
import { identify } from './capture.ts';
import type { Histories, History } from './clients.ts';
import { Combinations } from './combinations.ts';
import type { Local } from './model.ts';
import { type Cluster, rootOf } from './processes.ts';
import type { ProcessState } from './reactions.ts';
import { fingerprint, type IdSet, memoize } from './tables.ts';

/**
 * Evaluates `always` and `sometimes`. It records which context fields the properties read. A pure function gives the
 * same result on snapshots that agree in all that it has read, so those need one evaluation.
 */
export class SafetyChecker {
  /** The `sometimes` properties that have not held yet. */
  readonly unmet: Set<ProtocolProperty>;
  /** Whether a property has read `down`. */
  readsDown = false;
  /** The number of combinations that were new to the properties. */
  evaluations = 0;
  readonly #nodes: readonly string[];
  readonly #invariants: readonly ProtocolProperty[];
  readonly #fields = new Set<string | symbol>();
  readonly #watched = new Map<ProcessState, AnyMachineSnapshot>();
  readonly #onEvaluation: () => void;
  #combinations = this.#createCombinations();
  #classifiedFields = 0;
  readonly #histories: Histories;
  #current: { readonly locals: readonly Local[]; readonly history: History };
  readonly #status = Object.defineProperties(
    { down: [], history: [] },
    {
      down: {
        get: () => {
          this.readsDown = true;
          return this.#nodes.filter((_, i) => this.#current.locals[i]?.isDown);
        },
      },
      history: { get: () => this.#histories.show(this.#current.history) },
    },
  );

  constructor({ protocol: { properties }, nodes }: Cluster, histories: Histories, onEvaluation: () => void) {
    this.#histories = histories;
    this.#current = { locals: [], history: histories.empty };
    this.#nodes = nodes;
    this.#invariants = properties.filter(({ kind }) => kind === 'always');
    this.unmet = new Set(properties.filter(({ kind }) => kind === 'sometimes'));
    this.#onEvaluation = onEvaluation;
  }

  /** Returns a combination of these sets that violates an invariant, or null. */
  findViolation(sets: readonly IdSet<Local>[], history: History): readonly Local[] | null {
    if (this.#invariants.length + this.unmet.size === 0) return null;
    const visible = this.#histories.isShown ? history : this.#histories.empty;
    const found = this.#combinations.find(sets, visible, (locals) => {
      this.evaluations += 1;
      this.#onEvaluation();
      return this.findBroken(locals, history) !== undefined;
    });
    if (found !== null || this.#classifiedFields === this.#fields.size) return found;
    // A property has read another field, in which the members of a class may differ.
    this.#classifiedFields = this.#fields.size;
    this.#combinations = this.#createCombinations();
    return this.findViolation(sets, history);
  }

  /** Returns the invariant that these local states violate, and notes the `sometimes` properties that they satisfy. */
  findBroken(locals: readonly Local[], history: History): ProtocolProperty | undefined {
    this.#current = { locals, history };
    const snapshots: Record<string, AnyMachineSnapshot> = {};
    this.#nodes.forEach((name, i) => {
      const { state } = locals[i] as Local;
      snapshots[name] = memoize(this.#watched, state, () => this.#watch(rootOf(state)));
    });
    for (const goal of this.unmet) if (evaluate(goal, snapshots, this.#status)) this.unmet.delete(goal);
    return this.#invariants.find((invariant) => !evaluate(invariant, snapshots, this.#status));
  }

  #watch(snapshot: AnyMachineSnapshot): AnyMachineSnapshot {
    const context = Object.create(Object.getPrototypeOf(snapshot.context));
    for (const [name, value] of Object.entries(snapshot.context)) {
      const get = () => {
        this.#fields.add(name);
        return value;
      };
      Object.defineProperty(context, name, { get, enumerable: true });
    }
    return { ...snapshot, context };
  }

  #createCombinations(): Combinations {
    const fields = [...this.#fields];
    return new Combinations(({ state, isDown }) => {
      const [root, ...children] = state.snapshots.values();
      if (root === undefined) return 'services';
      const context = [Object.keys(root.context), fields.map((name) => root.context[name])];
      return fingerprint([isDown, identify({ ...root, context }), children.map(identify)]);
    });
  }
}
