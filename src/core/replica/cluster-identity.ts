import type { Json } from '../../../machines/util/json.ts';
import { hash } from '../util/hash.ts';

type MessageBody = { readonly [name: string]: Json };
/** The fields of a peer message that `ClusterIdentity` checks. */
type Message = { readonly type: string; readonly cluster?: string };

/** The message types that only a leader sends. A node adopts a cluster id only from messages of these types. */
const LEADER_MESSAGE_TYPES: readonly string[] = ['append.request', 'snapshot.request'];

/**
 * The id of the cluster that a node belongs to. Every peer message carries it, so that neither a client nor a node of
 * another cluster is mistaken for a member.
 *
 * The id starts as a hash of the initial members' names, as in etcd. When the first log entry is committed, a random
 * suffix is added: `2680df10.1x9k2m4`. This tells apart two clusters whose nodes have the same names. A new node, or
 * one that has lost its disk, learns the suffix from the first leader that contacts it.
 */
export class ClusterIdentity {
  #clusterId: string | null;
  readonly #onChange: (id: string) => void;

  /**
   * @param id the cluster id, or null for a joining node, which learns the id from the first message a leader sends it
   * @param onChange called whenever the id changes, to persist it
   */
  constructor(id: string | null, onChange: (id: string) => void) {
    this.#clusterId = id;
    this.#onChange = onChange;
  }

  /** Returns a copy of the message body with the cluster id added. */
  addClusterId(body: MessageBody): MessageBody {
    return { ...body, cluster: this.#clusterId ?? '' };
  }

  /** Reports whether the message comes from this cluster. May also adopt the cluster id from a leader's message. */
  acceptsMessage({ type, cluster = '' }: Message): boolean {
    if (cluster === this.#clusterId) return true;
    if (this.#clusterId === null) {
      if (cluster === '' || !LEADER_MESSAGE_TYPES.includes(type)) return false;
      this.#adoptId(cluster);
      return true;
    }
    const extendsOwnId = cluster.startsWith(`${this.#clusterId}.`);
    if (extendsOwnId && LEADER_MESSAGE_TYPES.includes(type)) this.#adoptId(cluster);
    return extendsOwnId || this.#clusterId.startsWith(`${cluster}.`);
  }

  /**
   * Appends the random suffix to the cluster id, unless it already has one. Called when the first log entry is
   * committed; `randomNumber` is stored in that entry.
   */
  completeId(randomNumber: number): void {
    if (randomNumber !== 0 && this.#clusterId?.includes('.') === false)
      this.#adoptId(withRandomPart(this.#clusterId, randomNumber));
  }

  /** The cluster id; empty while it is unknown. */
  get id(): string {
    return this.#clusterId ?? '';
  }

  /** Whether the node has learnt which cluster it belongs to. */
  get isKnown(): boolean {
    return this.#clusterId !== null;
  }

  #adoptId(id: string): void {
    this.#clusterId = id;
    this.#onChange(id);
  }
}

/** Hashes the initial members' names to a cluster id: 8 hexadecimal digits, without the random suffix. */
export function hashMembers(members: readonly string[]): string {
  return hash(0, JSON.stringify(members.toSorted())).toString(16).padStart(8, '0');
}

/** `findInitialMembers` tries every subset of the names, so it takes at most this many. */
const MAX_CANDIDATES = 12;

/** Returns the sorted names from which this cluster id was made; null unless all of them are among `names`. */
export function findInitialMembers(id: string, names: readonly string[]): readonly string[] | null {
  const subsets: string[][] = [[]];
  for (const name of names.slice(0, MAX_CANDIDATES))
    subsets.push(...subsets.map((subset) => [...subset, name]));
  return subsets.find((subset) => hashMembers(subset) === id.split('.')[0])?.toSorted() ?? null;
}

/** Returns the cluster id with `randomNumber`, a positive integer, appended as a suffix. */
export function withRandomPart(id: string, randomNumber: number): string {
  return `${id}.${randomNumber.toString(36)}`;
}

export function hasRandomPart(id: string): boolean {
  return id.includes('.');
}
