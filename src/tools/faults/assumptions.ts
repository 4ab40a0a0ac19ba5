import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import {
  assignRoles,
  type Failures,
  type ProtocolRole,
  roleOf,
} from '../../core/maelstrom/protocol/roles.ts';
import type { Prng } from '../../core/util/prng.ts';

/** Keeps the faults of `sim` and `test` within what a user's protocol assumes. */

export type Assumptions = Pick<ProtocolDefinition, 'network'> &
  Partial<Pick<ProtocolDefinition, 'nodeCount' | 'stickyClients'>> & {
    readonly roles: readonly Pick<ProtocolRole, 'name' | 'count' | 'failures'>[];
  };

/** What a protocol can rely on, and a fault can break. */
export type Assumption =
  /** A node never crashes. Faults spare the nodes of such a role, so no run breaks this one. */
  | 'crash-free'
  /** A crashed node does not restart. */
  | 'crash-stop'
  /** No message is lost, not even because its effects were not on a disk when that disk failed. */
  | 'lossless'
  /** No time passes while a message or a node waits. */
  | 'synchronous'
  /** The network is both synchronous and lossless, so a cut link can neither delay nor lose a message. */
  | 'timely'
  | 'ordered'
  | 'duplicate-free';

/**
 * The delays of messages in a simulation of a synchronous network. They are far below the shortest timer, which takes
 * 1 ms, but not zero, so that the order of messages varies and an endless exchange lets time pass.
 */
export const SYNCHRONOUS_DELAY_MS = { least: 0.01, most: 0.05 };

/** The assumptions that a protocol makes for its whole cluster, each with the option that states it. */
export function listAssumptions({ network, roles }: Assumptions): (readonly [Assumption, option: string])[] {
  const all = [
    ['crash-stop', "failures: 'crash-stop'", roles.some(({ failures }) => failures === 'crash-stop')],
    ['lossless', 'lossy: false', !network.lossy],
    ['synchronous', 'synchronous: true', network.synchronous],
    ['timely', 'synchronous: true', network.synchronous && !network.lossy],
    ['ordered', 'ordered: true', network.ordered],
    ['duplicate-free', 'duplicating: false', !network.duplicating],
  ] as const;
  return all.filter(([, , isMade]) => isMade).map(([assumption, option]) => [assumption, option]);
}

/** What crashes do to the nodes of a protocol in one run. */
export class NodeFailures {
  /** The nodes that have crashed for good. */
  readonly stopped = new Set<string>();
  readonly #roles: Assumptions['roles'];
  readonly #nodes: readonly string[];

  constructor({ roles }: Assumptions, nodes: readonly string[]) {
    this.#roles = roles;
    this.#nodes = nodes;
  }

  of(node: string): Failures {
    return roleOf(this.#roles, this.#nodes, node).failures;
  }

  /** Whether one more node may crash for good: a minority of its role, or else one, but never a cluster's only node. */
  mayStop(node: string): boolean {
    const { members } = assignRoles(this.#roles, this.#nodes).find((group) => group.members.includes(node))!;
    const limit = Math.max(1, Math.floor((members.length - 1) / 2));
    return this.#nodes.length > 1 && members.filter((name) => this.stopped.has(name)).length < limit;
  }
}

/** A message in flight. Exactly one of its functions is called, unless it waits for ever. */
export type Delivery = { arrive(): void; lose(): void };

type Channel = {
  readonly src: string;
  readonly dest: string;
  /** In the order of sending, each with whether its delay has passed. */
  readonly messages: Map<Delivery, boolean>;
};

/**
 * The messages in flight between the nodes of a protocol. On an ordered link, a message waits for the earlier ones. On a
 * link that is not lossy, it waits for the end of a partition, and for the restart of its receiver. These are the FIFO
 * and perfect links of Cachin, Guerraoui and Rodrigues, "Reliable and Secure Distributed Programming", section 2.4.
 */
export class Channels {
  /** The number of messages whose delay has not passed yet. */
  delayed = 0;
  readonly #channels = new Map<string, Channel>();
  readonly #isLossy: boolean;
  readonly #isOrdered: boolean;
  readonly #isReachable: (src: string, dest: string) => boolean;

  constructor(
    { network }: Assumptions,
    nemesis: readonly { readonly fault: string }[],
    isReachable: (src: string, dest: string) => boolean,
  ) {
    this.#isLossy = network.lossy;
    this.#isOrdered = network.ordered && !nemesis.some(({ fault }) => fault === 'reorder');
    this.#isReachable = isReachable;
  }

  /** Adds a message. @returns the function to call when its delay has passed */
  send(src: string, dest: string, message: Delivery): () => void {
    const channel = this.#channels.getOrInsertComputed(`${src} ${dest}`, () => ({
      src,
      dest,
      messages: new Map(),
    }));
    channel.messages.set(message, false);
    this.delayed += 1;
    return () => {
      this.delayed -= 1;
      if (!channel.messages.has(message)) return;
      channel.messages.set(message, true);
      // Without an order, a search through all messages in flight would find only this one.
      this.#deliver(channel, this.#isOrdered ? channel.messages : [[message, true]]);
    };
  }

  /** Delivers the messages that need not wait any longer. Call it when a fault has ended, or a node has started. */
  release(): void {
    for (const channel of this.#channels.values()) this.#deliver(channel, channel.messages);
  }

  /** Loses some messages of a node that has crashed. An ordered link loses only its last ones. */
  crash(node: string, prng: Prng): void {
    for (const { src, messages } of this.#channels.values()) {
      if (src !== node) continue;
      const all = this.#isOrdered ? [...messages.keys()] : prng.shuffled([...messages.keys()]);
      for (const message of all.slice(prng.below(all.length + 1))) {
        messages.delete(message);
        message.lose();
      }
    }
  }

  #deliver({ src, dest, messages }: Channel, candidates: Iterable<[Delivery, boolean]>): void {
    if (!this.#isLossy && !this.#isReachable(src, dest)) return;
    for (const [message, isDue] of candidates) {
      if (isDue) {
        messages.delete(message);
        message.arrive();
      } else if (this.#isOrdered) return;
    }
  }
}
