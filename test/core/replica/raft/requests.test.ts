import { describe, expect, it } from 'vitest';
import type { RegisterOperation } from '../../../../machines/operations.ts';
import { READ } from '../../../support/messages.ts';
import {
  applied,
  forwarded,
  ofType,
  RequestsDriver,
  type Sent,
  submission,
} from '../../../support/requests.ts';

const CAS: RegisterOperation = { type: 'cas', key: 'x', from: 1, to: 2, createIfNotExists: false };
const DEADLINE_MS = 880;

describe('Definite errors', () => {
  it.each([
    ['a write', submission(1)],
    ['a cas', submission(1, { op: CAS })],
    ['a read', submission(1, { op: READ })],
  ])('%s that was never forwarded fails with error 11, because it did not happen', (_name, request) => {
    const node = new RequestsDriver();
    node.arrive(0, request);
    node.waitUntil(DEADLINE_MS - 1);
    expect(node.responses).toEqual([]);
    node.waitUntil(DEADLINE_MS);
    expect(node.responses).toMatchObject([
      { client: 'c1', msgId: 1, index: null, outcome: { type: 'error', code: 11 } },
    ]);
    expect(node.responses[0]?.outcome).toMatchObject({
      text: expect.stringContaining('no leader was found'),
    });
  });

  it.each([
    ['a write', submission(1), 0],
    ['a cas', submission(1, { op: CAS }), 0],
    ['a read, which is not logged,', submission(1, { op: READ }), 11],
  ])('%s that was forwarded and got no response', (_name, request, code) => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, request);
    node.lead(null, 2, 100);
    node.waitUntil(DEADLINE_MS);
    expect(node.responses).toMatchObject([{ outcome: { type: 'error', code } }]);
  });

  it('a write that waited for a leader and was then forwarded times out with an indefinite error', () => {
    const node = new RequestsDriver();
    node.arrive(0, submission(1));
    node.lead('b', 1, DEADLINE_MS - 10);
    node.waitUntil(DEADLINE_MS);
    expect(node.responses).toMatchObject([{ outcome: { code: 0 } }]);
  });

  it('when the node fails, only forwarded writes get an indefinite error', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, submission(1), submission(2, { op: READ }));
    node.lead(null, 2, 100);
    node.arrive(100, submission(3));
    node.fail('the disk is full');
    expect(node.responses).toMatchObject([
      {
        msgId: 1,
        outcome: { code: 13, text: 'the disk is full; the operation may or may not have happened' },
      },
      { msgId: 2, outcome: { code: 11, text: 'the disk is full; the operation did not happen' } },
      { msgId: 3, outcome: { code: 11 } },
    ]);
    expect(node.size).toBe(0);
  });

  it('requests beyond the limit are refused at once', () => {
    const node = new RequestsDriver({ maxOpen: 2 });
    node.lead('b', 1, 0);
    const effects = node.arrive(0, submission(1), submission(2), submission(3));
    expect(node.responses).toMatchObject([{ msgId: 3, outcome: { code: 11 } }]);
    expect(forwarded(effects)).toEqual([1, 2]);
    node.apply(applied(1, 5));
    node.arrive(1, submission(4));
    expect(node.size).toBe(2);
  });

  it('large requests beyond a limit of bytes are refused, too', () => {
    const node = new RequestsDriver({ maxOpenBytes: 100_000 });
    const large = (msgId: number) => submission(msgId, { bytes: 40_000 });
    node.arrive(0, large(1), large(2), large(3), submission(4));
    expect(node.responses).toMatchObject([{ msgId: 3, outcome: { code: 11 } }]);
    expect(node.size).toBe(3);
  });
});

describe('Requests for the leader', () => {
  it('wait for a leader, and are then forwarded together, in order', () => {
    const node = new RequestsDriver();
    expect(ofType(node.arrive(0, submission(1), submission(2)), 'forward.request')).toEqual([]);
    node.arrive(5, submission(3, { op: READ, bytes: 40 }));
    const [forward, ...more] = ofType(node.lead('b', 3, 50), 'forward.request');
    expect(more).toEqual([]);
    const origin = { node: 'a', incarnation: 7, floor: 1 };
    expect(forward).toEqual({
      type: 'forward.request',
      to: 'b',
      term: 3,
      entries: [
        { term: 3, op: submission(1).op, origin, number: 1, bytes: 60 },
        { term: 3, op: submission(2).op, origin, number: 2, bytes: 60 },
      ],
      reads: [{ origin, number: 3, op: READ }],
    });
  });

  it('are forwarded at once when a leader is known', () => {
    const node = new RequestsDriver();
    node.lead('b', 3, 0);
    const effects = node.arrive(1, submission(1));
    expect(ofType(effects, 'forward.request')).toMatchObject([{ to: 'b', term: 3 }]);
  });

  it('are forwarded again after 300 ms, and not before', () => {
    const node = new RequestsDriver();
    node.lead('b', 3, 0);
    node.arrive(0, submission(1));
    expect(ofType(node.waitUntil(299), 'forward.request')).toEqual([]);
    expect(ofType(node.waitUntil(300), 'forward.request')).toMatchObject([
      { to: 'b', entries: [{ number: 1 }] },
    ]);
    expect(ofType(node.waitUntil(600), 'forward.request')).toHaveLength(1);
  });

  it('are forwarded again when the leader changes, and not when there is none', () => {
    const node = new RequestsDriver();
    node.lead('b', 3, 0);
    node.arrive(0, submission(1), submission(2));
    expect(node.lead(null, 4, 100)).toEqual([]);
    expect(ofType(node.lead('c', 4, 150), 'forward.request')).toMatchObject([
      {
        to: 'c',
        term: 4,
        entries: [
          { term: 4, number: 1 },
          { term: 4, number: 2 },
        ],
      },
    ]);
    expect(ofType(node.lead('a', 5, 200), 'forward.request')).toMatchObject([{ to: 'a', term: 5 }]);
    // They were forwarded at 200, so the timer at 300 does not forward them again.
    expect(ofType(node.waitUntil(499), 'forward.request')).toEqual([]);
  });

  it('carry the lowest pending request number as their floor', () => {
    const node = new RequestsDriver();
    const floorOf = (effects: readonly Sent[]) =>
      ofType(effects, 'forward.request')[0]?.entries[0]?.origin?.floor;
    node.lead('b', 1, 0);
    node.arrive(0, submission(1), submission(2), submission(3));
    node.apply(applied(2, 5));
    expect(floorOf(node.arrive(1, submission(4)))).toBe(1);
    node.apply(applied(1, 6));
    expect(floorOf(node.arrive(2, submission(5)))).toBe(3);
    node.waitUntil(DEADLINE_MS + 2);
    expect(floorOf(node.arrive(2000, submission(6, { sinceMs: 2000 })))).toBe(6);
  });

  it('are sent in messages of limited size, and a larger one alone', () => {
    const node = new RequestsDriver({ maxMessageBytes: 200 });
    node.lead('b', 1, 0);
    const bytes = [90, 110, 1, 500, 100, 100, 1];
    const effects = node.arrive(0, ...bytes.map((size, i) => submission(i, { bytes: size })));
    const messages = ofType(effects, 'forward.request').map(({ entries }) =>
      entries.map((entry) => entry.bytes),
    );
    expect(messages).toEqual([[90, 110], [1], [500], [100, 100], [1]]);
  });
});

describe('A restarted node', () => {
  const origins = (messages: readonly Sent[]) =>
    ofType(messages, 'forward.request').flatMap(({ entries }) => entries.map(({ origin }) => origin));

  it('names its previous incarnation, and resends the writes that the log has rejected', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    expect(origins(node.arrive(0, submission(1)))).toEqual([{ node: 'a', incarnation: 7, floor: 1 }]);
    const again = node.follow(99, 20);
    expect(origins(again)).toEqual([{ node: 'a', incarnation: 8, floor: 1, previous: 99 }]);
    expect(node.follow(99, 21)).toEqual([]);
    // An outcome of either incarnation completes the request.
    node.respond([applied(1, 30)], 8);
    expect(node.responses).toMatchObject([{ msgId: 1, outcome: { type: 'write_ok' } }]);
    node.follow(8, 30);
    expect(origins(node.arrive(0, submission(2)))).toEqual([{ node: 'a', incarnation: 8, floor: 2 }]);
  });

  it('ignores an incarnation that is reported at an older log index', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, submission(1));
    node.follow(99, 20);
    expect(node.follow(50, 19)).toEqual([]);
  });

  it('forwards nothing again after a later process with the same name has replaced it', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, submission(1));
    node.follow(7, 20);
    // The request may have been applied before, so a second copy under another incarnation would be applied twice.
    expect(node.follow(99, 21)).toEqual([]);
  });

  it('forwards reads only once, because the leader responds to them in any case', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, submission(1, { op: READ }));
    expect(node.follow(99, 20)).toEqual([]);
    node.respond([applied(1, 30, { outcome: { type: 'read_ok', value: 1 } })], 7);
    expect(node.responses).toHaveLength(1);
  });
});

describe('A busy leader', () => {
  it('gets a retry only of a lost request, and none while it responds in order', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    for (const nowMs of [0, 100, 200]) node.arrive(nowMs, submission(nowMs, { sinceMs: nowMs }));
    node.waitUntil(290);
    node.respond([applied(1, 5)]);
    // The leader has just answered, and the second request is next.
    expect(forwarded(node.waitUntil(580))).toEqual([]);
    node.respond([applied(3, 6)]);
    expect(forwarded(node.waitUntil(600))).toEqual([2]);
  });

  it('gets a few large requests at a time, and small ones at once', () => {
    const node = new RequestsDriver({ maxForwardedBytes: 100_000 });
    const large = (msgId: number) => submission(msgId, { bytes: 40_000 });
    node.lead('b', 1, 0);
    const sent = node.arrive(0, large(1), large(2), large(3), submission(4), large(5));
    expect(ofType(sent, 'forward.request').map(({ entries }) => entries.map(({ bytes }) => bytes))).toEqual([
      [60],
      [40_000, 40_000],
    ]);
    expect(forwarded(node.arrive(1, submission(6)))).toHaveLength(1);
    expect(forwarded(node.respond([applied(2, 5)]))).toEqual([4]);
    expect(forwarded(node.respond([applied(3, 6), applied(4, 7)]))).toEqual([5]);
  });

  it('gets no further large requests until it has responded to earlier ones, even to those that timed out', () => {
    const node = new RequestsDriver({ maxForwardedBytes: 50_000 });
    node.lead('b', 1, 0);
    node.arrive(0, submission(1, { bytes: 40_000 }));
    node.waitUntil(500);
    node.arrive(500, submission(2, { bytes: 40_000, sinceMs: 500 }));
    expect(forwarded(node.waitUntil(DEADLINE_MS))).toEqual([1]);
    expect(node.responses).toMatchObject([{ msgId: 1, outcome: { code: 0 } }]);
    expect(forwarded(node.respond([applied(1, 5)]))).toEqual([2]);
  });

  it('does not get large requests that have waited too long, and their error is definite', () => {
    const node = new RequestsDriver({ maxForwardedBytes: 50_000, maxWaitMs: 200 });
    node.lead('b', 1, 0);
    node.arrive(0, submission(1, { bytes: 40_000 }), submission(2, { bytes: 40_000 }));
    node.waitUntil(300);
    expect(node.responses).toMatchObject([{ msgId: 2, outcome: { type: 'error', code: 11 } }]);
    expect(forwarded(node.respond([applied(1, 5)]))).toEqual([]);
  });
});

describe('The timer', () => {
  it('fires at every deadline, even for a new request whose deadline is near', () => {
    // A read by token has waited before it arrives here, so its deadline may be nearer than the next retry.
    const node = new RequestsDriver();
    node.arrive(0, submission(1));
    node.waitUntil(870);
    node.arrive(870, submission(2, { op: READ, sinceMs: 200 }));
    node.waitUntil(DEADLINE_MS);
    expect(node.responses).toMatchObject([{ msgId: 1 }]);
    node.waitUntil(200 + DEADLINE_MS);
    expect(node.responses).toMatchObject([{ msgId: 1 }, { msgId: 2 }]);
  });

  it('forwards a request again in time while new requests keep arriving', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    let again = 0;
    for (let nowMs = 0; nowMs <= 800; nowMs += 50) {
      again += forwarded(node.waitUntil(nowMs)).filter((number) => number === 1).length;
      node.arrive(nowMs, submission(nowMs, { op: READ, sinceMs: nowMs === 0 ? 0 : nowMs - 700 }));
    }
    expect(again).toBe(2);
  });
});

describe('Outcomes', () => {
  it('an outcome completes its request, with its log index', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, submission(8), submission(9));
    node.respond([applied(2, 31)]);
    node.apply(applied(1, 30));
    expect(node.responses).toEqual([
      { client: 'c1', msgId: 9, outcome: { type: 'write_ok' }, index: 31 },
      { client: 'c1', msgId: 8, outcome: { type: 'write_ok' }, index: 30 },
    ]);
  });

  it('outcomes may arrive in any order, and the last one for each request counts', () => {
    const node = new RequestsDriver();
    node.lead('a', 1, 0);
    node.arrive(0, submission(1), submission(2));
    node.arrive(0, submission(3), submission(4));
    const results = [
      applied(4, 30),
      applied(1, 31, { node: 'b' }),
      applied(1, 32),
      applied(4, 33),
      applied(9, 34),
    ];
    const effects = node.apply(...results);
    expect(node.responses).toMatchObject([
      { msgId: 1, index: 32 },
      { msgId: 4, index: 33 },
    ]);
    expect(node.size).toBe(2);
    expect(ofType(effects, 'forward.response')).toMatchObject([
      { to: 'b', outcomes: [{ number: 1, index: 31 }] },
    ]);
  });

  it('a repeated outcome is ignored', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, submission(8));
    for (let i = 0; i < 2; i += 1) {
      node.respond([applied(1, 30)]);
      node.apply(applied(1, 30));
    }
    node.waitUntil(5000);
    expect(node.responses).toHaveLength(1);
    expect(node.timeoutMs).toBe(null);
  });

  it('outcomes for another node, or an earlier incarnation of this one, are ignored', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, submission(8));
    for (const incarnation of [6, 8]) {
      node.respond([applied(1, 30)], incarnation);
      node.apply(applied(1, 30, { incarnation }));
    }
    node.apply(applied(1, 30, { node: 'c' }));
    expect(node.responses).toEqual([]);
    expect(node.size).toBe(1);
  });

  it('a leader reports outcomes to the nodes that forwarded the requests, with one message for each incarnation', () => {
    const node = new RequestsDriver();
    node.lead('a', 4, 0);
    const results = [
      applied(1, 10),
      applied(5, 11, { node: 'b', incarnation: 2 }),
      applied(6, 12, { node: 'c', incarnation: 3 }),
      applied(9, 13, { node: 'b', incarnation: 1 }),
      applied(7, 14, { node: 'b', incarnation: 2 }),
    ];
    const effects = ofType(node.apply(...results), 'forward.response');
    expect(
      effects.map(({ to, incarnation, outcomes }) => [to, incarnation, outcomes.map(({ number }) => number)]),
    ).toEqual([
      ['b', 2, [5, 7]],
      ['c', 3, [6]],
      ['b', 1, [9]],
    ]);
    expect(effects[0]).toMatchObject({
      term: 4,
      outcomes: [{ index: 11, outcome: { type: 'write_ok' } }, {}],
    });
  });

  it('a follower applies the same entries, and reports no outcomes', () => {
    const node = new RequestsDriver();
    node.lead('c', 4, 0);
    expect(node.apply(applied(5, 11, { node: 'b' }))).toEqual([]);
  });

  it('long values are sent in messages of limited size', () => {
    const node = new RequestsDriver({ maxMessageBytes: 1000 });
    node.lead('a', 4, 0);
    const outcome = { type: 'read_ok', value: 'v'.repeat(400) } as const;
    const results = Array.from({ length: 5 }, (_, i) => applied(i, 1, { node: 'b', outcome }));
    const effects = ofType(node.apply(...results), 'forward.response');
    expect(effects.map(({ outcomes }) => outcomes.length)).toEqual([1, 1, 1, 1, 1]);
    const small = results.map((result) => ({ ...result, outcome: { type: 'write_ok' } as const }));
    expect(ofType(node.apply(...small), 'forward.response')).toHaveLength(1);
  });
});

describe('A read that must not be older than an index', () => {
  const read = submission(1, { op: READ, minIndex: 40, reader: 3 });
  const served = (index: number) => [applied(1, index, { outcome: { type: 'read_ok', value: 5 } })];

  it('is forwarded again while the leader is behind, and then served', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, read);
    node.respond(served(39));
    expect(node.reads).toEqual([]);
    expect(ofType(node.waitUntil(300), 'forward.request')).toHaveLength(1);
    node.respond(served(40));
    expect(node.reads).toEqual([
      { reader: 3, outcome: { type: 'read_ok', value: 5 }, index: 40, servedBy: 'b' },
    ]);
  });

  it('ends with error 11, which names the highest index of any response', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, read);
    for (const index of [21, 39, 30]) node.apply(...served(index));
    node.waitUntil(DEADLINE_MS);
    expect(node.reads).toMatchObject([{ reader: 3, outcome: { type: 'error', code: 11 } }]);
    const { outcome } = node.reads[0]!;
    expect(outcome.type === 'error' && outcome.text).toMatch(/only index 39; .* needs index 40/);
  });
});

describe('Changes that an administrator requests', () => {
  const transfer = (to: string) => submission(1, { op: { type: 'transfer_leadership', to } });

  it('are sent once, and get an indefinite error if no response arrives', () => {
    const node = new RequestsDriver();
    const sent = [
      ...node.lead('b', 1, 0),
      ...node.arrive(0, submission(2), transfer('d')),
      ...node.waitUntil(400),
      ...node.lead('c', 2, 400),
    ];
    expect(ofType(sent, 'admin.request')).toMatchObject([{ to: 'b', term: 1, incarnation: 7, number: 2 }]);
    expect(forwarded(sent)).toEqual([1, 1, 1]);
    node.waitUntil(DEADLINE_MS);
    expect(node.responses).toMatchObject([{ outcome: { code: 0 } }, { outcome: { code: 0 } }]);
  });

  it('a transfer of leadership is complete when the chosen node leads', () => {
    const node = new RequestsDriver();
    node.lead('b', 1, 0);
    node.arrive(0, transfer('c'), transfer('d'));
    node.lead('c', 2, 100);
    expect(node.responses).toMatchObject([{ outcome: { type: 'transfer_leadership_ok' } }]);
    expect(node.size).toBe(1);
  });
});
