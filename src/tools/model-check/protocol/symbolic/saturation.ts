import TinyQueue from 'tinyqueue';
import { PairMap } from '../../tables.ts';
import type { InternedMessage } from '../processes.ts';
import type { IdSet } from '../tables.ts';
import { Diagrams, EDGE, EMPTY, UNIT } from './diagrams.ts';
import type { LocalStep, StateEncoding, StepLabel } from './encoding.ts';

/**
 * Computes all reachable states as one decision diagram (Ciardo, Lüttgen and Siminiceanu, "Saturation: An Efficient
 * Iteration Strategy for Symbolic State-Space Generation", 2001). A node is saturated if it is closed under the steps of
 * all processes at its level and below. Only reachable states are ever built, so a chart gets no input that cannot occur.
 */

/** Thrown when a process exceeds `MAX_DEPTH` steps, which suggests an unbounded counter. */
export class TooDeep extends Error {}

const MAX_DEPTH = 100;
/** The cost of computing the steps of a local state, as the number of edges that take as long to build. */
const EDGES_PER_STEP = 1000;
/** The key of a node's saturation among its images. */
const SATURATED = -1;

export class Saturation {
  readonly diagrams = new Diagrams();
  readonly encoding: StateEncoding;
  /** A reachable step in which a chart fails. The diagram lacks its results. */
  failure: LocalStep | null = null;
  readonly #onWork: () => void;
  /** For each process, the level of its lowest incoming link. */
  readonly #lastInputs: readonly number[];
  /** The saturated image of each node under each label. */
  readonly #images = new PairMap();
  /** For each node and process, the id of its inbox. */
  readonly #inboxIds = new PairMap();
  readonly #inboxes: IdSet<InternedMessage>[] = [];
  #unions = 0;

  /** @param onWork called often. It may throw; the tables then keep most of the work for the next attempt */
  constructor(encoding: StateEncoding, onWork: () => void) {
    const { levels, model } = encoding;
    this.encoding = encoding;
    this.#onWork = onWork;
    this.#lastInputs = Array.from({ length: model.reactions.cluster.nodes.length + 1 }, (_, process) =>
      levels.findLastIndex((level) => level.type === 'link' && level.dest === process),
    );
  }

  /** The effort so far, in edges. */
  get work(): number {
    return this.diagrams.work + this.#unions + EDGES_PER_STEP * this.encoding.work;
  }

  /**
   * Returns the set of states that are reachable from this one.
   * @throws TooDeep or MissingLink
   */
  reachFrom(vector: readonly number[]): number {
    this.diagrams.abandonNodes();
    return vector.reduceRight(
      (node, value, depth) => this.#saturate(depth, this.diagrams.prepend(value, node)),
      UNIT,
    );
  }

  /** Saturates a node whose children are saturated. */
  #saturate(depth: number, node: number): number {
    const level = this.encoding.levels[depth]!;
    if (level.type !== 'process' || node === EMPTY) return node;
    const known = this.#images.get(node, SATURATED);
    if (known >= 0) return known;
    const { diagrams } = this;
    const children = new Map(diagrams.listEdges(node));
    this.#fireSteps(depth, level.process, children);
    const begun = diagrams.beginNode();
    for (const value of Int32Array.from(children.keys()).sort())
      diagrams.addEdge(begun, value, children.get(value)!);
    const saturated = diagrams.finishNode(begun);
    this.#images.add(node, SATURATED, saturated);
    if (this.#images.get(saturated, SATURATED) < 0) this.#images.add(saturated, SATURATED, saturated);
    return saturated;
  }

  /**
   * Takes the steps of one process until they add nothing.
   * @param children for each local state of that process, the states of all lower levels
   */
  #fireSteps(depth: number, process: number, children: Map<number, number>): void {
    const waiting = new Set(children.keys());
    // Older local states come first, because their steps mostly lead to newer ones.
    const queue = new TinyQueue([...waiting]);
    const fire = (step: LocalStep) => {
      const image = this.#applyLabel(depth + 1, children.get(step.from)!, step.label);
      if (image === EMPTY) return;
      this.encoding.model.cover(step.transition);
      if (step.transition.effect?.error) {
        this.failure ??= step;
        return;
      }
      const before = children.get(step.to) ?? EMPTY;
      const after = this.diagrams.unite(before, image);
      this.#unions += 1;
      if (after === before) return;
      children.set(step.to, after);
      if (!waiting.has(step.to)) queue.push(step.to);
      waiting.add(step.to);
    };
    for (let from = queue.pop(); from !== undefined; from = queue.pop()) {
      waiting.delete(from);
      this.#onWork();
      if (this.encoding.locals[from]!.state.depth > MAX_DEPTH) throw new TooDeep();
      const inbox = this.#findInbox(process, depth + 1, children.get(from)!);
      for (const step of this.encoding.listSteps(from, null)) fire(step);
      for (const message of inbox.items)
        for (const step of this.encoding.listSteps(from, message)) fire(step);
    }
  }

  /** Applies a label to a saturated node, and saturates the result. */
  #applyLabel(depth: number, node: number, label: StepLabel): number {
    if (depth >= label.changes.length) return node;
    const known = this.#images.get(node, label.id);
    if (known >= 0) return known;
    const { diagrams } = this;
    const change = label.changes[depth];
    const begun = diagrams.beginNode();
    for (let edge = diagrams.firstEdge(node); edge < diagrams.endOf(node); edge += EDGE) {
      const values = change?.(diagrams.valueAt(edge));
      if (values?.length === 0) continue;
      const child = this.#applyLabel(depth + 1, diagrams.childAt(edge), label);
      if (values === undefined) diagrams.addEdge(begun, diagrams.valueAt(edge), child);
      else for (const value of values) diagrams.addEdge(begun, value, child);
    }
    const image = this.#saturate(depth, diagrams.finishNode(begun));
    this.#images.add(node, label.id, image);
    return image;
  }

  /** The messages that a process can get in some state of a set. */
  #findInbox(process: number, depth: number, node: number): IdSet<InternedMessage> {
    const { diagrams, encoding } = this;
    if (depth > this.#lastInputs[process]!) return encoding.noMessages;
    const known = this.#inboxIds.get(node, process);
    if (known >= 0) return this.#inboxes[known]!;
    const level = encoding.levels[depth]!;
    const isInput = level.type === 'link' && level.dest === process;
    let inbox = this.#findInbox(process, depth + 1, diagrams.childAt(diagrams.firstEdge(node)));
    for (let edge = diagrams.firstEdge(node); edge < diagrams.endOf(node); edge += EDGE) {
      const below = this.#findInbox(process, depth + 1, diagrams.childAt(edge));
      if (below !== inbox) inbox = encoding.messageSets.union(inbox, below);
      if (isInput)
        inbox = encoding.messageSets.union(inbox, encoding.readLink(diagrams.valueAt(edge)).deliverable);
    }
    this.#inboxes[inbox.id] = inbox;
    this.#inboxIds.add(node, process, inbox.id);
    return inbox;
  }
}
