import type { NodeView, TraceWorld } from '../../../../core/trace/world.ts';
import type { MessageInFlight } from './arrows.ts';
import { useSize } from './frames.tsx';
import { entriesFrom, findUnseenEntries, logOf, statusesOf } from './node-status.ts';
import {
  Client,
  MAX_BOXES,
  MAX_LABELS,
  RingLink,
  RingMember,
  RingMessage,
  ringOf,
  withCompacted,
} from './ring.tsx';

type ClusterProps = {
  readonly world: TraceWorld;
  readonly nodes: readonly string[];
  /** The messages that are being delivered. */
  readonly flights: readonly MessageInFlight[];
  readonly chosen: string | null;
  readonly choose: (node: string) => void;
};

/** The cluster at one moment: the nodes in a ring, cut links, and messages that are being delivered. */
export function ClusterPicture({ world, nodes, flights, chosen, choose }: ClusterProps) {
  const { ref, size } = useSize<HTMLDivElement>();
  const ring = ringOf(nodes, size);
  const showsText = flights.filter(({ arrow }) => arrow.text !== '').length <= MAX_LABELS;
  return (
    <div class="picture" ref={ref}>
      <svg class="cluster" width={size.width} height={size.height} aria-label="the cluster">
        {ring.pairs.map(([a, b]) => (
          <RingLink key={`${a} ${b}`} {...{ ring, world, a, b }} />
        ))}
        <Client ring={ring} text="clients" />
        {statusesOf(world, nodes).map((status) => (
          <RingMember
            key={status.name}
            ring={ring}
            status={status}
            boxes={boxesOf(world.nodes.get(status.name))}
            isChosen={status.name === chosen}
            choose={() => choose(status.name)}
          />
        ))}
        {flights.map(({ arrow: { id, from, to, family, text, receivedMs }, progress, isLost }) => (
          <RingMessage
            // Copies of a message have the same id.
            key={receivedMs.length > 1 ? `${id} ${progress}` : id}
            family={family}
            {...{ ring, from, to, progress, text, showsText, isLost }}
          />
        ))}
      </svg>
    </div>
  );
}

/** The terms of the last entries of a log. */
function boxesOf(node: NodeView | undefined) {
  const first = (logOf(node)?.length ?? 0) - MAX_BOXES + 1;
  const boxes = entriesFrom(node, first, MAX_BOXES).map(({ term, isCommitted }) => ({
    text: `t${term}`,
    isCommitted,
  }));
  const { lastIndex, why } = findUnseenEntries(node);
  return withCompacted(boxes, why === 'compacted' && lastIndex > 0);
}
