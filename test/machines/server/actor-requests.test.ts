import { expect, it } from 'vitest';
import { REQUESTS } from '../../../machines/server/actor-requests.ts';
import { durableActorMachine } from '../../../machines/server/durable-actor.machine.ts';

it('a durable actor handles each type of request in every state', () => {
  // An import reaches the chart as `create`.
  const types = Object.keys(REQUESTS).filter((type) => type !== 'import');
  expect(Object.keys(durableActorMachine.root.on).sort()).toEqual(types.sort());
});
