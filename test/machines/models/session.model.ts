import assert from 'node:assert/strict';
import { sessionMachine } from '../../../machines/session/session.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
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

const OLD = ['n1@a', 1] as const;
const NEW = ['n1@a', 2] as const;
const OTHER = ['n2@b', 1] as const;

/** The tokens of both stores, and refusals. */
const clientModel: Model<Machine> = {
  machine: sessionMachine,
  inputs: [undefined],
  *events() {
    yield { type: 'index.shown', index: 1 };
    yield { type: 'token.refused' };
    for (const cluster of ['', 'one', 'two'])
      for (const event of [OLD, NEW, OTHER])
        for (const replaced of [[], [OLD]])
          yield { type: 'clock.shown', clock: { cluster, events: [event] }, replaced };
  },
  serialize: ({ value, context }) => JSON.stringify([value, context]),
};

/**
 * A session is the highest index that its client has seen, or the highest count of each actor that no node has replaced.
 * It keeps its kind of token until that is refused.
 */
const reference: Reference<Machine> = () => {
  let highest = 0;
  let cluster: string | null = null;
  const counts = new Map<string, number>();
  return ({ event, after, effects }) => {
    const isNewer = event.type === 'index.shown' && cluster === null && event.index > highest;
    if (isNewer) highest = event.index;
    if (event.type === 'token.refused') [highest, cluster] = [0, null];
    if (event.type === 'clock.shown' && highest === 0) {
      const shown = event.clock.cluster || cluster || '';
      if (cluster !== '' && cluster !== shown) counts.clear();
      cluster = shown;
      for (const [actor, count] of event.replaced) if (counts.get(actor) === count) counts.delete(actor);
      for (const [actor, count] of event.clock.events)
        counts.set(actor, Math.max(count, counts.get(actor) ?? 0));
    }
    const clock = cluster === null ? null : { cluster, events: [...counts].sort() };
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
    { model: clientModel, states: 17 },
  ],
  walks: [{ model: model(1000), seed: 2, count: 20, steps: 30 }],
  reference,
});
