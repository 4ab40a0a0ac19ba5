import { expect, it } from 'vitest';
import * as xstate from 'xstate';
import { accelerate } from '../../../src/core/runtime/accelerate/accelerate.ts';
import { MODULE_MACHINES } from '../../../src/core/runtime/introspection/machines.ts';
import { watchMachines } from '../../../src/core/xstate/watch-machines.ts';
import { ActorTypes } from '../../../src/server/actors/model/actor-types.ts';

/**
 * `actorum serve --actors` ended with "Cannot convert undefined or null to object" if the module imported a value from
 * `actorum/node`. So did `actorum sim` with a second copy of the testing library.
 *
 * Cause: the loader lists every machine that is created while the module loads. Those imports accelerate a chart, so
 * the list had the accelerator's recording copy. That copy had lost `actors` and `delays` of its implementations.
 */
it('a module may load code that accelerates a chart', () => {
  const watch = watchMachines(xstate);
  try {
    accelerate(xstate.createMachine({ id: 'chart' }));
  } finally {
    watch.stop();
  }
  expect(watch.machines.length).toBeGreaterThan(1);
  const order = Object.assign(xstate.createMachine({ id: 'order' }), { [MODULE_MACHINES]: watch.machines });
  expect(new ActorTypes([{ name: 'order', machine: order }]).names).toEqual(['order']);
});
