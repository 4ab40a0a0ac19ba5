import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import { lacksId } from '../../core/xstate/actors.ts';
import { decodeEvent, endedChildOf } from '../../core/xstate/events.ts';
import { activeStates, type ChartState } from '../../core/xstate/outline.ts';
import { isStub, listActors, listChildren, toChild } from './children.ts';
import { FieldValues } from './field-values.ts';
import { omitStamps } from './identity.ts';
import { isIdle, isWithin, type NamedTransition, stateName } from './names.ts';
import { afterIdleStep, pendingOf, type StepRecord, timerOf } from './pending.ts';
import { isOpen, listSendable } from './runner.ts';
import type { Search } from './search.ts';
import type { Stepper } from './timed-visit.ts';
import { follow, type Visit } from './visit.ts';

/** A state of the machine, with its running timers and its children, but without their times. */
export type Vertex = {
  /** The shortest path to it. */
  readonly visit: Visit;
  /** The active states without inner states. */
  readonly leaves: readonly Leaf[];
  /** The number of each context field's value. The first value that the search has seen is 0. */
  readonly values: { readonly [field: string]: number };
  readonly edges: Edge[];
};

type Leaf = { readonly name: string; readonly node: ChartState };

/** The step from one vertex to another. */
export type Edge = {
  readonly from: Vertex;
  readonly to: Vertex;
  /** Identifies the event among those of its vertex. */
  readonly label: string;
  /** The type of the event, or the actor that it ends and how. */
  readonly cause: string;
  /** The shortest path that ends with this step. */
  readonly visit: Visit;
  /** The transitions that the event itself selects. Empty if the machine ignores it. */
  readonly selected: readonly NamedTransition[];
  /** Each of these transitions with each active leaf of its source. */
  readonly topics: readonly (readonly [kind: 'transition', name: string, leaf: string])[];
};

/** The vertices and steps that a search has found. It may lack the steps from some vertices, if the search was cut off. */
export class Graph {
  /** In the order of the search, so a step with a shorter path comes first. */
  readonly edges: Edge[] = [];
  /** The first vertex, by the index of the input. */
  readonly starts = new Map<number, Vertex>();
  readonly #vertices = new Map<unknown, Vertex>();
  readonly #leaves = new Map<ChartState, Leaf>();
  readonly #values = new FieldValues();
  readonly #search: Search;

  constructor(search: Search) {
    this.#search = search;
    for (const visit of search.steps) {
      const to = this.#vertexOf(visit);
      if (visit.via === null) this.starts.set(visit.input, to);
      else this.#connect(this.#vertexOf(visit.via.from), to, visit);
    }
  }

  get vertices(): Vertex[] {
    return [...this.#vertices.values()];
  }

  /** Adds a step for each event that a vertex ignores. The search does not take these steps, because they lead nowhere. */
  addIgnored(): void {
    const { model } = this.#search;
    for (const vertex of isOpen(model) ? this.#vertices.values() : []) {
      const from = vertex.visit;
      if (from.timing !== 'settled') continue;
      const handled = new Set(listSendable(model, from.state, 'handled').map(({ type }) => type));
      const possible = listSendable(model, from.state, 'any');
      for (const event of possible.filter(({ type }) => !handled.has(type))) {
        const visit = { ...from, ...follow(from, event, possible), taken: [], refused: [] };
        this.#connect(vertex, vertex, visit);
      }
    }
  }

  /**
   * Returns a function that looks up a step, so that the machine need not take it again. Undefined if a vertex does not
   * decide all that follows it: with merged states, clocks, random numbers, or children that are no invoked stubs.
   */
  createRecall(): Stepper['recall'] {
    const { model, readsClock, steps } = this.#search;
    const isPlain = ({ state }: Visit) =>
      pendingOf(state).last.draws.length === 0 &&
      listActors(state).every((actor) => !lacksId(actor) && isStub(toChild(actor).logic!));
    if (model.serialize || model.maxValues || readsClock || !steps.every(isPlain)) return undefined;
    const vertices = new WeakMap<Visit, Vertex>();
    return ({ input, via }) => {
      const start = via === null ? this.starts.get(input) : undefined;
      const edge =
        via && vertices.get(via.from)?.edges.find(({ visit }) => isSame(visit.via!.event, via.event));
      let visit = start?.visit ?? edge?.visit;
      if (visit === undefined) return undefined;
      if (visit.state === visit.via?.from.state) visit = { ...visit, state: afterIdleStep(visit.state) };
      vertices.set(visit, start ?? edge!.to);
      return visit;
    };
  }

  #connect(from: Vertex, to: Vertex, visit: Visit): void {
    const { event, possible } = visit.via!;
    const label = labelOf(event, possible);
    if (from.edges.some((edge) => edge.to === to && edge.label === label)) return;
    const [first] = visit.taken;
    const selected = visit.taken.filter((one) => one.event === first!.event && !isIdle(one));
    const topics = selected.flatMap(({ name, source }) =>
      from.leaves
        .filter((leaf) => isWithin(leaf.node, source))
        .map((leaf) => ['transition', name, leaf.name] as const),
    );
    const cause = causeOf(visit.via!.from.state, event);
    const edge = { from, to, label, cause, visit, selected, topics };
    from.edges.push(edge);
    this.edges.push(edge);
  }

  /** The values from a field's bound on count as one, so a step between them would seem to keep the field. */
  #numberValues(state: AnyMachineSnapshot): Vertex['values'] {
    const { maxValues = {} } = this.#search.model;
    const numbers = Object.entries(this.#values.numbersOf(omitStamps(state), maxValues));
    return Object.fromEntries(numbers.filter(([field, number]) => number !== maxValues[field]));
  }

  #vertexOf(visit: Visit): Vertex {
    return this.#vertices.getOrInsertComputed(this.#search.vertexKeys.get(visit) ?? visit, () => ({
      visit,
      leaves: activeStates(visit.state)
        .filter(({ children }) => children.length === 0)
        .map((node) => this.#leaves.getOrInsertComputed(node, () => ({ name: stateName(node), node }))),
      values: this.#numberValues(visit.state),
      edges: [],
    }));
  }
}

/** What a step has done. An ignored one shares its state with the step before it. */
export function recordOf({ visit }: Edge): StepRecord {
  return pendingOf(visit.state === visit.via!.from.state ? undefined : visit.state).last;
}

/** Whether two objects stand for the same example, or the same timer. */
function isSame(known: AnyEventObject, event: AnyEventObject): boolean {
  if (known === event) return true;
  if (known.type !== event.type || timerOf(known) !== timerOf(event)) return false;
  if (timerOf(event) !== undefined) return true;
  return (
    endedChildOf(event.type) !== undefined && known.output === event.output && known.error === event.error
  );
}

/** The id of a timer, or the type of an event and its position among those of this type. */
export function labelOf(event: AnyEventObject, possible: readonly AnyEventObject[]): string {
  const timer = timerOf(event);
  if (timer !== undefined) return `timer ${timer}`;
  const first = possible.findIndex((one) => one.type === event.type && timerOf(one) === undefined);
  return `${event.type} ${possible.indexOf(event) - first}`;
}

/** The ids of spawned actors may be new each time, so their names stand in. */
function causeOf(state: AnyMachineSnapshot, { type }: AnyEventObject): string {
  const ended = endedChildOf(type);
  const child = ended && listChildren(state).find(({ id }) => id === ended);
  return child ? `${child.name} ${decodeEvent(type).kind}` : type;
}
