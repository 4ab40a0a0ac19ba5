import type { AnyMachineSnapshot } from 'xstate';
import type { NodeSnapshots } from '../../../maelstrom/protocol/definition.ts';
import { identify } from './capture.ts';
import { rootOf } from './processes.ts';
import type { ProcessState } from './reactions.ts';
import { fingerprint, memoize } from './tables.ts';

/** The part of a local state that functions of the user can see. */
export type Observable = { readonly state: ProcessState; readonly isDown: boolean };

/**
 * Shows the nodes to functions of the user, and records which context fields they read. A pure function gives the same
 * result on snapshots that agree in all that it has read, so those need one evaluation.
 */
export class View {
  /** Whether a function has read `down`. */
  readsDown = false;
  readonly #nodes: readonly string[];
  readonly #fields = new Set<string>();
  readonly #watched = new Map<ProcessState, AnyMachineSnapshot>();

  constructor(nodes: readonly string[]) {
    this.#nodes = nodes;
  }

  /** The number of fields that were read. When it grows, earlier classes may be too coarse. */
  get fieldCount(): number {
    return this.#fields.size;
  }

  showSnapshots(locals: readonly Observable[]): NodeSnapshots {
    const snapshots: Record<string, AnyMachineSnapshot> = {};
    this.#nodes.forEach((name, i) => {
      const { state } = locals[i]!;
      snapshots[name] = memoize(this.#watched, state, () => this.#watch(rootOf(state)));
    });
    return snapshots;
  }

  showDown(locals: readonly Observable[]): readonly string[] {
    this.readsDown = true;
    return Object.freeze(this.#nodes.filter((_, i) => locals[i]?.isDown));
  }

  /** Returns a function that gives equal names to local states that agree in all that was read so far. */
  createClassifier(): (local: Observable) => string {
    const fields = [...this.#fields];
    return ({ state, isDown }) => {
      const [root, ...children] = state.snapshots.values();
      if (root === undefined || state.process >= this.#nodes.length) return 'unseen';
      const context = [Object.keys(root.context), fields.map((name) => root.context[name])];
      return fingerprint([isDown, identify({ ...root, context }), children.map(identify)]);
    };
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
    return Object.freeze({ ...snapshot, context: Object.freeze(context) });
  }
}
