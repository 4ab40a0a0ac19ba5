import type * as v from 'valibot';
import type { Calls } from '../../protocol/calls.ts';
import type { WorkloadHandler } from '../../replica/handler.ts';

/** A handler, and the requests that it accepts. */
export type DefinedHandler = WorkloadHandler & { readonly requests: Calls };

/** The valid requests of these schemas. */
type RequestOf<C extends Calls> = {
  [T in keyof C]: { readonly type: T } & { readonly [F in keyof C[T]]: v.InferOutput<C[T][F]> };
}[keyof C];

/**
 * Joins a handler with the schemas of its requests. The node answers all other requests with error 10 or 12.
 * @param requests the fields of each type of request
 */
export function defineHandler<C extends Calls>(
  requests: C,
  handler: WorkloadHandler<RequestOf<C>>,
): DefinedHandler {
  return { ...(handler as unknown as WorkloadHandler), requests };
}
