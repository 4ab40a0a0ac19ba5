import { unlessCorrupt } from '../../../core/replica/raft/index.ts';
import type { Ports } from '../../../core/runtime/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import type { StoreResponse } from '../../actors/actor-service.ts';
import type { KeepAliveOperation, LeaseOperation, RenewLeasesOperation } from '../../wire/operations.ts';
import { MAX_LEAD_MS } from './keys/lease-clock.ts';
import type { ServedReplica } from './state/served-state.ts';

/** How often the leader looks for overdue leases. */
export const LEASE_CHECK_MS = 100;
/** The leader starts a round of reads when no majority has confirmed it for so long, so that the lease clock goes on. */
const CONFIRM_MS = MAX_LEAD_MS / 2;
/** While it has inherited leases, the leader logs the time whenever its term has grown by this share. */
const UNLOGGED_SHARE = 1 / 10;
/** Limits the burst when many leases run out together, so that clients' requests are still accepted. */
export const MAX_OPEN_EXPIRIES = 500;
/** A refused expiry is proposed again after this many ticks. */
const RETRY_TICKS = 20;
/** Writes wait while a lease's keys are counted. After a refusal, one tick for so many keys leaves them most of the time. */
const KEYS_PER_TICK = 500;

type Propose = (
  op: LeaseOperation | RenewLeasesOperation | KeepAliveOperation,
  done: (response: StoreResponse) => void,
) => void;

/** While this node leads, runs the lease clock and proposes the expiry of due leases. */
export class LeaseTimer {
  readonly #replica: ServedReplica;
  readonly #ports: Pick<Ports, 'nowMs' | 'timers'>;
  readonly #propose: Propose;
  readonly #notify: (notice: Notice) => void;
  #openExpiries = 0;
  /** The leases whose expiry has failed, each with the tick at which to propose it again. */
  readonly #failed = new Map<string, number>();
  /** The leases whose refusal has been logged. */
  readonly #logged = new Set<string>();
  /** The time of the lease clock at which this leader has started to count. */
  #startMs = 0;
  #isConfirmingTime = false;
  #ticks = 0;
  #isTicking = false;

  constructor(
    replica: ServedReplica,
    ports: Pick<Ports, 'nowMs' | 'timers'>,
    propose: Propose,
    notify: (notice: Notice) => void,
  ) {
    this.#replica = replica;
    this.#ports = ports;
    this.#propose = propose;
    this.#notify = notify;
    replica.stateMachine.keys.onRefusedExpiry = (id, keys) => this.#noteRefusal(id, keys);
  }

  /** Call it after entries were applied. A leader starts counting when it has applied all entries of earlier terms. */
  update(): void {
    unlessCorrupt(() => {
      const { state, stateMachine, raft } = this.#replica;
      const { leases } = stateMachine.keys;
      const { leader, term, settings } = raft.snapshot.context;
      if (leader !== settings.id || state.appliedTerm !== term || stateMachine.isRestoring)
        return leases.stopAsLeader();
      if (leases.leaderTerm !== term) {
        leases.startAsLeader(term, this.#ports.nowMs);
        this.#startMs = leases.clock.appliedMs;
      }
      if (this.#isTicking || leases.count === 0) return;
      this.#isTicking = true;
      this.#ports.timers.set('leases', LEASE_CHECK_MS, () => unlessCorrupt(() => this.#tick()));
    });
  }

  #tick(): void {
    this.#ticks += 1;
    this.#isTicking = false;
    this.update();
    if (!this.#isTicking) return;
    this.#expireDue();
    this.#confirmTime();
  }

  #expireDue(): void {
    for (const [id, retryTick] of this.#failed) {
      if (retryTick > this.#ticks) continue;
      this.#failed.delete(id);
      this.#expire(id);
    }
    const capacity = MAX_OPEN_EXPIRIES - this.#openExpiries - this.#failed.size;
    for (const id of this.#replica.stateMachine.keys.leases.takeDue(capacity)) this.#expire(id);
  }

  #expire(id: string): void {
    this.#openExpiries += 1;
    this.#propose({ type: 'lease', action: 'expire', id }, ({ outcome }) => {
      this.#openExpiries -= 1;
      if (outcome.type === 'error') this.#postpone(id, RETRY_TICKS);
      else this.#logged.delete(id);
    });
  }

  /** The request of a refused expiry may have timed out by then, so its outcome would not tell. */
  #noteRefusal(id: string, countedKeys: number): void {
    if (!this.#isTicking) return;
    this.#postpone(id, countedKeys / KEYS_PER_TICK);
    if (!this.#logged.has(id)) this.#notify({ kind: 'overdue lease', text: describeOverdue(id) });
    this.#logged.add(id);
  }

  #postpone(id: string, ticks: number): void {
    this.#failed.set(id, Math.max(this.#failed.get(id) ?? 0, this.#ticks + ticks));
  }

  /**
   * Keeps the clock running. A round of reads is enough for that, but the next leader continues from the time in the
   * log. That matters only to inherited leases, which would never end while leaders keep changing. The intervals between
   * the entries grow with the term, so a term of a day adds about a hundred.
   */
  #confirmTime(): void {
    if (this.#isConfirmingTime) return;
    const { leases } = this.#replica.stateMachine.keys;
    const { appliedMs, confirmedMs } = leases.clock;
    const nowMs = leases.clock.read();
    const needsEntry =
      nowMs - appliedMs > UNLOGGED_SHARE * (appliedMs - this.#startMs) &&
      leases.hasInherited(this.#replica.state.appliedTerm);
    if (!needsEntry && nowMs < confirmedMs + CONFIRM_MS) return;
    this.#isConfirmingTime = true;
    this.#propose({ type: needsEntry ? 'renew_leases' : 'keep_alive', ids: [] }, () => {
      this.#isConfirmingTime = false;
    });
  }
}

function describeOverdue(id: string): string {
  return (
    `the lease ${id} cannot expire: the disk or the memory of a member has no space to delete all its keys at once. ` +
    `If this lasts, delete some of them; GET /leases/${id} lists them`
  );
}
