import type { Json } from '../../machines/json.ts';
import { hash } from '../util/hash.ts';

type Body = { readonly [name: string]: Json };
/** The fields of a peer message that `ClusterIdentity` checks. */
type Message = { readonly type: string; readonly cluster?: string };

/** The message types that only a leader sends. A node adopts a cluster id only from messages of these types. */
const FROM_LEADER: readonly string[] = ['append.request', 'snapshot.request'];

/**
 * The id of the cluster that a node belongs to. Every peer message carries it, so that neither a client nor a node of
 * another cluster is mistaken for a member.
 *
 * The id starts as a hash of the initial members' names, as in etcd. When the first log entry is committed, a random
 * suffix is added: `2680df10.1x9k2m4`. This tells apart two clusters whose nodes have the same names. A new node, or
 * one that has lost its disk, learns the suffix from the first leader that contacts it.
 */
export class ClusterIdentity {
  #id: string | null;
  readonly #onLearnt: (id: string) => void;

  /**
   * @param id the cluster id, or null for a joining node, which learns the id from the first message a leader sends it
   * @param onLearnt called whenever the id changes, to persist it
   */
  constructor(id: string | null, onLearnt: (id: string) => void) {
    this.#id = id;
    this.#onLearnt = onLearnt;
  }

  /** Returns a copy of the message body with the cluster id added. */
  sign(body: Body): Body {
    return { ...body, cluster: this.#id ?? '' };
  }

  /** Reports whether the message comes from this cluster. May also adopt the cluster id from a leader's message. */
  includes({ type, cluster = '' }: Message): boolean {
    if (cluster === this.#id) return true;
    if (this.#id === null) {
      if (cluster === '' || !FROM_LEADER.includes(type)) return false;
      this.#learn(cluster);
      return true;
    }
    const isLonger = cluster.startsWith(`${this.#id}.`);
    if (isLonger && FROM_LEADER.includes(type)) this.#learn(cluster);
    return isLonger || this.#id.startsWith(`${cluster}.`);
  }

  /**
   * Appends the random suffix to the cluster id, unless it already has one. Called when the first log entry is
   * committed; `number` is the random number stored in that entry.
   */
  complete(number: number): void {
    if (number !== 0 && this.#id?.includes('.') === false) this.#learn(withRandomPart(this.#id, number));
  }

  /** The cluster id; empty while it is unknown. */
  get id(): string {
    return this.#id ?? '';
  }

  /** Whether the node has learnt which cluster it belongs to. */
  get isKnown(): boolean {
    return this.#id !== null;
  }

  #learn(id: string): void {
    this.#id = id;
    this.#onLearnt(id);
  }
}

/** Hashes the initial members' names to a cluster id: 8 hexadecimal digits, without the random suffix. */
export function hashMembers(members: readonly string[]): string {
  return hash(0, JSON.stringify(members.toSorted())).toString(16).padStart(8, '0');
}

/** Returns the cluster id with `number`, a random positive integer, appended as a suffix. */
export function withRandomPart(id: string, number: number): string {
  return `${id}.${number.toString(36)}`;
}

export function hasRandomPart(id: string): boolean {
  return id.includes('.');
}
