import type { AddressBook, DatedAddresses } from './address-book.ts';
import type { Announcement, Handshake } from './handshake.ts';
import { type Addresses, FOREIGN } from './peer-transport.ts';
import { formatHostAndPort, readHostAndPort } from './sockets.ts';

const ANY_HOST: readonly string[] = ['0.0.0.0', '::'];

export type ExchangeOptions = {
  /** Whether nodes tell each other the addresses of third ones; true by default. */
  readonly gossips?: boolean;
  /**
   * Returns the cluster's random id, or undefined while this node has none. Nodes with different ids refuse each other.
   * Default: the cluster's name, which must then be unique.
   */
  readonly getClusterId?: () => string | undefined;
  /** Called each time this node refuses a node of another cluster that has mistaken it for a member. */
  readonly onStranger?: (from: string, clusterId: string) => void;
  /** Called with all that a peer announces, including the addresses that this node does not take from it. */
  readonly onAnnouncement?: (announcement: Announcement) => void;
};

type AddressExchangeDependencies = ExchangeOptions & {
  readonly id: string;
  readonly cluster: string;
  warn(text: string): void;
  /** Called after a change of the address book, with the nodes that had another address before. */
  onChange(moved: readonly string[]): void;
};

type PeerAnnouncement = Announcement & Pick<Handshake, 'from' | 'to'>;

/**
 * Keeps the addresses of other clusters out of the address book. Two clusters can have the same node names and the same
 * CA, and a node of one can get an address that the other still dials. Only their random ids differ.
 */
export class AddressExchange {
  readonly #book: AddressBook;
  readonly #deps: AddressExchangeDependencies;
  #clusterId: string | undefined;

  constructor(book: AddressBook, deps: AddressExchangeDependencies) {
    this.#book = book;
    this.#deps = deps;
  }

  buildAnnouncement(): Announcement {
    const clusterId = this.#refreshClusterId();
    return { clusterId, addresses: this.#deps.gossips === false ? this.#book.own : this.#book.dated };
  }

  /** Returns why a node is refused if it belongs to another cluster, and otherwise null. */
  check({ from, to, clusterId }: PeerAnnouncement): string | null {
    const { id, onStranger } = this.#deps;
    const own = this.#refreshClusterId();
    if (own === undefined || clusterId === undefined || clusterId === own) return null;
    if (to === id) onStranger?.(from, clusterId);
    return `${id} does not accept ${JSON.stringify(from)}, which ${FOREIGN}`;
  }

  /**
   * Takes addresses from a peer, or returns why it is refused. A node without a cluster id can be connected to two
   * clusters, so the addresses of third nodes pass only between nodes with the same id.
   */
  accept(announcement: PeerAnnouncement): string | null {
    const fault = this.check(announcement);
    if (fault !== null) return fault;
    this.#deps.onAnnouncement?.(announcement);
    const { from, clusterId, addresses } = announcement;
    const isTrusted = (name: string) => {
      if (name === from) return true;
      // An empty node needs its own earlier entry, which it must outdate if its clock is behind.
      return this.#clusterId === undefined ? name === this.#deps.id : clusterId === this.#clusterId;
    };
    this.#merge(Object.fromEntries(Object.entries(addresses).filter(([name]) => isTrusted(name))));
    return null;
  }

  /** Adds configured addresses. They replace no address that is already known. */
  learn(addresses: Addresses): void {
    const dated = Object.entries(addresses).map(([name, address]) => [name, { address, since: 0 }]);
    this.#merge(Object.fromEntries(dated.filter(([name]) => name !== this.#deps.id)));
  }

  #merge(addresses: DatedAddresses): void {
    const { id, warn, onChange } = this.#deps;
    const before = this.#book.others;
    const { changed, duplicate } = this.#book.merge(addresses);
    if (duplicate !== null)
      warn(`another node at ${duplicate} is also called ${id}: stop one of them, or give it another --id`);
    if (changed) onChange(Object.keys(before).filter((name) => before[name] !== this.#book.of(name)));
  }

  #refreshClusterId(): string | undefined {
    const { cluster, getClusterId = () => cluster } = this.#deps;
    const clusterId = getClusterId();
    // While this node had no id, it may have taken addresses from nodes of another cluster.
    if (clusterId !== this.#clusterId) this.#book.clearDates();
    this.#clusterId = clusterId;
    return clusterId;
  }
}

/**
 * A node that listens on all interfaces does not know its own address. Others reach it where its connections come from.
 * @param host where a connection comes from; null to leave the address out
 */
export function reachable<T extends Pick<Handshake, 'from' | 'addresses'>>(found: T, host: string | null): T {
  const { [found.from]: own, ...others } = found.addresses;
  if (own === undefined || !isWildcard(own.address)) return found;
  if (host === null) return { ...found, addresses: others };
  return { ...found, addresses: { ...others, [found.from]: { ...own, address: atHost(own.address, host) } } };
}

/** Replaces the host of an address that stands for all interfaces. Any other address stays as it is. */
export function atHost(address: string, host: string): string {
  return isWildcard(address) ? formatHostAndPort({ host, port: readHostAndPort(address)!.port }) : address;
}

function isWildcard(address: string): boolean {
  return ANY_HOST.includes(readHostAndPort(address)?.host ?? '');
}
