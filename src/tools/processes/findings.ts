import { formatMoment } from '../../core/util/format.ts';
import type { HistoryEvent } from '../histories/index.ts';

/** A failure that makes a run invalid, even if its history is linearizable. */
export type ProcessFinding = {
  /**
   * start: the process did not respond to init. crash: it ended later. protocol: Maelstrom would reject its output.
   * progress: the node did not recover. workload: it does not support the requests of the workload.
   * no-success: all operations of one kind failed or timed out. not-converged: the nodes kept different data.
   */
  readonly kind: 'start' | 'crash' | 'protocol' | 'progress' | 'workload' | 'no-success' | 'not-converged';
  readonly node: string;
  readonly timeMs: number;
  readonly text: string;
};

/** `at 5.4 s: n2 exited with status 3`. */
export function describeFinding({ timeMs, node, text }: ProcessFinding): string {
  return `at ${formatMoment(timeMs).trim()}: ${node} ${text}`;
}

const KEPT_OF_A_KIND = 3;

/** Counts all findings and keeps the first few of each kind and node, so that memory stays bounded. */
export class ProcessFindings {
  readonly kept: ProcessFinding[] = [];
  /** Unusual behaviour that Maelstrom allows, and that the author of a node may not know: the first of each kind. */
  readonly notes: string[] = [];
  /** The number of all findings, also of those that were not kept. */
  count = 0;
  readonly #counts = new Map<string, number>();

  /** @returns whether the finding was kept */
  add(finding: ProcessFinding): boolean {
    this.count += 1;
    const place = `${finding.kind} ${finding.node}`;
    const earlier = this.#counts.get(place) ?? 0;
    this.#counts.set(place, earlier + 1);
    if (earlier >= KEPT_OF_A_KIND) return false;
    this.kept.push(finding);
    return true;
  }

  /** Adds a finding for each kind of operation that never succeeded. */
  requireEachKind(history: readonly HistoryEvent[]): void {
    const best = new Map<string, HistoryEvent>();
    for (const event of history) {
      const kind = event.f.replace(/^final_/, '');
      if (event.process !== 'nemesis' && event.type !== 'invoke' && best.get(kind)?.type !== 'ok')
        best.set(kind, event);
    }
    for (const [kind, { type, node = '', timeMs, error }] of best) {
      // A malformed reply is a finding already.
      if (type === 'ok' || error === 'malformed reply') continue;
      const text = `served no ${kind}, nor did any other node; the last one ended with: ${error}`;
      this.add({ kind: 'no-success', node, timeMs, text });
    }
  }

  /** @param text the part before the first colon identifies the kind */
  mention(node: string, text: string): void {
    const [kind = ''] = text.split(':');
    if (this.notes.some((note) => note.includes(kind))) return;
    this.notes.push(`${node} ${text}`);
  }
}
