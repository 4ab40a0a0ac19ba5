import type { Contradiction } from './contradictions.ts';
import { clientOf, type RecordedOperation } from './operations.ts';
import type { Verdict } from './search.ts';

/** An anomaly with the operations that show it. Its `type` is a name such as `lost-write` or `G1c`. */
export type Problem = Contradiction & { readonly type: string };

/** The result fields shared by the id, set, counter, log and transaction checkers. */
export type CheckResult = {
  /** `unknown` means that the history has too little information for a verdict. */
  readonly verdict: Verdict;
  /** How often each type of anomaly was found. */
  readonly counts: { readonly [type: string]: number };
  /** The first few anomalies of each type. */
  readonly problems: readonly Problem[];
  /** Suspicious behaviour that does not change the verdict: one sentence for each kind. */
  readonly notes: readonly string[];
};

/** An operation that shows an anomaly, with a few words on the part of it that matters. */
export type Evidence = readonly [operation: RecordedOperation, label: string];

const KEPT_OF_A_TYPE = 3;

/** Counts anomalies, and describes only the first few of each type. */
export class Problems {
  readonly #counts: { [type: string]: number } = {};
  readonly #kept: Problem[] = [];
  readonly #notes = new Map<string, string>();

  add(type: string, describe: () => Contradiction): void {
    const earlier = this.#counts[type] ?? 0;
    this.#counts[type] = earlier + 1;
    if (earlier < KEPT_OF_A_TYPE) this.#kept.push({ type, ...describe() });
  }

  note(kind: string, describe: () => string): void {
    if (!this.#notes.has(kind)) this.#notes.set(kind, describe());
  }

  /** @param showsEnough whether a history without anomalies is `ok` */
  result(showsEnough: boolean): CheckResult {
    const verdict = this.#kept.length > 0 ? 'illegal' : showsEnough ? 'ok' : 'unknown';
    return { verdict, counts: this.#counts, problems: this.#kept, notes: [...this.#notes.values()] };
  }
}

/** A contradiction between one operation and some others. An operation that is given twice keeps its last label. */
export function contradiction(title: string, others: readonly Evidence[], culprit: Evidence): Contradiction {
  const all = [...new Map([...others, culprit])].sort(([a], [b]) => a.invocation.index - b.invocation.index);
  return {
    title,
    text: [`${title}.`, ...all.map(([operation, label]) => `  ${label}  (${originOf(operation)})`)].join(
      '\n',
    ),
    operations: all.map(([operation]) => operation),
    labels: all.map(([, label]) => label),
    culprits: [culprit[0]],
  };
}

/** `client c3 at n1, 120.5 to 122.0 ms, event 17` */
export function originOf(operation: RecordedOperation, when?: string): string {
  const { outcome, invocation, completion } = operation;
  const end = outcome === 'info' ? 'ms' : `to ${completion?.timeMs.toFixed(1)} ms`;
  const remark = { ok: '', fail: ', failed', info: ', outcome unknown' }[outcome];
  const at = invocation.node === undefined ? '' : ` at ${invocation.node}`;
  if (when !== undefined) return `${clientOf(operation)}${at}, ${when}${remark}`;
  return `${clientOf(operation)}${at}, ${invocation.timeMs.toFixed(1)} ${end}${remark}, event ${invocation.index}`;
}
