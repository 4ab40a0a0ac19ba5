import { createRequire } from 'node:module';
import { basename, relative, resolve } from 'node:path';
import { MODULE_MACHINES } from '../actors/actor-types.ts';
import { watchMachines } from '../actors/xstate-internals.ts';
import { loadModule } from '../host/load-module.ts';
import { type Exported, machinesIn } from '../runtime/introspection/machines.ts';
import { inWords, UsageError } from '../util/usage.ts';

export type Exports = Readonly<Record<string, unknown>>;

/**
 * Loads the machines that these modules export. If a module exports `authorize`, every machine gets that hook.
 * @throws UsageError when a module exports neither a machine nor the hook, or cannot be loaded
 */
export async function loadMachines(
  files: readonly string[],
): Promise<readonly (Exported & { readonly authorize?: unknown })[]> {
  const all: Exported[] = [];
  const hooks = new Map<unknown, string>();
  for (const file of files) {
    const exported = await loadWatching(file);
    // CommonJS modules have their exports in `default`. Missing the hook there would leave the node unprotected.
    const hook = exported.authorize ?? (exported.default as Exports | null | undefined)?.authorize;
    const isHook = hook !== undefined && machinesIn({ hook }, file).length === 0;
    if (isHook && typeof hook !== 'function')
      throw new UsageError(`the export "authorize" of ${file} is no function`, 'see docs/access.md');
    if (isHook) hooks.set(hook, file);
    if (!isHook || machinesIn(exported, file).length > 0)
      all.push(...requireMachines(exported, file).map((one) => ({ ...one, file: relative('.', file) })));
  }
  if (hooks.size > 1)
    throw new UsageError(
      `${inWords([...hooks.values()], 'and')} each export "authorize"`,
      'keep one hook for all types',
    );
  const [authorize] = hooks.keys();
  if (authorize === undefined) return all;
  if (all.length === 0) throw new UsageError(`${files[0]} exports no machine`, 'export a machine of XState');
  return all.map((one) => ({ ...one, authorize }));
}

/**
 * Loads a module, and attaches to each of its machines the list of all machines that the module has created. A child
 * that is spawned inline has no registered name, so a restarted node looks it up in this list by its id.
 */
export async function loadWatching(file: string): Promise<Exports> {
  let watch: ReturnType<typeof watchMachines> | null = null;
  try {
    watch = watchMachines(createRequire(resolve(file))('xstate'));
  } catch {
    // XState 5 cannot be resolved from the module. `loadModule` reports that with a better message.
  }
  const exported = await loadModule(file).finally(() => watch?.stop());
  for (const machine of watch?.machines ?? [])
    Object.defineProperty(machine, MODULE_MACHINES, { value: watch?.machines });
  return exported;
}

/**
 * Returns the machines among the exports of a module.
 * @throws UsageError when there is none
 */
export function requireMachines(exported: Exports, file: string): readonly Exported[] {
  const found = machinesIn(exported, basename(file).replace(/\..*$/, ''));
  if (found.length > 0) return found;
  throw new UsageError(`${file} exports no machine`, 'export a machine of XState');
}
