import { Scenario, type ScenarioOptions } from '../../../../src/server/testing/scenario/scenario.ts';
import { ActorRun } from '../../../../src/server/testing/simulator/actor-run.ts';
import { optionsFor, RUN_OPTIONS, readFixed } from '../../../../src/tools/simulator/read-options.ts';
import { SOAK } from '../../../support/more.ts';

/** A short run of three nodes without faults. */
export const CALM = {
  nodes: '3',
  'time-limit': SOAK ? '3' : '1.5',
  rate: '60',
  nemesis: 'none',
  'max-delay-ms': '3',
};

/** Simulates a scenario, as `actorum sim` does with these options. */
export function simulateActors(
  given: Scenario | { readonly scenario: unknown },
  seed: number,
  options: { readonly [name: string]: string } = {},
) {
  const scenario = given instanceof Scenario ? given : new Scenario(given.scenario as ScenarioOptions);
  const unknown = Object.keys(options).find((name) => !RUN_OPTIONS.includes(name));
  if (unknown !== undefined) throw new Error(`there is no option ${unknown}`);
  const fixed = readFixed({ actors: 'module', ...options });
  return { scenario, ...new ActorRun(scenario, optionsFor({ fixed }, seed)).run() };
}
