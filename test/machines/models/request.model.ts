import assert from 'node:assert/strict';
import type { EventFromLogic } from 'xstate';
import type { LeaderOutcome } from '../../../machines/raft/events.ts';
import type { RequestInput } from '../../../machines/requests/context.ts';
import type { RequestEffect, Submission } from '../../../machines/requests/events.ts';
import { requestMachine } from '../../../machines/requests/request.machine.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof requestMachine;
type Event = EventFromLogic<Machine>;

const OPERATIONS: readonly Submission['op'][] = [
  { type: 'read', key: 'x' },
  { type: 'members', local: false },
  { type: 'write', key: 'x', value: 1 },
  { type: 'cas', key: 'x', from: 1, to: 2, createIfNotExists: false },
  { type: 'change_members', add: [], learners: ['n4'], remove: [], ifIndex: null },
  { type: 'transfer_leadership', to: 'n2' },
];

/**
 * Two requests that arrived together, with the numbers 3 and 4. If they are reads, the second is a read by
 * token.
 */
function input(op: Submission['op']): RequestInput {
  const kind = op.type === 'write' || op.type === 'cas' ? 'command' : 'query';
  const one: Submission = {
    client: 'c1',
    msgId: 1,
    op,
    kind,
    bytes: 60,
    reader: null,
    sinceMs: 5,
    minIndex: 0,
  };
  const other = op.type === 'read' ? { reader: 8, minIndex: 5 } : {};
  return { first: 3, requests: [one, { ...one, msgId: 2, ...other }] };
}

/**
 * Outcomes at an index that is too low for the read by token, and at one that is high enough. No request has
 * number 9.
 */
function* events(): Iterable<Event> {
  const outcome: LeaderOutcome = { type: 'read_ok', value: 1 };
  for (const nowMs of [10, 20]) yield { type: 'forward.due', nowMs };
  for (const index of [3, 4, 5]) {
    for (const numbers of [[3], [4], [3, 4], [9]]) {
      const outcomes = numbers.map((number) => ({ number, index, outcome }));
      yield { type: 'outcomes.received', outcomes, servedBy: 'n2' };
    }
  }
  const large = { number: 3, index: 3, outcome: { type: 'read_large', bytes: 70_000 } } as const;
  yield { type: 'outcomes.received', outcomes: [large], servedBy: 'n2' };
  for (const type of ['deadline.passed', 'queue.full', 'node.failed'] as const)
    yield { type, text: 'no luck' };
}

const model: Model<Machine> = {
  machine: requestMachine,
  inputs: OPERATIONS.map(input),
  events: ({ status, value }) =>
    // `queue.full` can occur only when a request arrives.
    status === 'done' ? [] : [...events()].filter(({ type }) => type !== 'queue.full' || value === 'inNoLog'),
  serialize: ({ value, context }) => JSON.stringify([value, context]),
};

type Answer = {
  readonly who: string;
  readonly outcome: LeaderOutcome;
  readonly index: number | null;
};

/** What clients and reads by token hear, and which reads are to be repeated. */
function answersIn(effects: readonly RequestEffect[]): Answer[] {
  const responses = effects.flatMap((effect): Answer[] => {
    if (effect.type === 'respond')
      return effect.responses.map((one) => ({ ...one, who: `client ${one.msgId}` }));
    if (effect.type === 'reads.settled')
      return effect.reads.map((one) => ({ ...one, who: `read ${one.reader}` }));
    if (effect.type === 'reads.postponed') {
      return effect.reads.map(({ msgId, bytes }) => {
        return { who: `again ${msgId}`, outcome: { type: 'read_large', bytes }, index: null };
      });
    }
    return [];
  });
  return sorted(responses);
}

/** Returns the answers in a fixed order and without the texts of errors. */
function sorted(responses: readonly Answer[]): Answer[] {
  return responses
    .map((one) => (one.outcome.type === 'error' ? { ...one, outcome: { ...one.outcome, text: '' } } : one))
    .map(({ who, outcome, index }) => ({ who, outcome, index }))
    .sort((a, b) => (a.who < b.who ? -1 : 1));
}

/**
 * Keeps the open requests by number, and whether a leader may have received a request that changes the log.
 */
export const requestReference: Reference<Machine> = (_input, { snapshot }) => {
  const { first, requests } = snapshot.context;
  const open = new Map(requests.map((request, position) => [first + position, request as Submission]));
  const type = requests[0]?.op.type;
  const isRead = type === 'read' || type === 'members';
  const isAdmin = type === 'change_members' || type === 'transfer_leadership';
  let mayHappen = false;
  return ({ event, after, effects }) => {
    const expected: Answer[] = [];
    const respond = (number: number, outcome: LeaderOutcome, index: number | null) => {
      const { reader, msgId } = open.get(number)!;
      open.delete(number);
      if (outcome.type === 'read_large') expected.push({ who: `again ${msgId}`, outcome, index: null });
      else expected.push({ who: reader === null ? `client ${msgId}` : `read ${reader}`, outcome, index });
    };
    const isForwarded = effects.some(({ type }) => type === 'forward');
    if (event.type === 'forward.due') {
      assert.equal(isForwarded, !(isAdmin && mayHappen), "only an administrator's change is not sent again");
      if (isForwarded) assert.equal(after.context.forwardedMs, event.nowMs);
      mayHappen ||= !isRead;
    } else {
      assert.equal(isForwarded, false);
    }
    if (event.type === 'outcomes.received') {
      for (const { number, index, outcome } of event.outcomes) {
        if (index >= (open.get(number)?.minIndex ?? Number.POSITIVE_INFINITY))
          respond(number, outcome, index);
      }
    } else if (event.type !== 'forward.due') {
      const code = mayHappen ? (event.type === 'node.failed' ? 13 : 0) : 11;
      for (const number of [...open.keys()]) respond(number, { type: 'error', code, text: '' }, null);
    }
    assert.deepEqual(answersIn(effects), sorted(expected));
    const waiting = after.context.requests.flatMap((one, position) =>
      one === null ? [] : [first + position],
    );
    const ending = event.type === 'outcomes.received' ? 'responded' : mayHappen ? 'unknown' : 'refused';
    if (open.size === 0) return assert.equal(after.value, ending);
    assert.equal(after.value, mayHappen ? 'perhapsInLog' : 'inNoLog');
    assert.deepEqual(waiting, [...open.keys()]);
    assert.equal(after.context.open, open.size);
  };
};

export const requestTests = chartTests<Machine>({
  machine: requestMachine,
  worlds: [{ model, states: 198 }],
  walks: [{ model, seed: 5, count: 40, steps: 20 }],
  reference: requestReference,
});
