import { basename } from 'node:path';
import { typesOf } from '../actors/machine-versions.ts';
import { type Exported, machinesIn } from '../charts/machines.ts';
import { loadModule } from '../host/load-module.ts';
import { inWords, UsageError } from '../kit/usage.ts';
import { guessScenario } from './guess.ts';
import { Scenario, type ScenarioOptions } from './scenario.ts';

/** The machines that a module exports. @throws UsageError when it has none, or cannot be loaded */
export async function loadMachines(file: string): Promise<readonly Exported[]> {
  return machinesOf(await loadModule(file), file);
}

/**
 * The scenario that a module exports; of several, the default export. Without one, it is guessed from the machines.
 * @throws UsageError when the module has neither, or cannot be loaded
 */
export async function loadScenario(file: string): Promise<Scenario> {
  const exported = await loadModule(file);
  // Looks at a field, because the module has its own copy of this package.
  const optionsOf = (name: string) =>
    (exported[name] as { readonly scenario?: ScenarioOptions } | undefined)?.scenario;
  const names = Object.keys(exported).filter((name) => optionsOf(name)?.actors !== undefined);
  const [name, ...others] = names.includes('default') ? ['default'] : names;
  if (others.length > 0) {
    throw new UsageError(
      `${file} exports the scenarios ${inWords(names, 'and')}`,
      'make one of them the default export',
    );
  }
  if (name !== undefined) return new Scenario(optionsOf(name) as ScenarioOptions);
  return guessScenario([...typesOf(machinesOf(exported, file)).values()]);
}

/** What a command tells the user about a module without a scenario. */
export function guessNote(file: string): string {
  return `${file} exports no scenario, so its events are guessed and it has no properties: see docs/test-your-actors.md`;
}

function machinesOf(exported: Readonly<Record<string, unknown>>, file: string): readonly Exported[] {
  const found = machinesIn(exported, basename(file).replace(/\..*$/, ''));
  if (found.length > 0) return found;
  throw new UsageError(`${file} exports no machine`, 'export a machine of XState');
}
