import { increment, join, type VectorEntry, vectorOf } from '../../../../machines/clocks/version-vector.ts';
import type { Metadata, SigningKeys } from '../../../../machines/gossip/messages.ts';
import { type Lineage, NO_LINEAGE } from '../../../../machines/register/lineage.ts';
import { canonical, sameJson } from '../../../../machines/util/json.ts';
import { formatLanes, hashItem } from './digest-trie.ts';

/** Creates the initial cluster metadata of a new node: the configured members, and no cluster id yet. */
export function createMetadata(members: readonly string[]): Metadata {
  return { id: null, memberships: vectorOf(members.map((name) => [name, 1])), lineage: NO_LINEAGE };
}

/**
 * Lists the names of the current members, in ascending order. The metadata counts how often each node was added or
 * removed, so a node with an odd count is a member.
 */
export function listCurrentMembers({ memberships }: Pick<Metadata, 'memberships'>): string[] {
  return memberships.filter(([, changeCount]) => changeCount % 2 === 1).map(([name]) => name);
}

/**
 * A node's copy of its cluster's metadata: the id, the members, the restart history (lineage) and the signing keys. The
 * metadata only grows, like a CRDT, so the copies converge in any order of merges. Hello messages carry all of it, and
 * other messages only its digest.
 */
export class ClusterMetadata {
  #metadata: Metadata;
  #digest: string;
  #members: readonly string[];
  readonly #onChange: (after: Metadata, before: Metadata) => void;

  constructor(value: Metadata, onChange: (after: Metadata, before: Metadata) => void) {
    this.#metadata = value;
    this.#digest = computeDigest(value);
    this.#members = listCurrentMembers(value);
    this.#onChange = onChange;
  }

  get value(): Metadata {
    return this.#metadata;
  }

  get digest(): string {
    return this.#digest;
  }

  get members(): readonly string[] {
    return this.#members;
  }

  /**
   * Whether this node has the key with which its cluster signs causal contexts. It is stored under the cluster's id.
   */
  get hasClusterKey(): boolean {
    const { id, signingKeys = {} } = this.#metadata;
    return id !== null && Object.hasOwn(signingKeys, id);
  }

  /** Whether a node is a member or has been one. */
  hasEverBeenMember(node: string): boolean {
    return this.#metadata.memberships.some(([name]) => name === node);
  }

  /**
   * Whether a peer's metadata belongs to another cluster. That is so if both nodes have cluster ids and these differ,
   * or if neither has one yet and their members differ.
   */
  isForeign({ id, memberships }: Metadata): boolean {
    const ownMetadata = this.#metadata;
    if (id === null && ownMetadata.id === null) return !sameJson(memberships, ownMetadata.memberships);
    return id !== null && ownMetadata.id !== null && id !== ownMetadata.id;
  }

  /** Merges the metadata of a node of the same cluster. */
  merge(other: Metadata): void {
    const ownMetadata = this.#metadata;
    // If only one node has a cluster id, take its members. The other node's list comes only from its start-up options,
    // which must not change an existing cluster.
    const bootstrapped = ownMetadata.id === null ? other : ownMetadata;
    this.#update({
      id: bootstrapped.id,
      memberships:
        ownMetadata.id === other.id
          ? join(ownMetadata.memberships, other.memberships)
          : bootstrapped.memberships,
      lineage: mergeLineages(ownMetadata.lineage, other.lineage),
      ...mergeSigningKeys(ownMetadata.signingKeys, other.signingKeys),
    });
  }

  /** Gives a new cluster its id. */
  setClusterId(id: string): void {
    this.#update({ ...this.#metadata, id });
  }

  addSigningKey(name: string, key: string): void {
    this.#update({ ...this.#metadata, ...mergeSigningKeys(this.#metadata.signingKeys, { [name]: key }) });
  }

  /**
   * Adds a run (incarnation) of this node to the lineage. `parent` is the last write event of the earlier run whose
   * data it started with.
   */
  addIncarnation(incarnation: string, parent: VectorEntry): void {
    this.#update({ ...this.#metadata, lineage: { ...this.#metadata.lineage, [incarnation]: parent } });
  }

  /** Adds or removes a member. Repeating a change has no effect. */
  setMember(node: string, isMember: boolean): void {
    if (this.#members.includes(node) === isMember) return;
    this.#update({ ...this.#metadata, memberships: increment(this.#metadata.memberships, node) });
  }

  #update(value: Metadata): void {
    const digest = computeDigest(value);
    if (digest === this.#digest) return;
    const before = this.#metadata;
    this.#metadata = value;
    this.#digest = digest;
    this.#members = listCurrentMembers(value);
    this.#onChange(value, before);
  }
}

function mergeLineages(ownLineage: Lineage, other: Lineage): Lineage {
  return Object.keys(other).length === 0 ? ownLineage : { ...other, ...ownLineage };
}

/** Merges two sets of signing keys. If both have a key of the same name, the greater wins, so that all nodes agree. */
function mergeSigningKeys(own: SigningKeys = {}, other: SigningKeys = {}): Pick<Metadata, 'signingKeys'> {
  const ascending = [own, other].flatMap(Object.entries).sort(([, a], [, b]) => (a < b ? -1 : 1));
  return ascending.length === 0 ? {} : { signingKeys: Object.fromEntries(ascending) };
}

function computeDigest(value: Metadata): string {
  return formatLanes(hashItem('', canonical(value)));
}
