import TinyQueue from 'tinyqueue';
import { PairMap } from '../tables.ts';
import type { Beginning, Effect, Local, ProtocolModel, Shared, Transition } from './model.ts';
import type { Message } from './processes.ts';
import { hashOf, type IdSet, IdSets, isSubset, memoize } from './tables.ts';

/**
 * A search that reaches every combination of local states, but visits far fewer states than the cluster
 * has. Properties never read the duplicable messages, so no verdict depends on what it leaves out.
 *
 * 1. Decoupling (Gnad and Hoffmann, "Star-Topology Decoupled State Space Search", 2018). A transition is silent if it
 *    changes only its own process, such as counting a vote: it sends no new message, and has no other effect. A silent
 *    transition commutes with those of all other processes. So a state of the search has a set of local states for each
 *    process, closed under silent transitions, and stands for all their combinations. Only other transitions branch.
 *
 * 2. Subsumption (De Wulf et al., "Antichains: A New Algorithm for Checking Universality of Finite Automata", 2006). A
 *    duplicable message is never used up, and never has to arrive, so it only adds possibilities. A state is dropped if
 *    another one has all its local states and all its duplicable messages.
 *
 * 3. A move whose result subsumes the state before it, such as a reply that changes nothing, is taken at once.
 *
 * Messages that arrive at most once or in order, and those that must arrive, are part of their receiver's local state
 * (model.ts). Sending one is never silent, and different queues never subsume each other. So these arguments hold for
 * every network and for services, although they gain most where the network may lose and duplicate.
 */

/** One process in a state of the search. */
export type Leaf = {
  readonly process: number;
  readonly locals: IdSet<Local>;
  /** The duplicable messages for it, and those from it. */
  readonly inbox: IdSet<Message>;
  readonly outbox: IdSet<Message>;
  /** Computed at the first use. */
  moves: readonly Move[] | null;
  eagerMove: Move | null;
};

/** What the other processes notice of a transition. */
type Label = {
  /** The new duplicable messages, and the part of them for each process. */
  readonly sent: IdSet<Message>;
  readonly parts: readonly IdSet<Message>[];
  readonly effect: Effect | null;
  readonly receivers: Map<Leaf, Leaf | null>;
};

/** Transitions of one leaf that have the same label. */
type Move = {
  readonly leaf: Leaf;
  readonly label: Label;
  readonly transitions: Transition[];
  /** Null if a bound forbids it. Computed at the first use. */
  result: Leaf | null | undefined;
};

export type SearchState = {
  readonly leaves: readonly Leaf[];
  readonly shared: Shared;
  readonly parent: SearchState | Beginning;
  readonly move: Move | null;
  readonly depth: number;
  /** False once its moves were taken, or need not be. */
  isOpen: boolean;
};

/** The steps from a first state to one combination of local states. */
export type Path = { readonly beginning: Beginning; readonly transitions: readonly Transition[] };

/** A process alone has too many states for decoupling, such as a counter without a bound. */
export class ClosureTooLarge extends Error {}

const MAX_CLOSURE = { states: 20_000, steps: 100 };
/** Preferred states may have no end, so the oldest open state gets every so many turns. */
const OLDEST_EVERY = 4;
/** Replies may lead to further replies without end. */
const MAX_EAGER_MOVES = 200;

export class ProtocolSearch {
  /** The states that were not subsumed when they were found, in that order. */
  readonly states: SearchState[] = [];
  /** No state before this index is open. */
  expanded = 0;
  /** The number of moves and silent transitions so far. */
  work = 0;
  /** The most moves on the way to a state. */
  depth = 0;
  readonly #model: ProtocolModel;
  readonly #isDecoupled: boolean;
  readonly #localSets = new IdSets<Local>();
  readonly #messageSets = new IdSets<Message>();
  readonly #leaves = new Map<string, Leaf>();
  readonly #labels = new Map<Effect | null, Map<IdSet<Message>, Label>>();
  readonly #preferred = new TinyQueue<SearchState>([], (a, b) => a.depth - b.depth);
  #turns = 0;
  readonly #antichains: readonly Antichains[];

  /** @param isDecoupled if false, no transition counts as silent, and each set has one local state */
  constructor(model: ProtocolModel, isDecoupled: boolean) {
    this.#model = model;
    this.#isDecoupled = isDecoupled;
    this.#antichains = [
      new Antichains((leaf) => leaf.locals),
      ...(isDecoupled ? [new Antichains((leaf) => leaf.inbox)] : []),
    ];
  }

  get isComplete(): boolean {
    return this.states.length > 0 && this.expanded === this.states.length;
  }

  /**
   * Adds the first states, or else the successors of the next state.
   * @throws ClosureTooLarge
   */
  advance(): void {
    if (this.states.length === 0) return this.#begin();
    this.#turns += 1;
    const preferred = this.#turns % OLDEST_EVERY === 0 ? undefined : this.#preferred.pop();
    const state = preferred ?? (this.states[this.expanded++] as SearchState);
    if (!state.isOpen) return;
    state.isOpen = false;
    for (const leaf of state.leaves)
      for (const move of this.#movesOf(leaf)) this.#visit(this.#take(state, move, state.depth + 1));
  }

  /**
   * Lets a state take its moves early, because it has shown the properties something new (Lipovetzky and Geffner,
   * "Best-First Width Search", 2017). That finds deep bugs sooner, and does not change what a complete search reaches.
   */
  prefer(state: SearchState): void {
    this.#preferred.push(state);
  }

  /** Finds the steps that lead to one combination of a state, from the last to the first. */
  findPath(last: SearchState, combination: readonly Local[]): Path {
    const wanted = [...combination];
    const reversed: Transition[] = [];
    /** Undoes the silent transitions of a process, and returns the index of the seed at which they began. */
    const undoSilent = ({ process, inbox, outbox }: Leaf, seeds: readonly (Local | null)[]) => {
      const origins = this.#close(seeds, inbox, outbox);
      let local = wanted[process] as Local;
      for (let step = origins.get(local); step; step = origins.get(local)) {
        reversed.push(step);
        local = step.from;
      }
      return seeds.indexOf(local);
    };
    let state = last;
    for (; 'leaves' in state.parent; state = state.parent) {
      const { leaf: mover, label, transitions } = state.move as Move;
      let taken: Transition | undefined;
      for (const leaf of state.parent.leaves) {
        const before = leaf === mover ? transitions.map(({ to }) => to) : leaf.locals.items;
        const seeds = before.map((local) => this.#model.receive(local, label.effect));
        const index = undoSilent(state.leaves[leaf.process] as Leaf, seeds);
        if (leaf === mover) taken = transitions[index];
        wanted[leaf.process] = (leaf === mover ? taken?.from : before[index]) as Local;
      }
      reversed.push(taken as Transition);
    }
    for (const leaf of state.leaves) undoSilent(leaf, [state.parent.world.locals[leaf.process] as Local]);
    return { beginning: state.parent, transitions: reversed.reverse() };
  }

  #begin(): void {
    for (const beginning of this.#model.listBeginnings()) {
      const { locals, shared, duplicable } = beginning.world;
      const { parts } = this.#labelOf([...duplicable], null);
      const leaves = beginning.starts.map((start, i) => {
        const outbox = this.#messageSets.of(start.duplicable);
        return this.#leafOf(i, [locals[i] as Local], parts[i] as IdSet<Message>, outbox) as Leaf;
      });
      this.#visit({ leaves, shared, parent: beginning, move: null, depth: 0, isOpen: true });
    }
  }

  #visit(found: SearchState | null): void {
    if (found === null) return;
    if (errorOf(found) !== null) return void this.states.push(found);
    let state = found;
    for (let count = 0; count < MAX_EAGER_MOVES; count += 1) {
      const move = this.#findEagerMove(state);
      if (move === null) break;
      state = this.#take(state, move, state.depth) as SearchState;
    }
    for (const antichains of this.#antichains) if (!antichains.add(state)) return;
    this.states.push(state);
    this.depth = Math.max(this.depth, state.depth);
  }

  #findEagerMove({ leaves }: SearchState): Move | null {
    for (const leaf of leaves) {
      this.#movesOf(leaf);
      if (leaf.eagerMove !== null) return leaf.eagerMove;
    }
    return null;
  }

  /** Null if a bound forbids the move. */
  #take(parent: SearchState, move: Move, depth: number): SearchState | null {
    this.work += 1;
    const shared = this.#model.record(parent.shared, move.label.effect);
    if (shared === null) return null;
    const leaves = parent.leaves.slice();
    for (const leaf of parent.leaves) {
      const next = leaf === move.leaf ? this.#resultOf(move) : this.#receive(leaf, move.label);
      if (next === null) return null;
      leaves[leaf.process] = next;
    }
    return { leaves, shared, parent, move, depth, isOpen: true };
  }

  #resultOf(move: Move): Leaf | null {
    if (move.result !== undefined) return move.result;
    const { leaf, label, transitions } = move;
    const outbox = this.#messageSets.union(leaf.outbox, label.sent);
    move.result = this.#applyLabel(
      leaf,
      transitions.map(({ to }) => to),
      label,
      outbox,
    );
    return move.result;
  }

  #receive(leaf: Leaf, label: Label): Leaf | null {
    if (label.effect === null && label.parts[leaf.process]?.items.length === 0) return leaf;
    return memoize(label.receivers, leaf, () =>
      this.#applyLabel(leaf, leaf.locals.items, label, leaf.outbox),
    );
  }

  #applyLabel(
    { process, inbox }: Leaf,
    locals: readonly Local[],
    label: Label,
    outbox: IdSet<Message>,
  ): Leaf | null {
    const seeds = locals.map((local) => this.#model.receive(local, label.effect));
    return this.#leafOf(
      process,
      seeds,
      this.#messageSets.union(inbox, label.parts[process] as IdSet<Message>),
      outbox,
    );
  }

  #leafOf(
    process: number,
    seeds: readonly (Local | null)[],
    inbox: IdSet<Message>,
    outbox: IdSet<Message>,
  ): Leaf | null {
    const locals = this.#localSets.of(this.#close(seeds, inbox, outbox).keys());
    if (locals.items.length === 0) return null;
    const create = () => ({ process, locals, inbox, outbox, moves: null, eagerMove: null });
    return memoize(this.#leaves, `${locals.id} ${inbox.id} ${outbox.id}`, create);
  }

  /** The local states that silent transitions reach from the seeds, each with the transition that led to it. */
  #close(seeds: readonly (Local | null)[], inbox: IdSet<Message>, outbox: IdSet<Message>) {
    const origins = new Map<Local, Transition | null>();
    for (const seed of seeds) if (seed !== null) origins.set(seed, null);
    if (!this.#isDecoupled) return origins;
    for (const local of origins.keys()) {
      if (origins.size > MAX_CLOSURE.states || local.state.depth > MAX_CLOSURE.steps)
        throw new ClosureTooLarge();
      this.work += 1;
      for (const transition of this.#model.listTransitions(local, inbox.items))
        if (!origins.has(transition.to) && isSilent(transition, outbox))
          origins.set(transition.to, transition);
    }
    return origins;
  }

  #movesOf(leaf: Leaf): readonly Move[] {
    if (leaf.moves !== null) return leaf.moves;
    const { locals, inbox, outbox } = leaf;
    const moves: Move[] = [];
    for (const local of locals.items) {
      for (const transition of this.#model.listTransitions(local, inbox.items)) {
        if ((this.#isDecoupled || transition.to === local) && isSilent(transition, outbox)) continue;
        const label = this.#labelOf(
          transition.duplicable.filter((one) => !outbox.items.includes(one)),
          transition.effect,
        );
        const equal = this.#isDecoupled ? moves.find((move) => move.label === label) : undefined;
        if (equal === undefined) moves.push({ leaf, label, transitions: [transition], result: undefined });
        else equal.transitions.push(transition);
      }
    }
    leaf.moves = moves;
    leaf.eagerMove = moves.find((move) => this.#losesNothing(move)) ?? null;
    return moves;
  }

  #losesNothing(move: Move): boolean {
    const { leaf, label, transitions } = move;
    if (label.effect !== null || !leaf.locals.items.includes(transitions[0]?.to as Local)) return false;
    return isSubset(leaf.locals, (this.#resultOf(move) as Leaf).locals);
  }

  #labelOf(messages: readonly Message[], effect: Effect | null): Label {
    const sent = this.#messageSets.of(messages);
    return memoize(
      memoize(this.#labels, effect, () => new Map()),
      sent,
      () => {
        const receivers = [...this.#model.reactions.cluster.nodes, 'services'];
        const parts = receivers.map((name) =>
          this.#messageSets.of(messages.filter(({ dest }) => dest === name)),
        );
        return { sent, parts, effect, receivers: new Map() };
      },
    );
  }
}

/** Why a chart has failed in the move to this state. */
export function errorOf({ move }: SearchState): string | null {
  return move?.label.effect?.error ?? null;
}

function isSilent({ effect, duplicable }: Transition, outbox: IdSet<Message>): boolean {
  return effect === null && duplicable.every((message) => outbox.items.includes(message));
}

/** Groups states that are equal in one set of each leaf, and keeps those of a group that no other one subsumes. */
class Antichains {
  readonly #index = new PairMap();
  readonly #groups: SearchState[][] = [];
  readonly #keyOf: (leaf: Leaf) => IdSet<unknown>;

  constructor(keyOf: (leaf: Leaf) => IdSet<unknown>) {
    this.#keyOf = keyOf;
  }

  /** @returns false if a known state subsumes this one */
  add(state: SearchState): boolean {
    let { high, low } = hashOf(~state.shared.id);
    for (const leaf of state.leaves) {
      high = (high + this.#keyOf(leaf).high) | 0;
      low = (low + this.#keyOf(leaf).low) | 0;
    }
    const index = this.#index.get(high, low);
    if (index < 0) {
      this.#index.add(high, low, this.#groups.push([state]) - 1);
      return true;
    }
    const group = this.#groups[index] as SearchState[];
    for (let i = group.length - 1; i >= 0; i -= 1) if (subsumes(group[i] as SearchState, state)) return false;
    const kept: SearchState[] = [];
    for (const known of group) {
      if (subsumes(state, known)) known.isOpen = false;
      else kept.push(known);
    }
    this.#groups[index] = kept.concat(state);
    return true;
  }
}

function subsumes(larger: SearchState, smaller: SearchState): boolean {
  for (const small of smaller.leaves) {
    const large = larger.leaves[small.process] as Leaf;
    if (small !== large && !(isSubset(small.inbox, large.inbox) && isSubset(small.locals, large.locals)))
      return false;
  }
  return larger.shared === smaller.shared;
}
