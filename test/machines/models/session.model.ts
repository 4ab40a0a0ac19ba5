import assert from 'node:assert/strict';
import { sessionMachine } from '../../../machines/session/session.machine.ts';
import type { SignedEvent } from '../../../machines/session/token.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof sessionMachine;

function model(highest: number): Model<Machine> {
  return {
    machine: sessionMachine,
    inputs: [undefined],
    *events() {
      for (let index = 0; index <= highest; index += 1) yield { type: 'index.shown', index };
    },
    serialize: ({ value, context }) => JSON.stringify([value, context.lastSeenIndex]),
  };
}

const OLD = ['n1@a', 1, 'old'] as const;
const NEW = ['n1@a', 2, 'new'] as const;
const OTHER = ['n2@b', 1, 'other'] as const;

/** The tokens of both stores, and refusals. */
const clientModel: Model<Machine> = {
  machine: sessionMachine,
  inputs: [undefined],
  *events() {
    yield { type: 'index.shown', index: 1 };
    yield { type: 'token.refused' };
    for (const event of [OLD, NEW, OTHER])
      for (const replaced of [[], [OLD]]) yield { type: 'clock.shown', clock: [event], replaced };
  },
  serialize: ({ value, context }) => JSON.stringify([value, context]),
};

/**
 * A session is the highest index that its client has seen, or the latest event of each actor that no node has replaced,
 * in the order of their arrival. It keeps its kind of token until that is refused.
 */
const reference: Reference<Machine> = () => {
  let highest = 0;
  const latest = new Map<string, SignedEvent>();
  return ({ event, after, effects }) => {
    const isNewer = event.type === 'index.shown' && latest.size === 0 && event.index > highest;
    if (isNewer) highest = event.index;
    if (event.type === 'token.refused') {
      highest = 0;
      latest.clear();
    }
    if (event.type === 'clock.shown' && highest === 0) {
      for (const [actor, count] of [...event.replaced, ...event.clock])
        if ((latest.get(actor)?.[1] ?? 0) <= count) latest.delete(actor);
      for (const shown of event.clock) if (!latest.has(shown[0])) latest.set(shown[0], shown);
    }
    const clock = latest.size === 0 ? null : [...latest.values()];
    assert.deepEqual(after.context, { lastSeenIndex: highest, clock });
    assert.equal(after.value, clock ? 'trackingClock' : highest > 0 ? 'tracking' : 'fresh');
    assert.deepEqual(effects, isNewer ? [{ type: 'token.advanced', index: highest }] : []);
  };
};

/** The first few indices, in any order. */
export const sessionModel = model(3);

export const sessionTests = chartTests<Machine>({
  machine: sessionMachine,
  worlds: [
    { model: sessionModel, states: 4 },
    { model: clientModel, states: 9 },
  ],
  walks: [{ model: model(1000), seed: 2, count: 20, steps: 30 }],
  reference,
});
