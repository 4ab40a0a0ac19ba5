import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import type { ServedCluster } from '../test/server/served-cluster.ts';
import type { DatabaseProxy } from '../test/server/stores/postgres/proxy.ts';
import type { ProxyAddresses, ProxyCommand } from './peer-proxies.ts';

/**
 * A proxy in front of each Raft node's peer port, so that the links between the nodes can be made slow.
 *
 * The proxies run in a process of their own. In the load generator's process, each delay of its event loop would hold
 * up the heartbeats of all nodes.
 */
export class PeerLinks {
  readonly #proxies: ChildProcess;
  readonly #addresses: ProxyAddresses;

  private constructor(proxies: ChildProcess, addresses: ProxyAddresses) {
    this.#proxies = proxies;
    this.#addresses = addresses;
  }

  static async start(ids: readonly string[]): Promise<PeerLinks> {
    // Only this serialization can carry an infinite bandwidth.
    const proxies = fork(new URL('peer-proxies.ts', import.meta.url), ids, { serialization: 'advanced' });
    const hasExited = once(proxies, 'exit').then(([status]) => {
      throw new Error(`the proxies between the nodes have exited with status ${status}`);
    });
    const [addresses] = await Promise.race([once(proxies, 'message'), hasExited]);
    return new PeerLinks(proxies, addresses);
  }

  /** The bytes per millisecond that each connection carries in each direction. */
  set bandwidth(bandwidth: DatabaseProxy['bandwidth']) {
    this.#send({ type: 'bandwidth', bandwidth });
  }

  /** Points a node's proxy at it, and returns the options with which the node must run. */
  connect(nodes: ServedCluster, id: string): readonly string[] {
    const address = nodes.peerAddress(id);
    this.#send({ type: 'target', id, port: Number(address.split(':')[1]) });
    const members = Object.entries(this.#addresses).map(([member, proxy]) => `${member}=${proxy}`);
    return ['--cluster', members.join(), '--listen', address];
  }

  end(): void {
    this.#proxies.kill();
  }

  #send(command: ProxyCommand): void {
    this.#proxies.send(command);
  }
}
