/**
 * A property of a protocol or a scenario, made by `always`, `sometimes`, `eventually` or `eventuallyAlways`.
 * @typeParam T the snapshots of the nodes or actors, by their names
 * @typeParam Extra `{ down, history }` in a protocol, and the events in flight in a scenario
 */
export type Claim<T, Extra> = {
  /** An alias of `holds`, which lets TypeScript infer the types from the place where the property is used. */
  (snapshots: T, extra: Extra): boolean;
  readonly kind: 'always' | 'sometimes' | 'eventually' | 'eventuallyAlways';
  readonly name: string;
  readonly holds: (snapshots: T, extra: Extra) => boolean;
};

export function createClaim<T, E>(
  kind: Claim<T, E>['kind'],
  name: string,
  holds: Claim<T, E>['holds'],
): Claim<T, E> {
  return Object.assign(Object.defineProperty(holds.bind(null), 'name', { value: name }), { kind, holds });
}

/** Declares an invariant: a condition that must hold in every reachable state. */
export function always<T, E>(name: string, holds: Claim<T, E>['holds']): Claim<T, E> {
  return createClaim('always', name, holds);
}

/** Declares a condition that must hold in at least one state. It guards against a check that explores nothing. */
export function sometimes<T, E>(name: string, holds: Claim<T, E>['holds']): Claim<T, E> {
  return createClaim('sometimes', name, holds);
}

/**
 * Declares a liveness property: a condition that must become true at some moment.
 *
 * In a protocol, it must do so after any history of faults, once messages arrive promptly and timers fire when they are
 * due (Dwork, Lynch and Stockmeyer, "Consensus in the Presence of Partial Synchrony", 1988).
 *
 * In a scenario, it must do so in every run in which all events arrive and all timers fire.
 */
export function eventually<T, E>(name: string, holds: Claim<T, E>['holds']): Claim<T, E> {
  return createClaim('eventually', name, holds);
}

/**
 * Declares a condition that must become true, as with `eventually`, and then stay true, as convergence requires. Only
 * protocols can use it.
 */
export function eventuallyAlways<T, E>(name: string, holds: Claim<T, E>['holds']): Claim<T, E> {
  return createClaim('eventuallyAlways', name, holds);
}
