import type { Addresses } from './peer-transport.ts';

/** An address, and when its node first had it. The latest one counts. */
export type DatedAddress = { readonly address: string; readonly since: number };
export type DatedAddresses = { readonly [node: string]: DatedAddress };

/** The addresses of all nodes. Each node tells the others what it knows, so one address is enough to join. */
export class AddressBook {
  readonly #id: string;
  readonly #entries = new Map<string, DatedAddress>();
  #hasCorrectedItself = false;

  /** @param since the wall clock at the start of this node */
  constructor(id: string, address: string, since: number) {
    this.#id = id;
    this.#entries.set(id, { address, since });
  }

  of(node: string): string | null {
    return this.#entries.get(node)?.address ?? null;
  }

  /** All entries, for other nodes. */
  get dated(): DatedAddresses {
    return Object.fromEntries(this.#entries);
  }

  /** Only the entry of this node. */
  get own(): DatedAddresses {
    return { [this.#id]: this.#entries.get(this.#id)! };
  }

  forget(node: string): void {
    this.#entries.delete(node);
  }

  /** Keeps the addresses of the other nodes only as hints, which replace no address and give way to any dated one. */
  clearDates(): void {
    for (const [node, address] of Object.entries(this.others)) this.#entries.set(node, { address, since: 0 });
  }

  /** The addresses of the other nodes. */
  get others(): Addresses {
    const others = [...this.#entries].filter(([node]) => node !== this.#id);
    return Object.fromEntries(others.map(([node, { address }]) => [node, address]));
  }

  /**
   * Takes over later addresses.
   * @returns whether anything changed, and the address of another running node that has the name of this one
   */
  merge(addresses: DatedAddresses): { readonly changed: boolean; readonly duplicate: string | null } {
    let changed = false;
    let duplicate: string | null = null;
    for (const [node, found] of Object.entries(addresses)) {
      const known = this.#entries.get(node);
      if (known !== undefined && known.since >= found.since) continue;
      if (node !== this.#id) {
        this.#entries.set(node, found);
        changed ||= known?.address !== found.address;
      } else if (this.#hasCorrectedItself) {
        duplicate = found.address;
      } else {
        // It is from an earlier start, when the wall clock was ahead. A second one can only be from a running node.
        this.#hasCorrectedItself = true;
        this.#entries.set(node, { address: known?.address ?? found.address, since: found.since + 1 });
        changed = true;
      }
    }
    return { changed, duplicate };
  }
}
