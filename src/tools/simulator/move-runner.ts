import { raftStepper } from '../../core/replica/raft/raft-core.ts';
import type { Prng } from '../../core/util/prng.ts';
import { clockSkew } from '../faults/clock-skew.ts';
import { kill, killOne } from '../faults/kill.ts';
import { linksBetween, partition } from '../faults/partition.ts';
import { slowDisk } from '../faults/slow-disk.ts';
import type { Clients } from './clients.ts';
import type { SimulatedCluster } from './cluster.ts';
import type { SimulatedHost } from './host.ts';
import type { Move } from './moves.ts';
import type { Network } from './network.ts';
import type { Schedule, Scheduled } from './schedule.ts';

type Parts = {
  readonly schedule: Schedule;
  readonly network: Network;
  readonly cluster: SimulatedCluster;
  readonly clients: Clients;
  readonly prng: Prng;
};

/** Carries out the moves of a player. They become ordinary faults and operations, so all checks apply to them. */
export class MoveRunner {
  readonly #parts: Parts;
  readonly #untilMs: number;
  #nextWrite: Scheduled | null = null;

  /** @param untilMs the end of load and faults; later moves can only change the PRNG */
  constructor(parts: Parts, untilMs: number) {
    this.#parts = parts;
    this.#untilMs = untilMs;
  }

  /** Makes a move now. A move that does not apply has no effect, such as killing a node that is down. */
  make(move: Move): void {
    const { cluster, network } = this.#parts;
    const { verb, nodes, atMs } = move;
    const amount = move.amount ?? 0;
    if (verb === 'reseed') return this.#reseed(amount);
    if (atMs >= this.#untilMs) return;
    if (verb === 'writer') return this.#writeEvery(amount);
    if (verb === 'lose') network.dropped.add(amount);
    if (verb === 'repair') {
      cluster.faults.lift(() => true);
      for (const host of cluster.hosts) this.#setClock(host, 0);
    }
    const host = cluster.hosts.find(({ name }) => name === nodes[0]);
    if (host !== undefined) this.#makeAt(host, move, amount);
  }

  #makeAt(host: SimulatedHost, { verb, nodes }: Move, amount: number): void {
    const { faults } = this.#parts.cluster;
    const [a = '', b = ''] = nodes;
    switch (verb) {
      case 'kill':
        return faults.impose(kill, (cluster) => killOne(cluster, host, 'lost'));
      case 'start':
        return faults.lift(({ stops }, affected) => stops !== undefined && affected.includes(a));
      case 'cut':
        return faults.impose(partition, ({ cut }) => ({
          nodes,
          text: `${a} | ${b}`,
          end: cut(linksBetween([a], [b])),
        }));
      case 'join':
        return faults.lift((_fault, _affected, cuts) =>
          cuts.some(({ src, dest }) => nodes.includes(src) && nodes.includes(dest)),
        );
      case 'disk':
        return this.#slowDown(host, amount);
      case 'clock':
        return this.#setClock(host, amount);
      case 'read':
      case 'write':
        return this.#parts.clients.single(verb, a);
    }
  }

  /** Messages on their way and running timers keep their times. */
  #reseed(variant: number): void {
    const { prng, schedule, cluster } = this.#parts;
    prng.reseed(variant);
    schedule.redraw();
    for (const { raft, node } of cluster.hosts) {
      if (raft === null) continue;
      const electionTimeout = { ...raft.context.electionTimeout, random: prng.seed() };
      node?.raftReplica?.raft.resume(raftStepper.at(raft, { ...raft.context, electionTimeout }));
    }
  }

  #slowDown(host: SimulatedHost, byMs: number): void {
    const { faults } = this.#parts.cluster;
    faults.lift((fault, affected) => fault === slowDisk && affected.includes(host.name));
    if (byMs === 0) return;
    host.slowMs = [byMs, byMs];
    const end = () => {
      host.slowMs = [0, 0];
    };
    faults.impose(slowDisk, () => ({ nodes: [host.name], text: `${byMs} ms longer`, end }));
  }

  #setClock(host: SimulatedHost, offsetMs: number): void {
    if (host.clockOffsetMs === offsetMs) return;
    host.clockOffsetMs = offsetMs;
    this.#parts.cluster.faults.impose(clockSkew, () => ({ nodes: [host.name], text: `${offsetMs} ms` }));
  }

  /** The client writes to a leader, or to any running node while there is none. */
  #writeEvery(intervalMs: number): void {
    const { schedule, cluster, clients, prng } = this.#parts;
    if (this.#nextWrite !== null) schedule.cancel(this.#nextWrite);
    if (intervalMs === 0 || schedule.nowMs >= this.#untilMs) return;
    const running = cluster.hosts.filter(({ isRunning }) => isRunning);
    if (running.length > 0)
      clients.single('write', (running.find(({ leads }) => leads) ?? prng.pick(running)).name);
    this.#nextWrite = schedule.after(intervalMs, () => this.#writeEvery(intervalMs));
  }
}
