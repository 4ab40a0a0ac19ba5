/** Thrown when a protocol invariant is violated. The node must stop before it returns a wrong result. */
export class InvariantViolation extends Error {
  override readonly name = 'InvariantViolation';
  readonly rule: string;
  /** A sentence that says how the rule was broken, or the values involved. */
  readonly evidence: unknown;

  constructor(rule: string, evidence?: unknown) {
    const text = typeof evidence === 'string' ? evidence : JSON.stringify(evidence);
    super(text === undefined ? rule : `${rule}: ${text}`);
    this.rule = rule;
    this.evidence = evidence;
  }
}

/**
 * Asserts an invariant, even in production.
 *
 * @param explain returns a sentence or the values for the error message; called only if the rule is broken
 * @throws InvariantViolation when `holds` is false
 */
export function invariant(holds: boolean, rule: string, explain?: () => unknown): asserts holds {
  if (holds) return;
  throw new InvariantViolation(rule, explain?.());
}
