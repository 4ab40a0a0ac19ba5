import type { ClientResponse } from '../../machines/maelstrom/events.ts';
import type { NodeOutcome } from '../../machines/operations.ts';
import type { Incarnation, MessageBody, PeerMessage } from '../../machines/raft/events.ts';
import type { Result, SettledRead, Submission } from '../../machines/requests/events.ts';
import { RegisterStore } from '../../src/core/replica/raft/registers/register-store.ts';
import { Requests, type RequestsEvent, type RequestsSettings } from '../../src/core/replica/raft/requests.ts';
import { emit, listen } from '../../src/core/runtime/chart-actor.ts';
import { write } from './messages.ts';

const registers = new RegisterStore();

type Body = MessageBody<PeerMessage>;
/** A message that the node has sent. */
export type Sent<T extends Body['type'] = Body['type']> = Extract<Body, { type: T }> & {
  readonly to: string;
};

/** The client requests of node `a` in its incarnation 7, with their answers, messages and timer. */
export class RequestsDriver {
  /** All answers to clients so far, and all answers to reads by token. */
  readonly responses: ClientResponse[] = [];
  readonly reads: SettledRead[] = [];
  /** The time at which the timer fires, or null if it is not running. */
  timeoutMs: number | null = null;
  readonly #requests: Requests;
  #nowMs = 0;
  #sent: Sent[] = [];

  constructor(settings: Partial<RequestsSettings> = {}) {
    this.#requests = new Requests(
      {
        setTimer: (ms) => {
          this.timeoutMs = this.#nowMs + ms;
        },
        nowMs: () => this.#nowMs,
        sizeOf: (outcome) => registers.sizeOf(outcome as NodeOutcome),
      },
      { id: 'a', incarnation: 7, ...settings },
    );
    listen(this.#requests.outlet, (effect) => {
      if (effect.type === 'respond') this.responses.push(...effect.responses);
      else if (effect.type === 'read.settled') this.reads.push(effect.read);
      else this.#sent.push({ ...effect.message, to: effect.to });
    });
  }

  /** The number of open requests. */
  get size(): number {
    return this.#requests.size;
  }

  // Each of these methods returns the messages that the node sends.

  arrive(nowMs: number, ...requests: readonly Submission[]): readonly Sent[] {
    return this.#send({ type: 'submit', submissions: requests }, nowMs);
  }

  lead(leader: string | null, term: number, nowMs: number): readonly Sent[] {
    return this.#send({ type: 'leader.changed', leader, term }, nowMs);
  }

  /** Reports the results of operations that this node has applied or served. */
  apply(...results: readonly Result[]): readonly Sent[] {
    return this.#send({ type: 'results.ready', results });
  }

  /** Reports the latest incarnation of the node whose requests the log has applied, as of `index`. */
  follow(incarnation: number | null, index: number): readonly Sent[] {
    return this.#send({ type: 'incarnation.applied', incarnation, index });
  }

  /** Delivers a response of the leader `b`. */
  respond(outcomes: readonly Result[], incarnation = 7): readonly Sent[] {
    const message = { type: 'forward.response', from: 'b', term: 1, incarnation, outcomes } as const;
    return this.#send(message);
  }

  fail(text: string): void {
    this.#requests.fail(text);
  }

  /** Lets the timer fire at each due time until `nowMs`. */
  waitUntil(nowMs: number): readonly Sent[] {
    const sent: Sent[] = [];
    while (this.timeoutMs !== null && this.timeoutMs <= nowMs) {
      const atMs = this.timeoutMs;
      this.timeoutMs = null;
      sent.push(...this.#sending(atMs, () => this.#requests.checkDeadlines(atMs)));
    }
    return sent;
  }

  #send(event: RequestsEvent, nowMs = this.#nowMs): readonly Sent[] {
    return this.#sending(nowMs, () => emit(this.#requests.inbox, event));
  }

  #sending(nowMs: number, act: () => void): readonly Sent[] {
    this.#nowMs = nowMs;
    this.#sent = [];
    act();
    return this.#sent;
  }
}

/** A client's request, by default a write. */
export function submission(msgId: number, fields: Partial<Submission> = {}): Submission {
  const { op = write(msgId) } = fields;
  const kind = registers.kindOf(op) ?? 'query';
  return { client: 'c1', msgId, op, kind, bytes: 60, reader: null, sinceMs: 0, minIndex: 0, ...fields };
}

/** An applied write, by default from node `a` in its incarnation 7. */
export function applied(number: number, index: number, fields: Fields = {}): Result {
  const { node = 'a', incarnation = 7, outcome = { type: 'write_ok' } } = fields;
  return { origin: { node, incarnation }, number, index, outcome };
}

type Fields = Partial<Incarnation & Pick<Result, 'outcome'>>;

/** The numbers of all requests in `forward.request` messages, in ascending order. */
export function forwarded(sent: readonly Sent[]): number[] {
  return ofType(sent, 'forward.request')
    .flatMap(({ entries, reads }) => [...entries, ...reads])
    .map(({ number }) => number)
    .sort((a, b) => a - b);
}

export function ofType<T extends Body['type']>(sent: readonly Sent[], type: T): Sent<T>[] {
  return sent.filter((message): message is Sent<T> => message.type === type);
}
