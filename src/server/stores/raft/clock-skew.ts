import type { NodeMessage } from '../../../../machines/maelstrom/index.ts';
import type { Ports } from '../../../core/runtime/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import { MAX_SKEW_MS } from '../../actors/owner/ports.ts';

type Body = Parameters<Ports['wire']['send']>[2];

/** A reading of a peer's wall clock, and the monotonic time at which it arrived. */
type Sample = { readonly wallMs: number; readonly heardMs: number };

/** A leader and each follower send each other their wall-clock times at this interval. */
const STAMP_MS = 500;
/** The number of samples that are kept of each peer. A single one may be late, which makes the peer's clock look slow. */
const SAMPLES = 4;
const WARNING_MS = 1000;

/**
 * Compares this node's wall clock with those of its peers. Samples are carried forward on the monotonic clock, so a
 * jump of this node's wall clock shows at once, and a peer that is down still counts.
 */
export class ClockSkew {
  /** How far the leader's clock is ahead of this node's, in milliseconds. */
  ms = 0;
  readonly #clock: Pick<Ports, 'nowMs' | 'wallMs'>;
  readonly #notify: (notice: Notice) => void;
  readonly #stampedMs = new Map<string, number>();
  readonly #samples = new Map<string, readonly Sample[]>();
  #hasWarned = false;

  constructor(clock: Pick<Ports, 'nowMs' | 'wallMs'>, notify: (notice: Notice) => void) {
    this.#clock = clock;
    this.#notify = notify;
  }

  /** Adds the wall-clock time to each vote, and to one message of the log replication per peer and `STAMP_MS`. */
  stamp(to: string, body: Body): Body {
    if (body.type === 'vote.response') return { ...body, wallMs: this.#clock.wallMs() };
    if (body.type !== 'append.request' && body.type !== 'append.response') return body;
    const nowMs = this.#clock.nowMs();
    if (nowMs < (this.#stampedMs.get(to) ?? -STAMP_MS) + STAMP_MS) return body;
    this.#stampedMs.set(to, nowMs);
    return { ...body, wallMs: this.#clock.wallMs() };
  }

  hear(message: NodeMessage): void {
    const { from, wallMs } = message as { readonly from: string; readonly wallMs?: unknown };
    if (typeof wallMs !== 'number') return;
    const heardMs = this.#clock.nowMs();
    // After a process or network stall, delayed messages arrive in a burst. Keep only the last sample of the burst,
    // which was delayed the least.
    const earlier = this.#samples.get(from)?.filter((one) => one.heardMs <= heardMs - STAMP_MS / 2) ?? [];
    const samples = [...earlier, { wallMs, heardMs }].slice(-SAMPLES);
    this.#samples.set(from, samples);
    if (message.type === 'append.request' && samples.length === SAMPLES)
      this.#compareWithLeader(from, samples);
  }

  /** Whether one of the peer's latest samples is within `MAX_SKEW_MS` of this node's clock. */
  agreesWith(peer: string): boolean {
    return this.#samples.get(peer)?.some((one) => Math.abs(this.#measure(one)) <= MAX_SKEW_MS) ?? false;
  }

  /** Returns how far the sampled clock is ahead of this node's. */
  #measure({ wallMs, heardMs }: Sample): number {
    return Math.round(wallMs + this.#clock.nowMs() - heardMs - this.#clock.wallMs());
  }

  #compareWithLeader(from: string, samples: readonly Sample[]): void {
    this.ms = Math.max(...samples.map((one) => this.#measure(one)));
    const isLarge = Math.abs(this.ms) >= (this.#hasWarned ? WARNING_MS / 2 : WARNING_MS);
    if (isLarge && !this.#hasWarned) {
      const [seconds, side] = [(Math.abs(this.ms) / 1000).toFixed(1), this.ms > 0 ? 'ahead of' : 'behind'];
      const text = `clock skew: the clock of the leader ${from} is ${seconds} s ${side} this node's. Timers of actors can shift at a failover; synchronize the clocks`;
      this.#notify({ kind: 'clock skew', text });
    }
    this.#hasWarned = isLarge;
  }
}
