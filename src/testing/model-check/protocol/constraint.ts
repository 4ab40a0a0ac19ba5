import type { NodeSnapshots, ProtocolDefinition } from '../../../maelstrom/protocol/definition.ts';
import { isWithin } from '../../workloads/user-protocol.ts';
import { type Cluster, rootOf } from './processes.ts';
import { memoize } from './tables.ts';
import { type Observable, View } from './view.ts';

/** `within` has read something new, in which the members of a class may differ. The search must start again. */
export class ConstraintRefined extends Error {}

/**
 * The `within` of a protocol. As with CONSTRAINT in TLC (Lamport, "Specifying Systems", 2002, section 14.3.1), the
 * invariants are checked in a state outside it, but that state is not expanded.
 */
export class Constraint {
  /** Whether the search has found a state outside. */
  wasReached = false;
  /** Whether a run without faults has left it before its verdict was known. */
  hasCutCalmRun = false;
  readonly #protocol: ProtocolDefinition;
  readonly #nodes: readonly string[];
  readonly #view: View;
  readonly #classOf = new Map<Observable, number>();
  readonly #classes = new Map<string, number>();
  readonly #verdicts = new Map<string, boolean>();
  #classify: (local: Observable) => string;

  constructor(cluster: Cluster) {
    this.#protocol = cluster.protocol;
    this.#nodes = cluster.nodes;
    this.#view = new View(cluster);
    this.#classify = this.#view.createClassifier();
  }

  get readsDown(): boolean {
    return this.#view.readsDown;
  }

  holdsFor(snapshots: NodeSnapshots, down: readonly string[]): boolean {
    return isWithin(this.#protocol, snapshots, { down });
  }

  holdsIn(locals: readonly Observable[]): boolean {
    const snapshots = this.#nodes.map((name, i) => [name, rootOf(locals[i]!.state)]);
    const down = this.#nodes.filter((_, i) => locals[i]?.isDown);
    return this.holdsFor(Object.fromEntries(snapshots), down);
  }

  /** The constraint cannot tell the local states of one class apart. */
  classOf(local: Observable): number {
    return memoize(this.#classOf, local, () =>
      memoize(this.#classes, this.#classify(local), () => this.#classes.size),
    );
  }

  /**
   * Whether it holds for all members of the classes of these local states.
   * @throws ConstraintRefined
   */
  holdsInClasses(locals: readonly Observable[]): boolean {
    return memoize(this.#verdicts, locals.map((local) => this.classOf(local)).join(), () => {
      const view = this.#view;
      const { readCount, readsDown } = view;
      const holds = isWithin(this.#protocol, view.showSnapshots(locals), {
        get down() {
          return view.showDown(locals);
        },
      });
      if (view.readCount === readCount && view.readsDown === readsDown) return holds;
      this.#classify = view.createClassifier();
      for (const table of [this.#classOf, this.#classes, this.#verdicts]) table.clear();
      throw new ConstraintRefined();
    });
  }
}
