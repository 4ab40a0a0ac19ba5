import type { AnyEventObject } from 'xstate';

/** An event in flight between two actors, which are identified by their names in the scenario. */
export type UnderWay = { readonly from: string; readonly to: string; readonly event: AnyEventObject };

/**
 * A property of a scenario, made by `always`, `sometimes` or `eventually`.
 * @typeParam T the snapshots of the actors, by their names
 */
export type Claim<T> = {
  /** An alias of `holds`, which lets TypeScript infer `T` from the scenario's actors. */
  (actors: T, messages: readonly UnderWay[]): boolean;
  readonly kind: 'always' | 'sometimes' | 'eventually';
  readonly name: string;
  readonly holds: (actors: T, messages: readonly UnderWay[]) => boolean;
};

function claim<T>(kind: Claim<T>['kind'], name: string, holds: Claim<T>['holds']): Claim<T> {
  return Object.assign(Object.defineProperty(holds.bind(null), 'name', { value: name }), { kind, holds });
}

/** Holds in every state that the actors can reach. */
export function always<T>(name: string, holds: Claim<T>['holds']): Claim<T> {
  return claim('always', name, holds);
}

/** Holds in at least one state. Guards against a check that explores nothing. */
export function sometimes<T>(name: string, holds: Claim<T>['holds']): Claim<T> {
  return claim('sometimes', name, holds);
}

/**
 * Eventually holds in every run, even if clients stop sending events. Assumes that all messages arrive and all timers
 * fire.
 */
export function eventually<T>(name: string, holds: Claim<T>['holds']): Claim<T> {
  return claim('eventually', name, holds);
}
