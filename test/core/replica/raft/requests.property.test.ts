import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { TransferLeadershipOperation } from '../../../../machines/raft/admin.ts';
import type { Entry } from '../../../../machines/raft/events.ts';
import type { Submission } from '../../../../machines/requests/events.ts';
import { applied, ofType, RequestsDriver, type Sent, submission } from '../../../support/requests.ts';

const DEADLINE_MS = 880;

/** An operation that contains the `msg_id` of its request, so that messages show whose it is. */
function operation(type: 'read' | 'write' | 'transfer', msgId: number): Submission['op'] {
  if (type === 'transfer') return { type: 'transfer_leadership', to: String(msgId) };
  return type === 'read' ? { type, key: msgId } : { type, key: msgId, value: 1 };
}

function msgIdOf(op: Submission['op'] | Entry['op']): number {
  return Number(op !== null && 'key' in op ? op.key : (op as TransferLeadershipOperation).to);
}

const event = fc.oneof(
  fc.record({
    type: fc.constant('arrive' as const),
    ops: fc.array(fc.constantFrom('read' as const, 'write' as const, 'write' as const, 'transfer' as const), {
      minLength: 1,
      maxLength: 4,
    }),
    agoMs: fc.nat(700),
    minIndex: fc.constantFrom(0, 0, 50),
  }),
  fc.record({ type: fc.constant('lead' as const), leader: fc.constantFrom('a', 'b', 'c', null) }),
  fc.record({
    type: fc.constant('respond' as const),
    number: fc.integer({ min: 1, max: 30 }),
    index: fc.constantFrom(10, 49, 50, 51),
    incarnation: fc.constantFrom(7, 7, 7, 6),
    isLocal: fc.boolean(),
  }),
  fc.record({ type: fc.constant('wait' as const), ms: fc.nat(400) }),
);

/** Checks what clients and leaders see of the requests of one node. */
class Witness {
  readonly node = new RequestsDriver({ maxOpen: 8 });
  nowMs = 1000;
  #term = 0;
  readonly #submitted: Submission[] = [];
  readonly #forwarded = new Set<number>();
  readonly #answered = new Set<number>();
  /** The `msg_id` that was forwarded with each number. */
  readonly #numbers = new Map<number, number>();

  take(one: typeof event extends fc.Arbitrary<infer T> ? T : never): void {
    const { node, nowMs } = this;
    if (one.type === 'wait') this.wait(one.ms);
    if (one.type === 'lead') {
      this.#term += 1;
      this.#check(node.lead(one.leader, this.#term, nowMs));
    }
    if (one.type === 'respond') {
      const result = applied(one.number, one.index, { incarnation: one.incarnation });
      this.#check(one.isLocal ? node.apply(result) : node.respond([result], one.incarnation));
    }
    if (one.type === 'arrive') {
      const requests = one.ops.map((type) => {
        const msgId = this.#submitted.length + 1;
        const minIndex = type === 'read' ? one.minIndex : 0;
        const fields = { op: operation(type, msgId), sinceMs: nowMs - one.agoMs, minIndex };
        const request = submission(msgId, fields);
        this.#submitted.push(request);
        return request;
      });
      this.#check(node.arrive(nowMs, ...requests));
    }
  }

  wait(ms: number): void {
    const untilMs = this.nowMs + ms;
    while (this.node.timeoutMs !== null && this.node.timeoutMs <= untilMs) {
      this.nowMs = this.node.timeoutMs;
      this.#check(this.node.waitUntil(this.nowMs));
    }
    this.nowMs = untilMs;
  }

  /** Checks that every request has one response, and that no request is open. */
  end(): void {
    this.wait(DEADLINE_MS + 1);
    expect(this.#answered.size).toBe(this.#submitted.length);
    expect([this.node.size, this.node.timeoutMs]).toEqual([0, null]);
  }

  #check(sent: readonly Sent[]): void {
    // The node answers before it sends.
    for (const { msgId, outcome, index } of this.node.responses.splice(0)) {
      const { op, sinceMs } = this.#submitted[msgId! - 1]!;
      expect(this.#answered.has(msgId!)).toBe(false);
      this.#answered.add(msgId!);
      expect(this.nowMs).toBeLessThanOrEqual(sinceMs + DEADLINE_MS + 1);
      const mayHappen = op.type !== 'read' && this.#forwarded.has(msgId!);
      if (outcome.type !== 'error') expect(index).not.toBe(null);
      else expect([op.type, outcome.code]).toEqual([op.type, mayHappen ? 0 : 11]);
    }
    for (const { entries, reads } of ofType(sent, 'forward.request')) {
      for (const { op, number } of [...entries, ...reads]) this.#forward(msgIdOf(op), number);
    }
    for (const { op, number } of ofType(sent, 'admin.request')) {
      expect(this.#forwarded.has(msgIdOf(op))).toBe(false);
      this.#forward(msgIdOf(op), number);
    }
  }

  #forward(msgId: number, number: number): void {
    expect(this.#answered.has(msgId)).toBe(false);
    expect(this.#numbers.get(number) ?? msgId).toBe(msgId);
    this.#numbers.set(number, msgId);
    this.#forwarded.add(msgId);
  }
}

describe('Client requests under any sequence of events', () => {
  it('each get one response in time, with a definite error only if no log can contain them', async () => {
    await fc.assert(
      fc.property(fc.array(event, { maxLength: 50 }), (events) => {
        const witness = new Witness();
        for (const one of events) witness.take(one);
        witness.end();
      }),
      { numRuns: 400 },
    );
  });
});
