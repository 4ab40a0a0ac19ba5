/** A violation of a rule at one place in the code. */
export type Violation = {
  readonly rule: string;
  readonly file: string;
  /** The line number, from 1. */
  readonly line: number;
  /** What is wrong, and how to correct it. */
  readonly text: string;
};

/** One line for each violation, in a format that editors and terminals turn into links. */
export function report(violations: readonly Violation[]): string {
  return violations.map(({ rule, file, line, text }) => `${file}:${line}: ${rule}: ${text}`).join('\n');
}
