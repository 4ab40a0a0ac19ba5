import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { Worker, workerData } from 'node:worker_threads';
import { loadScenario, loadUnderTest } from '../scenario/load.ts';
import { Barrier, type BarrierMemory, barrierMemory } from './barrier.ts';
import type { Model } from './model.ts';
import { PROTOCOLS, type ProtocolSearch } from './protocols/index.ts';
import type { SearchOptions } from './result.ts';
import { modelOf as scenarioModel } from './scenario.ts';
import { Search } from './search.ts';

/** How each thread makes the model: functions cannot be sent to it. */
export type Recipe =
  | { readonly protocol: string; readonly limits: { readonly [name: string]: number } }
  | { readonly protocol: string; readonly search: number }
  | { readonly guessed: string }
  | { readonly module: string; readonly name: string };

type Task = { readonly recipe: Recipe; readonly memory: BarrierMemory; readonly index: number };

/** The bundle that threads run. It exists only in the built package. */
const SCRIPT = new URL('./check-worker.js', import.meta.url);

/**
 * Lets several threads search together.
 * @param recipe null for a model that needs a single thread
 * @param count the number of threads, this one included
 * @param maxStates the most states for which there will be room
 * @returns the option for the search, and a function that ends the threads
 */
export function threadsFor(
  recipe: Recipe | null,
  count: number,
  maxStates: number,
): { readonly barrier?: SearchOptions['barrier']; readonly end: () => void } {
  if (recipe === null || count < 2 || !existsSync(fileURLToPath(SCRIPT))) return { end: () => {} };
  const workers: Worker[] = [];
  return {
    barrier(states) {
      const memory = barrierMemory(count, maxStates);
      for (let index = 1; index < count; index += 1) {
        workers.push(new Worker(SCRIPT, { workerData: { recipe, memory, index } satisfies Task }));
      }
      return new Barrier(memory, 0, states);
    },
    end: () => {
      for (const worker of workers) void worker.terminate();
    },
  };
}

/** The work of one thread. */
export async function searchInThread(): Promise<void> {
  const { recipe, memory, index } = workerData as Task;
  new Search(await modelOf(recipe), { barrier: (states) => new Barrier(memory, index, states) }).run();
}

async function modelOf(recipe: Recipe): Promise<Model> {
  if ('guessed' in recipe) return scenarioModel(await loadScenario(recipe.guessed)) as Model;
  if ('module' in recipe) return (await loadUnderTest(recipe.module))[recipe.name] as Model;
  const protocol = PROTOCOLS.find(({ name }) => name === recipe.protocol);
  if (protocol === undefined) throw new Error(`there is no protocol "${recipe.protocol}"`);
  if ('search' in recipe) return (protocol.searches[recipe.search] as ProtocolSearch).createModel();
  return protocol.modelOf(recipe.limits);
}
