import type * as v from 'valibot';
import type { Calls } from '../../protocol/calls.ts';
import type { Solution } from '../../replica/handler.ts';

/** A solution, and the requests that it accepts. */
export type DefinedSolution = Solution & { readonly requests: Calls };

/** The valid requests of these schemas. */
type RequestOf<C extends Calls> = {
  [T in keyof C]: { readonly type: T } & { readonly [F in keyof C[T]]: v.InferOutput<C[T][F]> };
}[keyof C];

/**
 * Joins a solution with the schemas of its requests. The node answers all other requests with error 10 or 12.
 * @param requests the fields of each type of request
 */
export function defineSolution<C extends Calls>(
  requests: C,
  solution: Solution<RequestOf<C>>,
): DefinedSolution {
  return { ...(solution as unknown as Solution), requests };
}
