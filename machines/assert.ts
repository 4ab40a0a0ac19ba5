/** Thrown when a protocol invariant is violated. The node must stop before it returns a wrong result. */
export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation';
}

/**
 * Asserts an invariant, even in production.
 *
 * @param explain returns the values for the error message; called only if the rule is broken
 * @throws InvariantViolation when `holds` is false
 */
export function invariant(holds: boolean, rule: string, explain?: () => unknown): asserts holds {
  if (holds) return;
  throw new InvariantViolation(explain === undefined ? rule : `${rule}: ${JSON.stringify(explain())}`);
}
