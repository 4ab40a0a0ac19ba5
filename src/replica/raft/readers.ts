import type { Subject } from 'rxjs';
import type { Json } from '../../../machines/json.ts';
import type { ClientRequest, ClientResponse } from '../../../machines/maelstrom/events.ts';
import {
  type ClientOutcome,
  ERROR,
  type Outcome,
  type RywReadOperation,
} from '../../../machines/operations.ts';
import type { SettledRead, Submission } from '../../../machines/requests/events.ts';
import { type RywReadEffect, rywReadMachine } from '../../../machines/session/ryw-read.machine.ts';
import { type ActorStep, ChartActor, listen } from '../../runtime/chart-actor.ts';
import type { Timers } from '../../runtime/ports.ts';
import { createStepper } from '../../runtime/step.ts';
import { READ_REFUSALS, type ReadObstacle } from './read-gate.ts';

/** The applied index that a read sees while the `ReadGate` is closed. The read waits, and then goes to the leader. */
const BELOW_EVERY_TOKEN = -1;

const stepper = createStepper(rywReadMachine);

/**
 * The shared initial snapshot for all reads. Copying it is several times cheaper than starting the statechart each
 * time.
 */
const beginning = stepper.start({
  id: '',
  key: null,
  token: 0,
  preferFollower: false,
  sinceMs: 0,
  waitMs: 0,
  appliedIndex: 0,
  leads: false,
}).snapshot;

/**
 * A read-your-writes read. Its token is the minimum log index that the result must reflect. The token comes from the
 * request, or else from the client's session on this node.
 */
export type ReadRequest = ClientRequest & { readonly op: RywReadOperation };

/** The settings and callbacks that `Readers` needs from its replica. */
type ReadersHost = {
  readonly id: string;
  readonly waitMs: number;
  /** The maximum number of reads that may wait at once. Further reads are rejected. */
  readonly maxReaders: number;
  readonly timers: Timers;
  nowMs(): number;
  appliedIndex(): number;
  leads(): boolean;
  /** Why this node may not serve reads from its own state now; null if it may. */
  obstacle(): ReadObstacle | null;
  /**
   * Reads a key from the local state. Returns null if the data on disk is corrupt. In that case, `Readers.fail` has
   * already sent the client an error.
   */
  serve(key: Json): Extract<Outcome, { type: 'read_ok' }> | null;
  /** Forwards a read to the leader. The result comes back through `Readers.settle`. */
  redirect(submission: Submission): void;
  /** Flushes pending responses and messages. Called after a timer has fired. */
  endTurn(): void;
  respond(response: ClientResponse): void;
};

type Reader = { readonly actor: ChartActor<typeof rywReadMachine>; readonly request: ReadRequest };

/** Manages the read-your-writes reads waiting on this node. Each read runs its own statechart until it finishes. */
export class Readers {
  readonly #host: ReadersHost;
  readonly #steps: Subject<ActorStep>;
  readonly #waiting = new Map<number, Reader>();
  #nextNumber = 1;

  constructor(host: ReadersHost, steps: Subject<ActorStep>) {
    this.#host = host;
    this.#steps = steps;
  }

  /** The number of reads that are waiting. */
  get size(): number {
    return this.#waiting.size;
  }

  /**
   * Starts a read.
   * @param token the minimum log index that the result must reflect
   * @param remembers true if `token` is known to cover everything that the client has seen from this node
   */
  begin(request: ReadRequest, token: number, remembers: boolean): void {
    const { id, waitMs, maxReaders } = this.#host;
    const obstacle = this.#host.obstacle();
    if (obstacle === 'notMember') return this.#refuse(request, `${id} ${READ_REFUSALS.notMember}`);
    if (this.#waiting.size >= maxReaders) {
      const text = `${maxReaders} reads are waiting at this node already; try again later, or ask another node`;
      return this.#refuse(request, text);
    }
    const number = this.#nextNumber;
    this.#nextNumber += 1;
    const actor = new ChartActor(`ryw-read ${number}`, stepper, this.#steps);
    this.#waiting.set(number, { actor, request });
    listen(actor.outlet, (effect) => this.#carryOut(number, request, effect));
    const { key, preferFollower } = request.op;
    actor.resume(
      stepper.at(beginning, {
        id,
        key,
        token,
        preferFollower,
        sinceMs: this.#host.nowMs(),
        waitMs,
        appliedIndex: obstacle === null ? this.#host.appliedIndex() : BELOW_EVERY_TOKEN,
        leads: this.#host.leads(),
        // A recovery can take minutes, so the read goes to the leader without waiting.
        remembers: remembers && obstacle !== 'recovering',
        outcome: null,
        waitedMs: 0,
      }),
    );
    this.#tell(number, { type: 'read.began' });
  }

  /**
   * Called when the log has been applied up to `index`. Wakes the reads that were waiting for that index or a lower
   * one.
   */
  advance(index: number): void {
    if (this.#waiting.size === 0 || this.#host.obstacle() !== null) return;
    for (const [number, { actor }] of this.#waiting) {
      if (actor.snapshot.context.token > index) continue;
      this.#tell(number, { type: 'applied', index, nowMs: this.#host.nowMs() });
    }
  }

  changeLeader(leads: boolean): void {
    for (const number of [...this.#waiting.keys()]) this.#tell(number, { type: 'leader.changed', leads });
  }

  /** Completes a read that was forwarded to the leader, using the leader's result. */
  settle({ reader, outcome, index, servedBy }: SettledRead): void {
    this.#tell(reader, { type: 'leader.responded', outcome, index, servedBy, nowMs: this.#host.nowMs() });
  }

  /** Fails all waiting reads, with `text` as the error message. */
  fail(text: string): void {
    for (const { request } of this.#waiting.values()) this.#refuse(request, text);
    this.end();
  }

  /** Ends all waiting reads. Called when the node shuts down and will apply no more log entries. */
  end(): void {
    for (const number of [...this.#waiting.keys()]) this.#tell(number, { type: 'input.ended' });
  }

  #tell(number: number, event: Parameters<ChartActor<typeof rywReadMachine>['inbox']['next']>[0]): void {
    const reader = this.#waiting.get(number);
    if (reader === undefined) return;
    reader.actor.inbox.next(event);
    this.#forgetEnded(number);
  }

  #forgetEnded(number: number): void {
    if (this.#waiting.get(number)?.actor.snapshot.status === 'done') this.#waiting.delete(number);
  }

  #carryOut(number: number, request: ReadRequest, effect: RywReadEffect): void {
    const { id, timers } = this.#host;
    const timer = `ryw-read ${number}`;
    switch (effect.type) {
      case 'timer.set':
        return timers.set(timer, effect.ms, () => {
          this.#tell(number, { type: 'wait.timeout' });
          this.#host.endTurn();
        });
      case 'timer.clear':
        return timers.clear(timer);
      case 'serve': {
        const index = this.#host.appliedIndex();
        const served = { servedBy: id, index, waitedMs: effect.waitedMs, reason: null };
        const value = this.#host.serve(effect.key);
        return value === null
          ? undefined
          : this.#respond(request, { ...value, type: 'ryw_read_ok', ...served });
      }
      case 'redirect': {
        const { key, minIndex, sinceMs } = effect;
        const { client, msgId, bytes } = request;
        const op = { type: 'read', key } as const;
        return this.#host.redirect({ client, msgId, bytes, op, reader: number, sinceMs, minIndex });
      }
      case 'respond':
        return this.#respond(request, effect.outcome);
    }
  }

  #refuse(request: ReadRequest, text: string): void {
    this.#respond(request, { type: 'error', code: ERROR.temporarilyUnavailable, text });
  }

  #respond({ client, msgId }: ReadRequest, outcome: ClientOutcome): void {
    const index = outcome.type === 'ryw_read_ok' ? outcome.index : null;
    this.#host.respond({ client, msgId, outcome, index });
  }
}
