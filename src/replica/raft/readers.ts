import type { Subject } from 'rxjs';
import type { SnapshotFrom } from 'xstate';
import type { Json } from '../../../machines/json.ts';
import type { ClientAnswer, ClientRequest } from '../../../machines/maelstrom/events.ts';
import {
  type ClientOutcome,
  ERROR,
  type Outcome,
  type RywReadOperation,
} from '../../../machines/operations.ts';
import type { SettledRead, Submission } from '../../../machines/requests/events.ts';
import { type RywReadEffect, rywReadMachine } from '../../../machines/session/ryw-read.machine.ts';
import { type SessionEvent, sessionMachine } from '../../../machines/session/session.machine.ts';
import { type ActorStep, ChartActor, emit, listen, VirtualActors } from '../../runtime/chart-actor.ts';
import type { Timers } from '../../runtime/ports.ts';
import { createStepper } from '../../runtime/step.ts';

const sessionStepper = createStepper(sessionMachine);
const fresh = sessionStepper.start(undefined).snapshot;
const tracking: SnapshotFrom<typeof sessionMachine> = sessionStepper.machine.resolveState({
  value: 'tracking',
  context: { shownIndex: 0 },
});

/** Clients with longer names are not remembered, so that a session takes a bounded amount of memory. */
const MAX_NAME_LENGTH = 256;

/**
 * The latest index that this node has shown to each client. Sessions are virtual actors, and their number is bounded:
 * the least recently used one is removed first.
 *
 * A removed client still reads its own writes. The node treats each unknown client as if it had seen everything that
 * any removed client has seen. At worst its reads wait longer.
 */
export class Sessions {
  readonly actors: VirtualActors<
    typeof sessionMachine,
    { readonly client: string; readonly event: SessionEvent }
  >;
  readonly #capacity: number;
  /** In order of last use, the least recently used first. */
  readonly #shown = new Map<string, number>();
  #latest: string | null = null;
  #forgottenIndex = 0;

  /**
   * @param capacity how many clients are remembered; with 0 all clients share one index
   * @param steps emits each step; costs nothing without an observer
   */
  constructor(capacity: number, steps?: Subject<ActorStep>) {
    this.#capacity = capacity;
    this.actors = new VirtualActors(
      sessionStepper,
      { name: ({ client }) => `session ${client}`, load: ({ client }) => this.#load(client) },
      steps,
    );
    listen(this.actors.outlet, ({ cause, effect }) => this.#shown.set(cause.client, effect.index));
  }

  /** How many clients are remembered. */
  get size(): number {
    return this.#shown.size;
  }

  /** Whether the client is remembered, and has seen an answer of this incarnation. */
  knows(client: string): boolean {
    return this.#shown.has(client);
  }

  /** The oldest index that a read of this client may return. */
  tokenOf(client: string): number {
    return this.#shown.get(client) ?? this.#forgottenIndex;
  }

  /** Records that a reply with this index goes to the client. */
  show(client: string, index: number): void {
    if (this.#capacity === 0 || client.length > MAX_NAME_LENGTH) {
      this.#forgottenIndex = Math.max(this.#forgottenIndex, index);
      return;
    }
    this.#touch(client);
    const event: SessionEvent = { type: 'index.shown', index };
    emit(this.actors.inbox, { client, event });
    if (this.#shown.size > this.#capacity) this.#forgetOne();
  }

  /**
   * Makes this session the most recently used one. A new session starts at the highest index of all removed ones,
   * because its client may be one of them.
   */
  #touch(client: string): void {
    if (client === this.#latest) return;
    const token = this.tokenOf(client);
    this.#latest = client;
    this.#shown.delete(client);
    this.#shown.set(client, token);
  }

  #load(client: string): typeof tracking {
    const shownIndex = this.tokenOf(client);
    return shownIndex === 0 ? fresh : sessionStepper.at(tracking, { shownIndex });
  }

  #forgetOne(): void {
    for (const [client, index] of this.#shown) {
      this.#shown.delete(client);
      this.#forgottenIndex = Math.max(this.#forgottenIndex, index);
      return;
    }
  }
}

const stepper = createStepper(rywReadMachine);

/**
 * All reads start from this snapshot. Entering the first state again would cost several times as much as a
 * transition.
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
 * A read-your-writes read. Its token is the oldest index that the answer may have; it comes with the request, or from
 * the client's session at this node.
 */
export type ReadRequest = ClientRequest & { readonly op: RywReadOperation };

/** The ports of `Readers`. */
type ReadersHost = {
  readonly id: string;
  readonly waitMs: number;
  /** How many reads may wait at one time. The node refuses all others. */
  readonly maxReaders: number;
  readonly timers: Timers;
  nowMs(): number;
  appliedIndex(): number;
  leads(): boolean;
  /** Whether this node belongs to the cluster. Its state may be empty or old if not. */
  isMember(): boolean;
  /** The value of a key in the applied state. Null if the disk is damaged; `fail` has then answered the read. */
  serve(key: Json): Extract<Outcome, { type: 'read_ok' }> | null;
  /** Passes a read to the leader. `settle` takes the result. */
  redirect(submission: Submission): void;
  /** Ends the turn after a timeout. */
  endTurn(): void;
  answer(answer: ClientAnswer): void;
};

type Reader = { readonly actor: ChartActor<typeof rywReadMachine>; readonly request: ReadRequest };

/** The read-your-writes reads that wait at this node. Each has a chart actor, which is removed when the read ends. */
export class Readers {
  readonly #host: ReadersHost;
  readonly #steps: Subject<ActorStep>;
  readonly #waiting = new Map<number, Reader>();
  #nextNumber = 1;

  constructor(host: ReadersHost, steps: Subject<ActorStep>) {
    this.#host = host;
    this.#steps = steps;
  }

  /** How many reads are waiting. */
  get size(): number {
    return this.#waiting.size;
  }

  /**
   * Starts a read.
   * @param token the oldest index that the answer may have
   * @param remembers whether the token covers everything that the client has seen from this node
   */
  begin(request: ReadRequest, token: number, remembers: boolean): void {
    const { id, waitMs, maxReaders } = this.#host;
    if (!this.#host.isMember()) {
      return this.#refuse(request, `${id} is no member of the cluster; add it, or ask another node`);
    }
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
        appliedIndex: this.#host.appliedIndex(),
        leads: this.#host.leads(),
        remembers,
        outcome: null,
        waitedMs: 0,
      }),
    );
    this.#tell(number, { type: 'read.began' });
  }

  /** The node has applied the log up to `index`, so reads with lower tokens can be served. */
  advance(index: number): void {
    for (const [number, { actor }] of this.#waiting) {
      if (actor.snapshot.context.token > index) continue;
      this.#tell(number, { type: 'applied', index, nowMs: this.#host.nowMs() });
    }
  }

  changeLeader(leads: boolean): void {
    for (const number of [...this.#waiting.keys()]) this.#tell(number, { type: 'leader.changed', leads });
  }

  /** Takes the result of a read that was passed to the leader. */
  settle({ reader, outcome, index, servedBy }: SettledRead): void {
    this.#tell(reader, { type: 'leader.answered', outcome, index, servedBy, nowMs: this.#host.nowMs() });
  }

  /** Answers all reads with an error that has this text. */
  fail(text: string): void {
    for (const { request } of this.#waiting.values()) this.#refuse(request, text);
    this.end();
  }

  /** Ends all reads, because the input of the node has ended and no further entries will arrive. */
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
          : this.#answer(request, { ...value, type: 'ryw_read_ok', ...served });
      }
      case 'redirect': {
        const { key, minIndex, sinceMs } = effect;
        const { client, msgId, bytes } = request;
        const op = { type: 'read', key } as const;
        return this.#host.redirect({ client, msgId, bytes, op, reader: number, sinceMs, minIndex });
      }
      case 'answer':
        return this.#answer(request, effect.outcome);
    }
  }

  #refuse(request: ReadRequest, text: string): void {
    this.#answer(request, { type: 'error', code: ERROR.temporarilyUnavailable, text });
  }

  #answer({ client, msgId }: ReadRequest, outcome: ClientOutcome): void {
    const index = outcome.type === 'ryw_read_ok' ? outcome.index : null;
    this.#host.answer({ client, msgId, outcome, index });
  }
}
