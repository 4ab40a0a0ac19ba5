/**
 * The error codes of Maelstrom that nodes use. After a definite error, the operation has not happened and never will.
 */
export const ERROR = {
  /** Indefinite: the operation may have been applied, or may still be applied later. */
  timeout: 0,
  /** Definite: unknown request type. */
  notSupported: 10,
  /** Definite: the node cannot carry out the operation at the moment. */
  temporarilyUnavailable: 11,
  /** Definite: the request is malformed. */
  malformedRequest: 12,
  /** Indefinite: an internal failure. */
  crash: 13,
  /** Definite: the request can never succeed in this state. */
  abort: 14,
  /** Definite: the key does not exist. */
  keyDoesNotExist: 20,
  /** Definite: the condition of the request does not hold, such as the expected value of a key. */
  preconditionFailed: 22,
} as const;

const DEFINITE_CODES: ReadonlySet<number> = new Set([1, 10, 11, 12, 14, 20, 21, 22, 30]);

/** Whether the operation has certainly not happened after an error with this code. */
export function isDefinite(code: number): boolean {
  return DEFINITE_CODES.has(code);
}
