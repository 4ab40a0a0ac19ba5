import type { AnyStateMachine } from 'xstate';
import { hash } from './cluster-identity.ts';

/**
 * A digest of a machine: its config, and the source texts of its actions, guards, delays and promises. Two nodes with
 * different digests might come to different states.
 */
export function digestOf(machine: AnyStateMachine): string {
  const text = sourceOf(machine);
  return [0, 1].map((seed) => hash(seed, text).toString(16).padStart(8, '0')).join('');
}

/** The config of a machine and the source texts of its functions, as JSON. */
export function sourceOf(machine: AnyStateMachine): string {
  return JSON.stringify([machine.config, machine.implementations], (_name, value: unknown) =>
    typeof value === 'function' ? functionText(value) : isLogic(value) ? functionText(value.config) : value,
  );
}

/** The logic of an invoked actor. Its other functions are XState's. */
function isLogic(value: unknown): value is { readonly config: (...args: never[]) => unknown } {
  const { config, transition } = (value ?? {}) as {
    readonly config?: unknown;
    readonly transition?: unknown;
  };
  return typeof config === 'function' && typeof transition === 'function';
}

/** The source of a function of the user, or the parameters of an action of XState such as `assign`. */
function functionText(value: object): unknown {
  const {
    type,
    resolve: _resolve,
    execute: _execute,
    check,
    ...params
  } = value as never as { readonly [name: string]: unknown };
  if (typeof type === 'string' && type.startsWith('xstate.')) return { type, ...params };
  // The guards `and`, `or`, `not` and `stateIn`.
  if (typeof check === 'function') return { guard: check.name, ...params };
  return String(value).replace(/\s+/g, ' ');
}
