import type { LeaseOperation } from '../../../machines/operations.ts';
import type { RaftReplica } from '../../replica/raft/raft-replica.ts';
import { unlessDamaged } from '../../replica/raft/state-items.ts';
import type { Ports } from '../../runtime/ports.ts';

const TICK_MS = 100;
/** A longer gap between two ticks counts only this much. The node was paused then, and could take no renewal. */
const MAX_GAP_MS = 500;
/** Limits the burst when many leases run out together, so that clients' requests still find room. */
const EXPIRIES_PER_TICK = 500;

/** Runs the countdowns of all leases while this node leads. */
export class LeaseTimer {
  readonly #replica: RaftReplica;
  readonly #ports: Pick<Ports, 'nowMs' | 'timers'>;
  readonly #propose: (op: LeaseOperation) => void;
  /** The time for which this node has been counting, and the monotonic time at which that was last read. */
  #countedMs = 0;
  #readAtMs = 0;
  #isTicking = false;

  constructor(
    replica: RaftReplica,
    ports: Pick<Ports, 'nowMs' | 'timers'>,
    propose: (op: LeaseOperation) => void,
  ) {
    this.#replica = replica;
    this.#ports = ports;
    this.#propose = propose;
  }

  /** Call it after entries were applied. A leader starts counting when it has applied all entries of earlier terms. */
  update(): void {
    const { state, raft } = this.#replica;
    const { leases } = state.keys;
    const { leader, term, settings } = raft.snapshot.context;
    const leads = leader === settings.id && state.appliedTerm === term && !state.isRestoring;
    if (leases.ledTerm !== (leads ? term : null)) {
      const role = leads ? { term, nowMs: () => this.#readClock(), propose: this.#propose } : null;
      unlessDamaged(() => leases.changeLeader(role));
    }
    if (this.#isTicking || !leases.hasCountdowns) return;
    this.#isTicking = true;
    this.#ports.timers.set('leases', TICK_MS, () => {
      this.#isTicking = false;
      this.update();
      leases.checkTimes(this.#readClock(), EXPIRIES_PER_TICK);
    });
  }

  #readClock(): number {
    const nowMs = this.#ports.nowMs();
    this.#countedMs += Math.min(nowMs - this.#readAtMs, MAX_GAP_MS);
    this.#readAtMs = nowMs;
    return this.#countedMs;
  }
}
