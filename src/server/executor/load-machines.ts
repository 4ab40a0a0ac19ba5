import { basename, relative } from 'node:path';
import { type Exports, loadWithMachines } from '../../core/platform/index.ts';
import { type Exported, machinesIn } from '../../core/runtime/index.ts';
import { UsageError } from '../../core/util/index.ts';

const HOOKS = ['authorize', 'onError'] as const;
type Hooks = { [name in (typeof HOOKS)[number]]?: unknown };

/**
 * Loads the machines exported by `files`. The hooks that any of the modules exports are attached to every machine.
 * @throws UsageError if a module cannot be loaded, or exports neither a machine nor a hook
 */
export async function loadMachines(files: readonly string[]): Promise<readonly (Exported & Hooks)[]> {
  const all: Exported[] = [];
  const hooks: Hooks = {};
  const exporters = new Map<string, string>();
  for (const file of files) {
    const exported = await loadWithMachines(file);
    const found = findHooks(exported, file);
    for (const [name, hook] of found) {
      if ((hooks[name] ?? hook) !== hook)
        throw new UsageError(
          `${exporters.get(name)} and ${file} each export "${name}"`,
          'keep one hook for all types',
        );
      hooks[name] = hook;
      exporters.set(name, file);
    }
    if (found.length === 0 || machinesIn(exported, file).length > 0)
      all.push(...requireMachines(exported, file).map((one) => ({ ...one, file: relative('.', file) })));
  }
  if (all.length === 0 && files.length > 0)
    throw new UsageError(`${files[0]} exports no machine`, 'export an XState machine');
  return all.map((one) => ({ ...one, ...hooks }));
}

function findHooks(exported: Exports, file: string): readonly (readonly [keyof Hooks, unknown])[] {
  return HOOKS.flatMap((name) => {
    // A CommonJS module has its exports under `default`. Look there too, or the node would run without its hook.
    const hook = exported[name] ?? (exported.default as Exports | null | undefined)?.[name];
    if (hook === undefined || machinesIn({ hook }, file).length > 0) return [];
    if (typeof hook === 'function') return [[name, hook] as const];
    throw new UsageError(
      `the export "${name}" of ${file} is not a function`,
      'export a function, or use another name',
    );
  });
}

/**
 * Returns the machines that a module exports.
 * @throws UsageError if it exports none
 */
export function requireMachines(exported: Exports, file: string): readonly Exported[] {
  const found = machinesIn(exported, basename(file).replace(/\..*$/, ''));
  if (found.length > 0) return found;
  throw new UsageError(`${file} exports no machine`, 'export an XState machine');
}
