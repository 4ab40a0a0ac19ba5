import type { Json } from '../../machines/json.ts';
import { hash } from '../util/hash.ts';

type Body = { readonly [name: string]: Json };
/** The fields of a message between nodes that show its cluster. */
type Message = { readonly type: string; readonly cluster?: string };

/** Only a leader sends these, and only to members. */
const FROM_LEADER: readonly string[] = ['append.request', 'snapshot.request'];

/**
 * The name of the cluster that a node belongs to. Every message between nodes has it, so that no client and no node of
 * another cluster is taken for a member.
 *
 * It begins as a hash of the names of the first members, as in etcd. When the first entry of the log is committed, a random
 * part is added, so that two clusters whose nodes have the same names differ, too: `2680df10.1x9k2m4`. A node that does not
 * know that part yet is one that starts, or that has lost its disk. It learns the part from the first leader that it hears.
 */
export class ClusterIdentity {
  #id: string | null;
  readonly #onLearnt: (id: string) => void;

  /**
   * @param id null for a node that joins a cluster: it learns the identity from the first message of a leader
   * @param onLearnt makes the identity durable
   */
  constructor(id: string | null, onLearnt: (id: string) => void) {
    this.#id = id;
    this.#onLearnt = onLearnt;
  }

  /** Returns the message with this identity added. */
  sign(body: Body): Body {
    return { ...body, cluster: this.#id ?? '' };
  }

  /** Whether the message is from a node of this cluster. */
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

  /** The first entry of the log is committed: its number is the random part. */
  complete(number: number): void {
    if (number !== 0 && this.#id?.includes('.') === false) this.#learn(withRandomPart(this.#id, number));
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

/** The identity of the cluster that begins with these members: 8 hexadecimal digits, until it has a random part. */
export function identityOf(members: readonly string[]): string {
  return hash(0, JSON.stringify(members.toSorted())).toString(16).padStart(8, '0');
}

/** @param number a random integer above 0 */
export function withRandomPart(id: string, number: number): string {
  return `${id}.${number.toString(36)}`;
}
