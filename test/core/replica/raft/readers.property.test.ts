import * as fc from 'fast-check';
import { Subject } from 'rxjs';
import { describe, expect, it } from 'vitest';
import type { ClientResponse } from '../../../../machines/maelstrom/events.ts';
import type { Submission } from '../../../../machines/requests/events.ts';
import { Readers, type ReadRequest } from '../../../../src/core/replica/raft/readers.ts';
import { Sessions } from '../../../../src/core/replica/raft/sessions.ts';
import { emit, listen } from '../../../../src/core/runtime/chart-actor.ts';

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 8 });

/** The rest of the node: it applies entries, may lead, and records the responses. */
function node(maxReaders: number) {
  const sessions = new Sessions(10);
  const state = { applied: 0, leads: false, nowMs: 0 };
  const timers = new Map<string, () => void>();
  const responses: ClientResponse[] = [];
  const redirects: Submission[] = [];
  const readers = new Readers(
    {
      id: 'n1',
      waitMs: 50,
      maxReaders,
      timers: {
        set: (name, _ms, fire) => void timers.set(name, fire),
        clear: (name) => void timers.delete(name),
      },
      nowMs: () => state.nowMs,
      appliedIndex: () => state.applied,
      isLeader: () => state.leads,
      obstacle: () => null,
      serve: () => ({ type: 'read_ok', value: state.applied }),
      endTurn: () => {},
    },
    new Subject(),
  );
  listen(readers.outlet, (effect) => {
    if (effect.type === 'read.redirected') redirects.push(effect.submission);
    if (effect.type !== 'read.finished') return;
    responses.push(effect.response);
    emit(sessions.inbox, { type: 'respond', responses: [effect.response] });
  });
  return { readers, sessions, state, timers, responses, redirects };
}

function begin(readers: Readers, request: ReadRequest, token: number): void {
  emit(readers.inbox, { type: 'read.requested', request, token, isTokenComplete: true });
}

const happenings = fc.array(
  fc.oneof(
    fc.record({ what: fc.constant('read' as const), token: fc.nat({ max: 6 }), prefer: fc.boolean() }),
    fc.record({ what: fc.constant('apply' as const) }),
    fc.record({ what: fc.constant('lead' as const), leads: fc.boolean() }),
    fc.record({ what: fc.constant('timeout' as const) }),
    fc.record({ what: fc.constant('leader answers' as const), fails: fc.boolean() }),
  ),
  { maxLength: 40 },
);

describe('waiting reads', () => {
  it('each get one response that is not older than their token, and leak no actor or timer', async () => {
    await fc.assert(
      fc.property(happenings, (list) => {
        const { readers, sessions, state, timers, responses, redirects } = node(8);
        const tokens: number[] = [];
        const fire = () => {
          const [first] = timers;
          if (first === undefined) return;
          timers.delete(first[0]);
          first[1]();
        };
        const answerOne = (fails: boolean) => {
          const asked = redirects.shift();
          if (asked === undefined) return;
          const { reader, minIndex } = asked;
          if (reader === null) return expect.fail('only waiting reads are forwarded here');
          const settled = fails
            ? { outcome: { type: 'error', code: 11, text: 'no' } as const, index: null, servedBy: null }
            : { outcome: { type: 'read_ok', value: 1 } as const, index: minIndex, servedBy: 'n2' };
          emit(readers.inbox, { type: 'read.settled', read: { reader, ...settled } });
        };
        for (const one of list) {
          state.nowMs += 1;
          if (one.what === 'read') {
            tokens.push(one.token);
            const op = {
              type: 'ryw_read',
              key: 'x',
              lastWriteIndex: one.token,
              preferFollower: one.prefer,
            } as const;
            begin(readers, { client: 'c1', msgId: tokens.length - 1, op, bytes: 50 }, one.token);
          } else if (one.what === 'apply') {
            state.applied += 1;
            emit(readers.inbox, { type: 'state.advanced' });
          } else if (one.what === 'lead') {
            state.leads = one.leads;
            emit(readers.inbox, { type: 'leader.changed', leader: one.leads ? 'n1' : 'n2' });
          } else if (one.what === 'timeout') fire();
          else answerOne(one.fails);
        }
        while (timers.size > 0) fire();
        while (redirects.length > 0) answerOne(false);
        expect(readers.size).toBe(0);
        expect(timers.size).toBe(0);
        expect(responses.map(({ msgId }) => msgId).sort((a, b) => Number(a) - Number(b))).toEqual(
          tokens.map((_, i) => i),
        );
        for (const { msgId, index, outcome } of responses) {
          if (outcome.type !== 'ryw_read_ok') continue;
          expect(index).toBeGreaterThanOrEqual(tokens[Number(msgId)] ?? 0);
          // The session remembers the index in each reply.
          expect(index).toBe(outcome.index);
          expect(sessions.tokenOf('c1')).toBeGreaterThanOrEqual(index!);
        }
      }),
    );
  });

  it('are dropped at the end of input', () => {
    const { readers, timers, responses } = node(8);
    const op = { type: 'ryw_read', key: 'x', lastWriteIndex: 9, preferFollower: true } as const;
    begin(readers, { client: 'c1', msgId: 1, op, bytes: 50 }, 9);
    expect([readers.size, timers.size]).toEqual([1, 1]);
    readers.endAll();
    expect([readers.size, timers.size, responses.length]).toEqual([0, 0, 0]);
  });

  it('are refused when there are too many, with a definite error and without an index', () => {
    const { readers, responses } = node(1);
    const op = { type: 'ryw_read', key: 'x', lastWriteIndex: 9, preferFollower: true } as const;
    for (const msgId of [1, 2]) begin(readers, { client: 'c1', msgId, op, bytes: 50 }, 9);
    expect(responses).toMatchObject([{ msgId: 2, index: null, outcome: { type: 'error', code: 11 } }]);
  });
});
