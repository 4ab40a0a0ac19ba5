import { invariant } from '../../../machines/assert.ts';
import type { Item } from '../../../machines/conflict-store/items.ts';
import { itemId } from '../../../machines/gossip/messages.ts';
import type { Json } from '../../../machines/json.ts';
import type { ClientRequest } from '../../../machines/maelstrom/events.ts';
import type { ClientOutcome } from '../../../machines/operations.ts';
import type { Ports } from '../../runtime/ports.ts';
import { type Callbacks, Charts, type LeaderlessHandler, type LeaderlessNode } from '../handler.ts';
import type { ReplicaOptions, Streams } from '../replica.ts';
import { LeaderlessReplica } from './leaderless-replica.ts';

/**
 * The average number of anti-entropy rounds that a node may start per gossip interval. Larger clusters stretch the
 * interval, so that total traffic does not grow quadratically.
 */
const PEERS_PER_INTERVAL = 4;

/** The replica for a leaderless workload handler. Each value of the handler's state is one `Gossip` item. */
export class HandlerReplica extends LeaderlessReplica {
  readonly #handlers: Callbacks;
  /** The nodes to which this node pushes each of its changes. */
  readonly #receivers: readonly string[];
  /** The ids of the items changed locally since the last `endTurn`. */
  readonly #changed = new Set<string>();

  constructor(
    id: string,
    cluster: readonly string[],
    ports: Ports,
    options: ReplicaOptions & { readonly handler: LeaderlessHandler },
    streams: Streams,
  ) {
    const { handler, incarnation, store } = options;
    const intervalMs = store.gossipIntervalMs * Math.max(1, (cluster.length - 1) / PEERS_PER_INTERVAL);
    super(id, handler.replication === 'none' ? [id] : cluster, ports, options, streams, intervalMs);
    this.#receivers = handler.replication === 'gossip' ? cluster.filter((name) => name !== id) : [];
    this.#handlers = handler.start({
      id,
      cluster,
      // The `incarnation` number alone could repeat if the disk is lost and the clock is set back, so add a random id.
      incarnation: `${id}-${Math.floor(incarnation).toString(36)}-${store.incarnationId}`,
      charts: new Charts(streams.steps),
      state: this.#state(),
      push: (to, names) =>
        this.gossip.push(
          to,
          names.map((name) => itemId('crdt', name)),
        ),
      setTimer: (ms, fire) =>
        ports.timers.set('handler', ms, () => {
          fire();
          this.endTurn();
        }),
    });
  }

  override endTurn(): void {
    const ids = [...this.#changed];
    this.#changed.clear();
    if (ids.length > 0) for (const to of this.#receivers) this.gossip.push(to, ids);
    super.endTurn();
  }

  #state(): LeaderlessNode['state'] {
    const { gossip } = this;
    return {
      get(name) {
        const text = gossip.items.text(itemId('crdt', name));
        return text === null ? undefined : (JSON.parse(text) as Json);
      },
      set: (name, value) => {
        if (gossip.keep({ kind: 'crdt', name, value })) this.#changed.add(itemId('crdt', name));
      },
      entries: () =>
        [...gossip.items].flatMap((item) => (item.kind === 'crdt' ? [[item.name, item.value]] : [])),
    };
  }

  protected override operate({ op }: ClientRequest): ClientOutcome {
    invariant(op.type === 'call', 'a node accepts only operations of its workload', () => op.type);
    return this.#handlers.answer(op.body);
  }

  protected override merge(item: Item, from: string): void {
    if (item.kind === 'crdt') this.#handlers.merge?.(item.name, item.value, from);
  }
}
