import { expect, it } from 'vitest';
import { type JsonText, jsonObject } from '../../../machines/util/json-text.ts';
import { buildRow, explainActor, viewText } from '../../../src/server/actors/model/record.ts';
import { Codec } from '../../../src/server/actors/model/values.ts';
import { formatSnapshot } from '../../../src/server/http/actor-responses.ts';

/** The response to a read of an actor whose child machines have these contexts. */
function answerOf(...contexts: unknown[]): JsonText {
  const view = viewText('open', 'active', {});
  const children = contexts.map((context, position) => ({
    key: `k${position}`,
    id: `c${position}`,
    src: 's',
    value: 'on',
    isInvoked: false,
    isSynced: false,
    hasEnded: false,
    data: new Codec().encode({ context }, String),
  }));
  const row = buildRow({ view, value: '"open"', status: 'active' }, { children });
  return jsonObject({ index: 1 }, view, explainActor(row, 0, 0));
}

const contextsIn = (answer: string) =>
  JSON.parse(answer).children.map((child: { context?: unknown }) => child.context);

it('shows the contexts of child machines as plain JSON', () => {
  expect(contextsIn(answerOf({ a: 1 }))).toEqual([{ a: 1 }]);
  expect(contextsIn(answerOf({ a: new Map([[1n, new Error('no')]]) }))).toEqual([
    { a: [['1', { name: 'Error', message: 'no' }]] },
  ]);
});

it('leaves out a context whose JSON would be huge or endless', () => {
  let doubled: unknown = [new Date(0)];
  for (let depth = 0; depth < 20; depth += 1) doubled = new Set([[doubled, doubled]]);
  const cycle = { next: {} };
  cycle.next = cycle;
  for (const context of [doubled, cycle])
    expect(contextsIn(answerOf({ a: 1 }, context))).toEqual([{ a: 1 }, undefined]);
});

it('hides them from a client that sees only a part of the actor, also with the details', () => {
  const limit = { context: '{"context":{}}', show: ['details'], fields: [] } as const;
  expect(contextsIn(formatSnapshot({ machine: null, limit }, answerOf({ card: 4111 })))).toEqual([undefined]);
});
