import { loadUnderTest } from '../../core/maelstrom/index.ts';
import type { Exports } from '../../core/platform/index.ts';
import type { Model } from '../../tools/model-check/index.ts';
import type { createRun } from '../../tools/simulator/index.ts';
import { guessNote, scenarioIn } from '../testing/scenario/load.ts';
import { modelOf } from '../testing/scenario/model.ts';
import { requestsOf } from '../testing/scenario/world.ts';
import { ActorRun } from '../testing/simulator/actor-run.ts';

/** Implements `ServerTools` for `actorum check` and `actorum sim`. */

/**
 * Loads the module of `sim FILE`, and returns a function that creates its runs.
 * @param warn gets each unknown name in the machines, and a note if the module exports no scenario
 * @throws UsageError if the module cannot be loaded, or its scenario is invalid
 */
export async function loadActorRuns(file: string, warn: (note: string) => void): Promise<typeof createRun> {
  const scenario = scenarioIn(await loadUnderTest(file), file);
  requestsOf(scenario);
  for (const warning of scenario.latest.listWarnings()) warn(warning);
  if (scenario.guess) warn(guessNote(file, scenario));
  return (...given) => new ActorRun(scenario, ...given);
}

/**
 * Builds the model of a module that exports machines, but no scenario.
 * @param warn gets a note that the events are guessed
 */
export function guessModel(exported: Exports, file: string, warn: (note: string) => void): Model {
  const scenario = scenarioIn(exported, file);
  requestsOf(scenario);
  const model = modelOf(scenario) as Model;
  warn(guessNote(file, scenario));
  return model;
}
