import { isJoint } from '../../../machines/raft/membership.ts';
import type { Fault, FaultyNode } from './fault.ts';

/** A period in which the cluster may depend on a single node. */
type Moment = {
  readonly text: string;
  /** The probability that an attempt during this period injects the fault. A short period has a higher one. */
  readonly chance: number;
  isAt(node: FaultyNode): boolean;
};

const MOMENTS: readonly Moment[] = [
  { text: 'after a discard', chance: 0.2, isAt: ({ lacksDiscardedState }) => lacksDiscardedState === true },
  { text: 'during a leadership transfer', chance: 0.1, isAt: ({ raft }) => raft?.context.transferee != null },
  {
    text: 'during a membership change',
    chance: 0.05,
    isAt: ({ leads, raft }) => leads && isJoint(raft!.context.membership),
  },
  {
    text: 'during a snapshot transfer',
    chance: 0.05,
    isAt: ({ raft }) => Object.values(raft?.context.progress ?? {}).some(({ snapshot }) => snapshot !== null),
  },
  { text: 'at a random moment', chance: 0.001, isAt: () => true },
];

/**
 * A minority of the nodes crashes and never returns, as in the liveness mode of TigerBeetle's simulator. The end of the
 * other faults then cannot hide a cluster that depends on those nodes: the others must serve without them.
 *
 * The fault's rate is that of its attempts. Most attempts do nothing, so that the crash tends to fall into one of the
 * `MOMENTS`.
 */
export const killMinority: Fault<null> = {
  name: 'kill-minority',
  colour: '#7a1420',
  stops: 'down',
  help: 'a minority crashes for good, mostly during a snapshot, a membership change or a leadership transfer',
  breaks: () => ['crash-free'],
  parameter: null,
  needsLog: true,
  needsSimulator: true,
  isTraced: true,
  perSecond: 50,
  drawn: { share: 0.2, as: ['@50'] },
  inject({ prng, nodes, draw, crashForGood }) {
    const moment = MOMENTS.find(({ isAt }) => nodes.some(isAt))!;
    if (!prng.chance(moment.chance)) return null;
    const first = draw(prng.chance(0.5));
    // A node that has discarded its state stays, because the remaining majority should need it.
    const candidates = [first, ...prng.shuffled(nodes.filter((node) => node !== first))];
    const victims = candidates.filter(
      (node) => node !== null && !node.lacksDiscardedState && crashForGood!(node),
    );
    if (victims.length === 0) return null;
    return { nodes: victims.map((node) => node!.name), text: `down for good, ${moment.text}` };
  },
};
