import { increment, join, type VectorEntry, vectorOf } from '../../../machines/clocks/version-vector.ts';
import type { Metadata, SigningKeys } from '../../../machines/gossip/messages.ts';
import { canonical, sameJson } from '../../../machines/json.ts';
import { type Lineage, NO_LINEAGE } from '../../../machines/register/lineage.ts';
import { formatLanes, hashItem } from './digest-trie.ts';

/** The metadata of a node that has not met its cluster yet. */
export function createMetadata(members: readonly string[]): Metadata {
  return { id: null, memberships: vectorOf(members.map((name) => [name, 1])), lineage: NO_LINEAGE };
}

/** The names of the current members, in ascending order. */
export function listCurrentMembers({ memberships }: Pick<Metadata, 'memberships'>): string[] {
  return memberships.filter(([, changeCount]) => changeCount % 2 === 1).map(([name]) => name);
}

/**
 * A node's copy of the metadata of its cluster. The metadata only grows, so copies converge in any order of merges.
 * Hello messages carry all of it, and other messages its digest.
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

  /** Whether this node has the cluster's signing key, which is named after the cluster's id. */
  get hasClusterKey(): boolean {
    const { id, signingKeys = {} } = this.#metadata;
    return id !== null && Object.hasOwn(signingKeys, id);
  }

  /** Whether a node is a member or has been one. */
  hasEverBeenMember(node: string): boolean {
    return this.#metadata.memberships.some(([name]) => name === node);
  }

  /** Whether this metadata belongs to another cluster. Two nodes without a cluster id must name the same members. */
  isForeign({ id, memberships }: Metadata): boolean {
    const ownMetadata = this.#metadata;
    if (id === null && ownMetadata.id === null) return !sameJson(memberships, ownMetadata.memberships);
    return id !== null && ownMetadata.id !== null && id !== ownMetadata.id;
  }

  /** Merges the metadata of a node of the same cluster. */
  merge(other: Metadata): void {
    const ownMetadata = this.#metadata;
    // A node without a cluster id has its members only from its options, which do not change an existing cluster.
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

  /** Records the position from which an incarnation of this node continues. */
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

/** Of two keys with one name, the greater stays, so that all copies converge. */
function mergeSigningKeys(own: SigningKeys = {}, other: SigningKeys = {}): Pick<Metadata, 'signingKeys'> {
  const ascending = [own, other].flatMap(Object.entries).sort(([, a], [, b]) => (a < b ? -1 : 1));
  return ascending.length === 0 ? {} : { signingKeys: Object.fromEntries(ascending) };
}

function computeDigest(value: Metadata): string {
  return formatLanes(hashItem('', canonical(value)));
}
