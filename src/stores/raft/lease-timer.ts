import type { LeaseOperation, RenewLeasesOperation } from '../../../machines/operations.ts';
import type { Answer } from '../../actors/actor-service.ts';
import { MAX_LEAD_MS } from '../../replica/raft/keys/lease-clock.ts';
import type { RaftReplica } from '../../replica/raft/raft-replica.ts';
import { unlessDamaged } from '../../replica/raft/state-items.ts';
import type { Ports } from '../../runtime/ports.ts';

const TICK_MS = 100;
/** The leader logs the time of the lease clock when no other entry has carried it for so long. */
const LOG_TIME_MS = MAX_LEAD_MS / 2;
/** Limits the burst when many leases run out together, so that clients' requests still find room. */
export const MAX_OPEN_EXPIRIES = 500;
/** A refused expiry is proposed again after this many ticks. */
const RETRY_TICKS = 20;

type Propose = (op: LeaseOperation | RenewLeasesOperation, done: (answer: Answer) => void) => void;

/** While this node leads, runs the lease clock and proposes the expiry of due leases. */
export class LeaseTimer {
  readonly #replica: RaftReplica;
  readonly #ports: Pick<Ports, 'nowMs' | 'timers'>;
  readonly #propose: Propose;
  #openExpiries = 0;
  /** The leases whose expiry has failed, each with the tick at which to propose it again. */
  readonly #failed = new Map<string, number>();
  /** The time of the lease clock at which this leader has started to count. */
  #startMs = 0;
  #isLoggingTime = false;
  #ticks = 0;
  #isTicking = false;

  constructor(replica: RaftReplica, ports: Pick<Ports, 'nowMs' | 'timers'>, propose: Propose) {
    this.#replica = replica;
    this.#ports = ports;
    this.#propose = propose;
  }

  /** Call it after entries were applied. A leader starts counting when it has applied all entries of earlier terms. */
  update(): void {
    unlessDamaged(() => {
      const { state, raft } = this.#replica;
      const { leases } = state.keys;
      const { leader, term, settings } = raft.snapshot.context;
      if (leader !== settings.id || state.appliedTerm !== term || state.isRestoring)
        return leases.clock.stop();
      if (leases.clock.term !== term) {
        leases.lead(term, this.#ports.nowMs);
        this.#startMs = leases.clock.appliedMs;
      }
      if (this.#isTicking || leases.count === 0) return;
      this.#isTicking = true;
      this.#ports.timers.set('leases', TICK_MS, () => unlessDamaged(() => this.#tick()));
    });
  }

  #tick(): void {
    this.#ticks += 1;
    this.#isTicking = false;
    this.update();
    if (!this.#isTicking) return;
    this.#expireDue();
    this.#logTime();
  }

  #expireDue(): void {
    for (const [id, retryTick] of this.#failed) {
      if (retryTick > this.#ticks) break;
      this.#failed.delete(id);
      this.#expire(id);
    }
    const room = MAX_OPEN_EXPIRIES - this.#openExpiries - this.#failed.size;
    for (const id of this.#replica.state.keys.leases.takeDue(room)) this.#expire(id);
  }

  #expire(id: string): void {
    this.#openExpiries += 1;
    this.#propose({ type: 'lease', action: 'expire', id }, ({ outcome }) => {
      this.#openExpiries -= 1;
      if (outcome.type === 'error') this.#failed.set(id, this.#ticks + RETRY_TICKS);
    });
  }

  /** The intervals start short and then double, so that the clock also advances if leaders keep changing. */
  #logTime(): void {
    const { clock } = this.#replica.state.keys.leases;
    const intervalMs = Math.min(LOG_TIME_MS, Math.max(1, clock.appliedMs - this.#startMs));
    if (this.#isLoggingTime || clock.read() < clock.appliedMs + intervalMs) return;
    this.#isLoggingTime = true;
    this.#propose({ type: 'renew_leases', ids: [] }, () => {
      this.#isLoggingTime = false;
    });
  }
}
