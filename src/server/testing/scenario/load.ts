import type { Exports } from '../../../core/platform/index.ts';
import { inWords, UsageError } from '../../../core/util/index.ts';
import { requireMachines } from '../../executor/load-machines.ts';
import { guessScenario } from './guess.ts';
import { Scenario, type ScenarioOptions } from './scenario.ts';

/**
 * The scenario that a module exports; of several, the default export. Without one, it is guessed from the machines.
 * @throws UsageError when the module has neither
 */
export function scenarioIn(exported: Exports, file: string): Scenario {
  const names = Object.keys(exported).filter((name) => optionsIn(exported[name])?.actors !== undefined);
  const [name, ...others] = names.includes('default') ? ['default'] : names;
  if (others.length > 0) {
    throw new UsageError(
      `${file} exports the scenarios ${inWords(names, 'and')}`,
      'make one of them the default export',
    );
  }
  if (name !== undefined) return new Scenario(optionsIn(exported[name])!);
  return guessScenario(requireMachines(exported, file));
}

/** What a command tells the user about a module without a scenario. */
export function guessNote(file: string, { guess }: Scenario): string {
  const note = `${file} exports no scenario, so its events are guessed and it has no properties: see docs/test-your-actors.md`;
  const lines = [note, ...(guess?.failures ?? []).map((text) => `  every guess throws: ${text}`)];
  if (guess?.unreached.length) lines.push(`  no guess leads to: ${guess.unreached.join('; ')}`);
  if (guess?.alwaysThrows) {
    lines.push(
      "  An event creates an actor with the input { id }. If the machine needs another, give it meta: { creation: 'explicit' }.",
    );
  }
  return lines.join('\n');
}

/** Looks at a field, because the module has its own copy of this package. */
function optionsIn(value: unknown): ScenarioOptions | undefined {
  return (value as { readonly scenario?: ScenarioOptions } | undefined)?.scenario;
}
