import type { Fault, FaultyCluster, FaultyNode, InjectedFault } from './fault.ts';
import { restart } from './kill.ts';
import { isolate } from './partition.ts';

/**
 * A leader is paused and cut off, so the others elect a successor. One of these voters then loses its disk, and reaches
 * only the old leader's side. That side now has most of the nodes, but must decide nothing
 * (docs/raft.md#recovering-nodes).
 *
 * `pause`, `partition` and `lost-disk` can do the same, but hardly ever meet in this order.
 */
export const falseMajority: Fault<null> = {
  name: 'false-majority',
  colour: '#2b6e4f',
  help: 'a voter of a new leader loses its disk, and reaches only the old leader',
  breaks: () => ['crash-free', 'crash-stop', 'synchronous'],
  parameter: null,
  needsSimulator: true,
  needsLog: true,
  perSecond: 0.2,
  // Most attempts find no leader, or no disk that may be lost. A short run needs the first one that can succeed.
  drawn: { share: 0.2, as: ['@5'] },
  inject(cluster) {
    const members = cluster.members();
    const leader = cluster.draw(true);
    if (members === null || leader?.name !== members.leader || !cluster.isBootstrapped()) return null;
    const voters = cluster.nodes.filter((node) => node !== leader && members.voters.includes(node.name));
    const [victim, ...others] = cluster.prng.shuffled(voters);
    if (victim === undefined || others.length === 0 || !cluster.mayLose(victim)) return null;
    const minority = [leader, ...others.slice(0, Math.floor(voters.length / 2) - 1)];
    return beginPhases(cluster, leader, victim, minority);
  },
};

/** Begins the first phase. A write before the loss and a read after it show whether the minority decides anything. */
function beginPhases(
  cluster: FaultyCluster,
  leader: FaultyNode,
  victim: FaultyNode,
  minority: readonly FaultyNode[],
): InjectedFault {
  const resume = cluster.pause(leader);
  let reconnect = isolate(cluster, minority);
  let unmute = () => {};
  const end = () => {
    unmute();
    reconnect();
    resume();
  };

  function writeAtVictim(): InjectedFault {
    cluster.request?.('write', victim);
    return { nodes: [victim.name], text: 'takes a write', lastsMs: [100, 400], end, next: wipeVictim };
  }

  function wipeVictim(): InjectedFault {
    reconnect();
    reconnect = isolate(cluster, [victim, ...minority]);
    // The leader must not learn of the loss before the read.
    unmute = cluster.cut([[victim.name, leader.name]]);
    restart(cluster, victim, []);
    resume();
    const text = `returns with an empty disk, and hears the old leader ${leader.name}`;
    return { nodes: [victim.name], text, lastsMs: [100, 300], end, next: readAtVictim };
  }

  function readAtVictim(): InjectedFault {
    unmute();
    cluster.request?.('read', victim);
    return { nodes: [victim.name], text: 'takes a read', lastsMs: [200, 600], end: reconnect };
  }

  return {
    nodes: [leader.name],
    text: 'is paused and cut off',
    lastsMs: [700, 1300],
    end,
    next: writeAtVictim,
  };
}
