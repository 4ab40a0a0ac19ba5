import type { NodeMessage } from '../../../machines/maelstrom/events.ts';
import type { Notice } from '../../protocol/notice.ts';
import type { Ports } from '../../runtime/ports.ts';

type Body = Parameters<Ports['wire']['send']>[2];

/** A leader sends its wall-clock time to each follower at this interval. */
const STAMP_MS = 500;
/**
 * The number of recent samples from which the clock skew is estimated. A sample is the leader's time minus this node's
 * time. Network delay can only make a sample too small, so the largest sample is used.
 */
const SAMPLES = 4;
const WARNING_MS = 1000;

/**
 * Estimates the offset between a follower's wall clock and the leader's. If the follower becomes the leader, actor
 * timers fire early or late by this amount.
 */
export class ClockSkew {
  /** How far the leader's clock is ahead of this node's, in milliseconds. */
  ms = 0;
  readonly #clock: Pick<Ports, 'nowMs' | 'wallMs'>;
  readonly #notify: (notice: Notice) => void;
  readonly #stampedMs = new Map<string, number>();
  #leader = '';
  #samples: { readonly ms: number; readonly heardMs: number }[] = [];
  #hasWarned = false;

  constructor(clock: Pick<Ports, 'nowMs' | 'wallMs'>, notify: (notice: Notice) => void) {
    this.#clock = clock;
    this.#notify = notify;
  }

  /** Adds the leader's wall-clock time to an `append.request`, at most once per `STAMP_MS` for each follower. */
  stamp(to: string, body: Body): Body {
    if (body.type !== 'append.request') return body;
    const nowMs = this.#clock.nowMs();
    if (nowMs < (this.#stampedMs.get(to) ?? -STAMP_MS) + STAMP_MS) return body;
    this.#stampedMs.set(to, nowMs);
    return { ...body, wallMs: this.#clock.wallMs() };
  }

  hear(message: NodeMessage): void {
    const { from, wallMs } = message as { readonly from: string; readonly wallMs?: unknown };
    if (typeof wallMs !== 'number') return;
    if (from !== this.#leader) this.#samples = [];
    this.#leader = from;
    const sample = { ms: wallMs - this.#clock.wallMs(), heardMs: this.#clock.nowMs() };
    // After a process or network stall, delayed messages arrive in a burst. Keep only the last sample of the burst,
    // which was delayed the least.
    if (sample.heardMs < (this.#samples.at(-1)?.heardMs ?? -STAMP_MS) + STAMP_MS / 2) this.#samples.pop();
    this.#samples = [...this.#samples, sample].slice(-SAMPLES);
    if (this.#samples.length < SAMPLES) return;
    this.ms = Math.max(...this.#samples.map(({ ms }) => ms));
    const isLarge = Math.abs(this.ms) >= (this.#hasWarned ? WARNING_MS / 2 : WARNING_MS);
    if (isLarge && !this.#hasWarned) {
      const [seconds, side] = [(Math.abs(this.ms) / 1000).toFixed(1), this.ms > 0 ? 'ahead of' : 'behind'];
      const text = `clock skew: the clock of the leader ${from} is ${seconds} s ${side} this node's. Timers of actors shift by that at a failover; synchronize the clocks`;
      this.#notify({ kind: 'clock skew', text });
    }
    this.#hasWarned = isLarge;
  }
}
