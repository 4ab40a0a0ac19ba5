import { NamedTimers } from '../../core/platform/index.ts';
import { type LinkDependencies, OutgoingLink } from './link.ts';
import type { Addresses } from './peer-transport.ts';

type IntroductionDependencies = Pick<LinkDependencies, 'tls' | 'format' | 'sendHandshake' | 'accept'>;

/**
 * Exchanges one handshake with nodes at addresses that may be stale, or may belong to another cluster. Such an address
 * never enters the address book. If the right node is there, the handshakes tell both ends where the other one is.
 */
export class Introductions {
  readonly #deps: IntroductionDependencies;
  readonly #timers = new NamedTimers();
  #links: readonly OutgoingLink[] = [];

  constructor(deps: IntroductionDependencies) {
    this.#deps = deps;
  }

  /** Makes one attempt at each address, and ends the attempts of the previous call. */
  attempt(addresses: Addresses): void {
    this.close();
    this.#links = Object.entries(addresses).map(([name, address]) => {
      const link: OutgoingLink = new OutgoingLink(name, 'main', {
        ...this.#deps,
        timers: this.#timers,
        addressOf: () => address,
        isMember: () => false,
        onUp: () => link.close(),
        onDown() {},
        onDropped() {},
        onDamage() {},
      });
      link.connect();
      return link;
    });
  }

  close(): void {
    for (const link of this.#links) {
      link.close();
      link.abort();
    }
  }
}
