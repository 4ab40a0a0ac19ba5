import { invariant } from '../../../machines/assert.ts';
import type { Item } from '../../../machines/conflict-store/items.ts';
import { canonical } from '../../../machines/json.ts';
import { LeaderlessReplica } from '../../replica/gossip/leaderless-replica.ts';
import { isServed } from '../histories/history.ts';
import { NodeAvailability } from './availability.ts';
import { CLIENT_TIMEOUT_MS, type EndedCall } from './clients.ts';
import type { SimulatedHost } from './host.ts';
import { type Phase, SimulatedRun, until } from './run.ts';

/** After the end of all faults, all nodes must hold exactly the same data within this time. */
const CONVERGENCE_LIMIT_MS = 20_000;
/** The interval between two comparisons of their data. */
const PROBE_MS = 50;

/** A cluster without a leader. It has recovered when all nodes hold the same data. */
export abstract class LeaderlessRun<Stats extends object> extends SimulatedRun<Stats> {
  readonly #availability = new NodeAvailability({ schedule: this.schedule, hosts: this.cluster.hosts });

  protected override onEnd({ call, startedMs, outcome, isLost }: EndedCall): void {
    const { syncMs, clientDelayMs } = this.options;
    // A request may wait for a running sync, and then for its own.
    if (isLost || 2 * (syncMs + clientDelayMs) > CLIENT_TIMEOUT_MS / 2) return;
    this.#availability.ended({
      f: call.operation.f,
      node: call.node,
      startedMs,
      isServed: isServed(outcome),
    });
  }

  protected override onFault(): void {
    this.#availability.update();
  }

  /** The machines without corrupt disks: all of them run after the end of the faults. */
  protected get survivors(): readonly SimulatedHost[] {
    return this.cluster.hosts.filter(({ isDown }) => !isDown);
  }

  /** Waits for the last requests and for the agreement of all nodes, and records the time. */
  protected *converge(): Phase {
    const healedMs = this.schedule.nowMs;
    // The last requests may still be on their way, or wait at a node that was paused.
    yield until(healedMs + CLIENT_TIMEOUT_MS);
    yield* this.awaitAgreement();
    this.recoveryMs = this.schedule.nowMs - healedMs;
  }

  /**
   * Waits until all nodes hold the same data. If a disk failed just before the end of the faults, its node has to
   * restart first. It then lacks its unsynced writes until another node sends them.
   */
  protected *awaitAgreement(): Phase {
    let untilMs = this.schedule.nowMs + CONVERGENCE_LIMIT_MS;
    // A late message of a node with a corrupt disk may have the only copy of a write.
    const isSilent = ({ name, isDown }: SimulatedHost) =>
      !isDown || this.network.arrivedMs(name) + PROBE_MS <= this.schedule.nowMs;
    const agree = () =>
      this.cluster.hosts.every(isSilent) &&
      this.survivors.every(({ isRunning }) => isRunning) &&
      new Set(this.snapshots()).size === 1;
    while (!agree()) {
      if (!this.cluster.hosts.every(isSilent)) untilMs = this.schedule.nowMs + CONVERGENCE_LIMIT_MS;
      invariant(
        this.schedule.nowMs < untilMs,
        `all nodes hold the same within ${CONVERGENCE_LIMIT_MS} ms after healing`,
        () => this.#describeDisagreement(),
      );
      yield until(this.schedule.nowMs + PROBE_MS);
    }
  }

  #describeDisagreement(): string {
    const stopped = this.survivors.find(({ isRunning }) => !isRunning);
    if (stopped !== undefined) return `${stopped.name} does not run`;
    const snapshots = this.snapshots();
    const other = snapshots.findIndex((snapshot) => snapshot !== snapshots[0]);
    return `${this.survivors[0]?.name} and ${this.survivors[other]?.name} still hold different data`;
  }

  protected *readEverything(): Phase {
    let waiting = this.survivors.length;
    for (const { name } of this.survivors) {
      this.clients.finish(name, () => {
        waiting -= 1;
      });
    }
    yield until(this.schedule.nowMs + CONVERGENCE_LIMIT_MS, () => waiting === 0);
    invariant(waiting === 0, 'every node responds at once when there are no faults', () => waiting);
  }

  /** The data of each node as one string. The strings are equal if all data is equal. */
  protected snapshots(isShown: (item: Item) => boolean = () => true): string[] {
    return this.survivors.map(({ node }) => {
      const items = node?.replica instanceof LeaderlessReplica ? [...node.replica.items()] : [];
      return items.filter(isShown).map(canonical).sort().join('\n');
    });
  }
}
