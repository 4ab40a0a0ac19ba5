import { listClients } from '../../../maelstrom/protocol/definition.ts';
import { isClient } from '../../../maelstrom/protocol/node-actor.ts';
import { isLiveness, nextRequest, workloadOf } from '../../workloads/user-protocol.ts';
import { hasFinalReads } from '../../workloads/workload.ts';
import { Histories, type History, isAwaited, listCalls } from './clients.ts';
import type { Input, Message } from './processes.ts';
import { type ProcessState, type Reaction, type Reactions, START } from './reactions.ts';
import { type Interned, memoize } from './tables.ts';
import { fireTimer, includesZone, updateTimers, type Zone } from './zone.ts';

/**
 * The steps that a cluster can take under the assumptions of its protocol.
 *
 * A message that the network may duplicate stays available for ever. Any other message waits in its receiver's queue
 * until it is delivered. Loss needs no step: a lost message is one that is never delivered. On a network that duplicates
 * but does not lose, a message is in both places, and the queue says what still has to arrive. Where messages must
 * arrive, a crash makes orphans of those that its node has sent, and each of them may be lost in a step of its own.
 */

/** All that concerns only one process. */
export type Local = Interned &
  LocalFields & {
    /** The transitions for each duplicable message; under null, all others. */
    readonly transitions: Map<Message | null, readonly Transition[]>;
  };

type LocalFields = {
  readonly state: ProcessState;
  readonly zone: Zone;
  readonly timeoutsLeft: number;
  readonly isDown: boolean;
  /** At the start, it has the first request of each client. */
  readonly queue: readonly Message[];
  /** The part of the queue whose senders have crashed since. */
  readonly orphans: readonly Message[];
};

export type Shared = Interned & {
  readonly history: History;
  readonly crashesLeft: number;
  readonly next: Map<Effect, Shared>;
};

type Crash = { readonly type: 'crash'; readonly restarts: boolean };
type Loss = { readonly type: 'loss'; readonly message: Message };

/** What a transition does to the queues and to the shared state. */
export type Effect = {
  readonly queued: readonly Message[];
  /** The request that begins and the replies that leave, if the history of the clients is checked. */
  readonly calls: readonly Message[];
  readonly crashes: number;
  /** The node whose messages in flight become orphans. */
  readonly crashed: string | null;
  readonly error: string | null;
};

export type Transition = {
  readonly from: Local;
  readonly cause: Input | Crash | Loss;
  /** Null for a loss, and for a crash without a restart. */
  readonly reaction: Reaction | null;
  /** Those of the reaction, unless they make no difference. */
  choices: Reaction['choices'];
  readonly to: Local;
  readonly duplicable: readonly Message[];
  readonly effect: Effect | null;
};

/** One state of the cluster. */
export type World = {
  readonly locals: readonly Local[];
  readonly shared: Shared;
  readonly duplicable: ReadonlySet<Message>;
};

/** A first state, with the start of each process. There are several if a start makes a choice. */
export type Beginning = { readonly world: World; readonly starts: readonly Transition[] };

export type Limits = {
  readonly crashes: number;
  readonly timeouts: number;
  /** Whether a crashed node may stay down although it could recover. Only a property that reads `down` can tell. */
  readonly showsDowntime: boolean;
  /** Whether properties may read the history of the clients. */
  readonly showsHistory: boolean;
};

const NONE: readonly never[] = [];

export class ProtocolModel {
  readonly reactions: Reactions;
  readonly histories: Histories;
  /** A queue takes no further copy of a message that it has so often. Otherwise each retry would make a new state. */
  readonly maxCopies: number;
  hasReachedMaxCopies = false;
  readonly #nodes: readonly string[];
  readonly #limits: Limits;
  readonly #hasLiveness: boolean;
  readonly #isLossy: boolean;
  readonly #crashes: readonly Crash[];
  readonly #locals = new Map<string, Local>();
  readonly #shared = new Map<string, Shared>();
  readonly #effects = new Map<string, Effect>();

  constructor(reactions: Reactions, limits: Limits) {
    const { network, failures, properties } = reactions.cluster.protocol;
    this.reactions = reactions;
    this.histories = new Histories(this.#protocol, limits.showsHistory);
    this.maxCopies = Number.isFinite(limits.timeouts) ? Math.max(3, limits.timeouts + 1) : 3;
    this.#nodes = reactions.cluster.nodes;
    this.#limits = limits;
    this.#hasLiveness = properties.some(isLiveness) || hasFinalReads(workloadOf(this.#protocol));
    // Without an order, only a liveness property can tell a lost message from a late one.
    this.#isLossy = network.lossy || !(network.ordered || this.#hasLiveness);
    const recoveries = failures === 'crash-stop' ? [false] : [true, ...(limits.showsDowntime ? [false] : [])];
    this.#crashes = (limits.crashes === 0 ? [] : recoveries).map((restarts) => ({ type: 'crash', restarts }));
  }

  get #protocol() {
    return this.reactions.cluster.protocol;
  }

  /** The index of the process with this address. */
  indexOf(name: string): number {
    const index = this.#nodes.indexOf(name);
    return index < 0 ? this.#nodes.length : index;
  }

  /** Whether the network may lose this message. */
  mayLose(message: Message): boolean {
    return this.#isLossy && this.#isBetweenNodes(message);
  }

  *listBeginnings(): Generator<Beginning> {
    // As in Maelstrom, each client counts its requests from 1.
    const requests = listClients(this.#protocol).flatMap((own, index) => {
      const first = nextRequest(own, []);
      return first
        ? this.reactions.message(`c${index + 1}`, first.node, { ...first.request, msg_id: 1 })
        : [];
    });
    const options: Transition[][] = [];
    for (let process = 0; process <= this.#nodes.length; process += 1) {
      const stopped = this.#intern({
        state: this.reactions.stopped(process),
        zone: NONE,
        timeoutsLeft: this.#limits.timeouts,
        isDown: false,
        queue: requests.filter(({ dest }) => this.indexOf(dest) === process),
        orphans: NONE,
      });
      options.push(this.#react(stopped, START, stopped));
    }
    const shared = this.#internShared(this.histories.empty, this.#limits.crashes);
    for (const starts of product(options)) {
      const locals = starts.map(({ to }) =>
        starts.reduce((local, { effect }) => this.receive(local, effect) as Local, to),
      );
      yield {
        starts,
        world: { locals, shared, duplicable: new Set(starts.flatMap((one) => one.duplicable)) },
      };
    }
  }

  /** @param inbox the duplicable messages for this process */
  listTransitions(local: Local, inbox: readonly Message[]): Transition[] {
    if (local.isDown) return [];
    const all: Transition[] = [];
    for (const message of inbox) {
      const deliver = () => (local.queue.includes(message) ? NONE : this.#deliver(local, message));
      for (const transition of memoize(local.transitions, message, deliver)) all.push(transition);
    }
    return all.concat(memoize(local.transitions, null, () => this.#listOwnTransitions(local)));
  }

  /** The state after a transition; null if a bound forbids it. */
  apply(world: World, { to, duplicable, effect }: Transition): World | null {
    const shared = this.record(world.shared, effect);
    const locals = world.locals.with(to.state.process, to).map((local) => this.receive(local, effect));
    if (shared === null || !locals.every((local) => local !== null)) return null;
    return { locals, shared, duplicable: new Set([...world.duplicable, ...duplicable]) };
  }

  /** Applies an effect to the shared state. Null if no crash is left. */
  record(shared: Shared, effect: Effect | null): Shared | null {
    if (effect === null) return shared;
    if (effect.crashes > shared.crashesLeft) return null;
    return memoize(shared.next, effect, () =>
      this.#internShared(
        this.histories.record(shared.history, effect.calls),
        shared.crashesLeft - effect.crashes,
      ),
    );
  }

  /** Applies an effect to the queue of a process. Null if the sender has to wait for capacity. */
  receive(local: Local, effect: Effect | null): Local | null {
    if (effect === null || local.isDown) return local;
    const arrived = effect.queued.filter(({ dest }) => this.indexOf(dest) === local.state.process);
    if (arrived.length === 0 && effect.crashed === null) return local;
    const queue = [...local.queue];
    const orphans = [
      ...local.orphans.filter(({ src }) => src !== effect.crashed),
      ...queue.filter((one) => one.src === effect.crashed && this.#isBetweenNodes(one)),
    ];
    const excess = arrived.filter(
      (message) => queue.filter((one) => one === message).length >= this.maxCopies,
    );
    this.hasReachedMaxCopies ||= excess.length > 0;
    if (excess.some((message) => !this.mayLose(message) && !this.#isDuplicable(message))) return null;
    queue.push(...arrived.filter((message) => !excess.includes(message)));
    // Only the order within an ordered link makes a difference.
    const rankOf = (one: Message) => (this.#isOrdered(one) ? -1 - this.indexOf(one.src) : one.id);
    return this.#intern({ ...local, orphans, queue: queue.sort((a, b) => rankOf(a) - rankOf(b)) });
  }

  #listOwnTransitions(local: Local): Transition[] {
    const timeouts = (local.timeoutsLeft === 0 ? NONE : local.zone).flatMap(({ name }, index) => {
      const zone = fireTimer(local.zone, index);
      if (zone === null) return [];
      return this.#react(local, this.reactions.timer(name), {
        ...local,
        zone,
        timeoutsLeft: local.timeoutsLeft - 1,
      });
    });
    const crashes = local.state.process < this.#nodes.length ? this.#crashes : NONE;
    return [
      ...[...new Set(local.queue)].flatMap((message) => this.#deliver(local, message)),
      ...timeouts,
      ...crashes.flatMap((crash) => this.#crash(local, crash)),
      ...local.orphans.flatMap((message, index) => this.#lose(local, message, index)),
    ];
  }

  #deliver(local: Local, message: Message): readonly Transition[] {
    const isOrdered = this.#isOrdered(message);
    const position = local.queue.indexOf(message);
    const isOvertaken = (one: Message, index: number) =>
      isOrdered && index < position && one.src === message.src;
    if (!this.#isLossy && local.queue.some(isOvertaken)) return NONE;
    // If the process ignores a message that need not arrive, the delivery would only remove a possibility.
    const isOptional =
      position < 0 ||
      (!isOrdered && this.mayLose(message)) ||
      (isClient(message.src) && !this.#hasLiveness && !this.histories.isKept);
    if (isOptional && this.reactions.listAll(local.state, message).every(isIgnored)) return NONE;
    const queue = local.queue.filter((one, index) => index !== position && !isOvertaken(one, index));
    const orphan = local.orphans.indexOf(message);
    const orphans = orphan < 0 ? local.orphans : local.orphans.toSpliced(orphan, 1);
    return this.#react(local, message, { ...local, queue, orphans });
  }

  /** The orphans of an ordered link are its first messages, and only the last of them can be lost. */
  #lose(local: Local, message: Message, index: number): Transition[] {
    const { queue, orphans } = local;
    let position = queue.indexOf(message);
    if (this.#isOrdered(message)) {
      const isOnLink = ({ src }: Message) => src === message.src;
      if (index !== orphans.findLastIndex(isOnLink)) return [];
      position = queue.findIndex(isOnLink) + index - orphans.findIndex(isOnLink);
    }
    const to = this.#intern({
      ...local,
      queue: queue.toSpliced(position, 1),
      orphans: orphans.toSpliced(index, 1),
    });
    return [this.#createTransition(local, { type: 'loss', message }, null, to)];
  }

  #crash(local: Local, crash: Crash): Transition[] {
    const { process, survivor } = local.state;
    if (crash.restarts)
      return this.#react(local, crash, {
        ...local,
        state: this.reactions.stopped(process, survivor),
        zone: NONE,
      });
    const queue = local.queue.filter(({ src }) => isClient(src));
    const to = this.#intern({ ...local, zone: NONE, timeoutsLeft: 0, isDown: true, queue, orphans: NONE });
    return [this.#createTransition(local, crash, null, to)];
  }

  /** @param ready the process at the moment when it gets the input */
  #react(from: Local, cause: Input | Crash, ready: LocalFields): Transition[] {
    let transitions: Transition[] = [];
    for (const reaction of this.reactions.listAll(ready.state, cause.type === 'crash' ? START : cause)) {
      const to = this.#intern({
        ...ready,
        state: reaction.after,
        zone: updateTimers(ready.zone, reaction.timers),
      });
      const added = this.#createTransition(from, cause, reaction, to);
      if (transitions.some((known) => includes(known, added))) continue;
      transitions = [...transitions.filter((known) => !includes(added, known)), added];
    }
    const [only, other] = transitions;
    if (only !== undefined && other === undefined && only.to.zone.length < 2) only.choices = NONE;
    return transitions;
  }

  #createTransition(
    from: Local,
    cause: Transition['cause'],
    reaction: Reaction | null,
    to: Local,
  ): Transition {
    const { sent = NONE, choices = NONE, error = null } = reaction ?? {};
    const duplicable = sent.filter((message) => this.#isDuplicable(message));
    const queued = sent.filter(
      (one) => isAwaited(this.#protocol, one) && !(this.#isLossy && duplicable.includes(one)),
    );
    const calls = this.histories.isKept && reaction !== null ? listCalls(reaction.input, sent) : NONE;
    const crashes = cause.type === 'crash' ? 1 : 0;
    if (queued.length + calls.length + crashes === 0 && error === null)
      return { from, cause, reaction, choices, to, duplicable, effect: null };
    const crashed = crashes > 0 && !this.#isLossy ? (this.#nodes[from.state.process] as string) : null;
    const key = `${idsOf(queued)} ${idsOf(calls)} ${crashes} ${crashed} ${error}`;
    const effect = memoize(this.#effects, key, () => ({ queued, calls, crashes, crashed, error }));
    return { from, cause, reaction, choices, to, duplicable, effect };
  }

  #isBetweenNodes({ src, dest }: Message): boolean {
    return this.#nodes.includes(src) && this.#nodes.includes(dest);
  }

  #isDuplicable(message: Message): boolean {
    return this.#protocol.network.duplicating && this.#isBetweenNodes(message);
  }

  #isOrdered(message: Message): boolean {
    return this.#protocol.network.ordered && this.#isBetweenNodes(message);
  }

  #intern({ state, zone, timeoutsLeft, isDown, queue, orphans }: LocalFields): Local {
    const timers = zone.map(({ name, remainingMs, lagsMs }) => `${name} ${remainingMs} ${lagsMs}`);
    const key = [state.id, timeoutsLeft, isDown, idsOf(queue), idsOf(orphans), ...timers].join(';');
    return memoize(this.#locals, key, () => ({
      id: this.#locals.size,
      state,
      zone,
      timeoutsLeft,
      isDown,
      queue,
      orphans,
      transitions: new Map(),
    }));
  }

  #internShared(history: History, crashesLeft: number): Shared {
    const create = () => ({ id: this.#shared.size, history, crashesLeft, next: new Map() });
    return memoize(this.#shared, `${history.id} ${crashesLeft}`, create);
  }
}

function* product<T>([first, ...others]: readonly (readonly T[])[]): Generator<T[]> {
  if (first === undefined) yield [];
  else for (const rest of product(others)) for (const item of first) yield [item, ...rest];
}

function idsOf(messages: readonly Message[]): string {
  return messages.map(({ id }) => id).join();
}

function isIgnored({ before, after, sent, timers, error }: Reaction): boolean {
  return after === before && sent.length === 0 && timers.size === 0 && error === null;
}

/** Whether two choices differ only in their delays, and the first allows all that the second does. */
function includes(outer: Transition, inner: Transition): boolean {
  if (outer.to.state !== inner.to.state || outer.effect !== inner.effect) return false;
  return idsOf(outer.duplicable) === idsOf(inner.duplicable) && includesZone(outer.to.zone, inner.to.zone);
}
