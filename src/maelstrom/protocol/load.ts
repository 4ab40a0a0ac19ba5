import { Console } from 'node:console';
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { type Exports, loadModule, loadWithMachines } from '../../host/load-module.ts';
import { followVirtualGlobals, loadWithVirtualGlobals } from '../../host/virtual-globals.ts';
import { UsageError } from '../../util/usage.ts';
import type { ProtocolDefinition } from './definition.ts';

/**
 * Whether `protocol()` has created this value. The test reads a field, because a module has its own copy of this
 * package.
 */
export function isProtocol(value: unknown): value is ProtocolDefinition {
  return Object(value).kind === 'protocol';
}

/**
 * Loads the module of `--protocol`.
 * @param isVirtual whether the chart will get seeded random numbers
 * @throws UsageError if its default export is not a protocol
 */
export async function loadProtocol(file: string, isVirtual = true): Promise<ProtocolDefinition> {
  // Stdout carries the messages of a node, or the result of `--json`.
  globalThis.console = new Console(process.stderr);
  if (isVirtual) {
    followVirtualGlobals(crypto);
    syncBuiltinESMExports();
  }
  const load = () => loadModule(file, { mayBundle: true });
  const { default: exported } = await (isVirtual ? loadWithVirtualGlobals(load) : load());
  if (isProtocol(exported)) return exported;
  throw new UsageError(
    `the default export of ${file} is not a protocol`,
    'add "export default protocol({ node, workload })", with protocol from actorum/protocol',
  );
}

let hasVirtualGlobals = false;

/** Loads a module that may export a protocol, a scenario or machines. @throws UsageError when it cannot be loaded */
export function loadUnderTest(file: string): Promise<Exports> {
  if (!hasVirtualGlobals) {
    followVirtualGlobals(crypto);
    syncBuiltinESMExports();
    // Stdout carries the result of `--json`, or the messages of a node.
    globalThis.console = new Console(process.stderr);
  }
  hasVirtualGlobals = true;
  return loadWithVirtualGlobals(() => loadWithMachines(file));
}
