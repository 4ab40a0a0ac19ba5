import type { AnyStateMachine } from 'xstate';
import { describeUnimplemented, findUnknownNames } from '../../runtime/introspection/unknown-names.ts';
import { counted } from '../../util/format.ts';
import { UsageError } from '../../util/usage.ts';
import { listCharts, type ProtocolDefinition } from './definition.ts';

/** A protocol runs only if XState can resolve every name in its charts. */

/**
 * Checks the names in the charts of nodes, clients and the model, and in their child machines.
 * @throws UsageError that describes the first unknown name
 */
export function requireKnownNames(protocol: ProtocolDefinition): void {
  const model = typeof protocol.workload === 'object' ? protocol.workload?.model : undefined;
  const [first, ...others] = findUnknownNames([...listCharts(protocol), ...(model ? [model] : [])]);
  if (first === undefined) return;
  const rest = others.length === 0 ? '' : ` (${counted(others.length, 'more name')} unknown)`;
  throw new UsageError(first.message + rest, first.hint);
}

/** `fail` ends the step of the node that is running. It is null between steps. */
export const runningStep: { fail: ((problem: string) => never) | null } = { fail: null };

const watchedMachines = new WeakSet<AnyStateMachine>();

/**
 * Checks the names that only a function of the chart contains, such as `enqueue('count')`, when a step uses them. Call it
 * for each machine that starts, since a function can also spawn a machine that no config mentions.
 */
export function watchNames(machine: AnyStateMachine): void {
  if (watchedMachines.has(machine)) return;
  const [unknown] = findUnknownNames([machine]);
  if (unknown !== undefined) runningStep.fail?.(`has an unknown name: ${unknown.message}; ${unknown.hint}`);
  watchedMachines.add(machine);
  for (const kind of ['actions', 'guards', 'actors', 'delays'] as const) {
    const table = machine.implementations[kind];
    // As a prototype, the proxy costs nothing for the names that exist.
    const fallback = new Proxy(Object.getPrototypeOf(table) ?? {}, {
      get(inherited, name) {
        if (name in inherited || typeof name !== 'string' || runningStep.fail === null)
          return inherited[name];
        const { message, hint } = describeUnimplemented(machine, kind, name);
        return runningStep.fail(`${message}; ${hint}`);
      },
    });
    machine.implementations[kind] = Object.setPrototypeOf({ ...table }, fallback);
  }
}
