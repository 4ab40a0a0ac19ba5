import type { ServedCluster } from '../test/server/served-cluster.ts';
import { DatabaseProxy } from '../test/server/stores/postgres/proxy.ts';

/** A proxy in front of each Raft node's peer port, so that the links between the nodes can be made slow. */
export class PeerLinks {
  readonly #proxies: ReadonlyMap<string, DatabaseProxy>;

  private constructor(proxies: ReadonlyMap<string, DatabaseProxy>) {
    this.#proxies = proxies;
  }

  static async start(ids: readonly string[]): Promise<PeerLinks> {
    return new PeerLinks(
      new Map(await Promise.all(ids.map(async (id) => [id, await DatabaseProxy.start(0)] as const))),
    );
  }

  /** The bytes per millisecond that each connection carries in each direction. */
  set bandwidth(bandwidth: DatabaseProxy['bandwidth']) {
    for (const proxy of this.#proxies.values()) proxy.bandwidth = bandwidth;
  }

  /** Points a node's proxy at it, and returns the options with which the node must run. */
  connect(nodes: ServedCluster, id: string): readonly string[] {
    const address = nodes.peerAddress(id);
    this.#proxies.get(id)!.target = Number(address.split(':')[1]);
    const members = [...this.#proxies].map(([member, { url }]) => `${member}=${new URL(url).host}`);
    return ['--cluster', members.join(), '--listen', address];
  }

  end(): void {
    for (const proxy of this.#proxies.values()) proxy.end();
  }
}
