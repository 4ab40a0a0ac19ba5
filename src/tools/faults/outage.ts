import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { assignRoles, roleOf, type Tolerance } from '../../core/maelstrom/protocol/roles.ts';
import { Prng } from '../../core/util/prng.ts';
import type { FaultyCluster } from './fault.ts';
import { kill, killForGood } from './kill.ts';
import { linksBetween, partition } from './partition.ts';
import { pause } from './pause.ts';
import type { FaultScheduler } from './scheduler.ts';

/**
 * An outage keeps some nodes away while all other faults have ended, as in the liveness mode of TigerBeetle's simulator.
 * A protocol says with `tolerates` how many nodes that may be.
 */

type Tolerances = Pick<ProtocolDefinition, 'tolerates' | 'roles'>;

/** Of more outages than this, `listOutages` returns a sample. */
export const MAX_OUTAGES = 32;

/** The groups of nodes that have a common limit: the whole cluster, or else each role. */
function listGroups({ tolerates, roles }: Tolerances, nodes: readonly string[]) {
  const toGroup = (members: readonly string[], tolerance: Tolerance) => ({
    members,
    limit:
      tolerance === 'minority' ? Math.floor((members.length - 1) / 2) : Math.min(tolerance, members.length),
  });
  if (tolerates !== 0) return [toGroup(nodes, tolerates)];
  return assignRoles(roles, nodes).map(({ role, members }) => toGroup(members, role.tolerates));
}

/** Whether a protocol claims to serve without these nodes. */
export function isTolerated(
  protocol: Tolerances,
  nodes: readonly string[],
  away: readonly string[],
): boolean {
  return (
    away.length < nodes.length &&
    listGroups(protocol, nodes).every(
      ({ members, limit }) => members.filter((name) => away.includes(name)).length <= limit,
    )
  );
}

/** The tolerated sets of nodes that are not empty, and contain those that have crashed for good. */
export function listOutages(
  protocol: Tolerances,
  nodes: readonly string[],
  stopped: readonly string[],
): string[][] {
  if (!isTolerated(protocol, nodes, stopped)) return [];
  const running = nodes.filter((name) => !stopped.includes(name));
  const grow = (away: readonly string[], name: string) => {
    const larger = nodes.filter((one) => one === name || away.includes(one));
    return isTolerated(protocol, nodes, larger) ? [larger] : [];
  };
  let all = [[...stopped]];
  for (const name of running) {
    all = [...all, ...all.flatMap((away) => grow(away, name))];
    if (all.length <= MAX_OUTAGES + 1) continue;
    const prng = new Prng(1);
    const fill = (away: string[], one: string) => grow(away, one)[0] ?? away;
    return Array.from({ length: MAX_OUTAGES }, () => prng.shuffled(running).reduce(fill, [...stopped]));
  }
  return all.filter((away) => away.length > 0);
}

/** Whether nodes can be away for a time. On a synchronous network, only a crash keeps a node from its messages. */
export function mayReturn({ network }: Pick<ProtocolDefinition, 'network'>): boolean {
  return !network.synchronous;
}

/** The faults that keep the nodes of an outage away, in `sim` and `test`. */
export class Outage {
  readonly #faults: FaultScheduler;
  readonly #isolated: string[] = [];
  readonly #undo: (() => void)[] = [];
  #cut: FaultyCluster['cut'] | null = null;

  /**
   * Crashes, pauses or isolates each of these nodes. No node restarts, because the run may have no disks.
   * @param isFinal whether the outage lasts until the end of the run
   */
  constructor(
    faults: FaultScheduler,
    protocol: ProtocolDefinition,
    nodes: readonly string[],
    away: readonly string[],
    { prng, isFinal }: { readonly prng: Prng; readonly isFinal: boolean },
  ) {
    this.#faults = faults;
    for (const name of away) {
      const find = (cluster: FaultyCluster) => cluster.nodes.find((node) => node.name === name)!;
      const mayCrash = isFinal && roleOf(protocol.roles, nodes, name).failures !== 'none';
      if (mayReturn(protocol) && prng.chance(0.5))
        faults.impose(partition, (cluster) => this.#isolate(cluster, name));
      else if (mayCrash) faults.impose(kill, (cluster) => killForGood(cluster, find(cluster), 'lost'));
      else
        faults.impose(pause, (cluster) => ({
          nodes: [name],
          text: 'stays paused',
          end: cluster.pause(find(cluster)),
        }));
    }
  }

  /** Cuts the links of a client chart that has started during the outage. */
  addClient(client: string): void {
    if (this.#isolated.length > 0) this.#undo.push(this.#cut!(linksBetween(this.#isolated, [client])));
  }

  end(): void {
    this.#isolated.length = 0;
    for (const undo of this.#undo.splice(0)) undo();
    this.#faults.lift(() => true);
  }

  #isolate(cluster: FaultyCluster, name: string) {
    this.#cut = cluster.cut;
    this.#isolated.push(name);
    const all = [...cluster.nodes.map((node) => node.name), ...(cluster.listPeerClients?.() ?? [])];
    const others = all.filter((other) => other !== name);
    return {
      nodes: [name],
      text: `${name} | ${others.join(' ')}`,
      end: cluster.cut(linksBetween([name], others)),
    };
  }
}
