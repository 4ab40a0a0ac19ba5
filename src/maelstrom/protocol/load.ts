import { Console } from 'node:console';
import { loadModule } from '../../host/load-module.ts';
import { UsageError } from '../../util/usage.ts';
import type { NodeDefinition } from './step.ts';

/** Whether `protocol()` has made this value. It looks at a field, because a module has its own copy of this package. */
export function isProtocol<P extends NodeDefinition>(value: unknown): value is P {
  return Object(value).kind === 'protocol';
}

/** Loads the module of `--protocol`. @throws UsageError if its default export is not a protocol */
export async function loadProtocol<P extends NodeDefinition>(file: string): Promise<P> {
  // Stdout carries the messages of a node, or the result of `--json`.
  globalThis.console = new Console(process.stderr);
  const { default: exported } = await loadModule(file);
  if (isProtocol<P>(exported)) return exported;
  throw new UsageError(
    `the default export of ${file} is not a protocol`,
    'add "export default protocol({ node, workload })", with protocol from actorum/testing',
  );
}
