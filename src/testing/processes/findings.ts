import { formatMoment } from '../../util/format.ts';
import type { HistoryEvent } from '../histories/index.ts';

/** A failure that makes a run invalid, even if its history is linearizable. */
export type Finding = {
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
export function describeFinding({ timeMs, node, text }: Finding): string {
  return `at ${formatMoment(timeMs).trim()}: ${node} ${text}`;
}

const KEPT_OF_A_KIND = 3;

/** Counts all findings and keeps the first few of each kind and node, so that memory stays bounded. */
export class Findings {
  readonly kept: Finding[] = [];
  /** Unusual behaviour that Maelstrom allows, and that the author of a node may not know: the first of each kind. */
  readonly notes: string[] = [];
  /** The number of all findings, also of those that were not kept. */
  count = 0;
  readonly #counts = new Map<string, number>();
  /** The first malformed reply to each type of request, by the first two words of its text. */
  readonly #tolerated = new Map<string, Finding>();

  /** @returns whether the finding was kept */
  add(finding: Finding): boolean {
    this.count += 1;
    const place = `${finding.kind} ${finding.node}`;
    const earlier = this.#counts.get(place) ?? 0;
    this.#counts.set(place, earlier + 1);
    if (earlier >= KEPT_OF_A_KIND) return false;
    this.kept.push(finding);
    return true;
  }

  /** Takes a malformed reply that becomes a note, unless `requireEachKind` makes it a finding. */
  tolerate(finding: Finding): void {
    // The text begins with "replied to" and the type of the request.
    const about = finding.text.split(' ', 3).join(' ');
    if (!this.#tolerated.has(about)) this.#tolerated.set(about, finding);
  }

  /**
   * Adds a finding for each kind of operation that never succeeded, or whose final read was malformed.
   * @param always if false, only a kind with a malformed reply must succeed
   */
  requireEachKind(history: readonly HistoryEvent[], always: boolean): void {
    const best = new Map<string, HistoryEvent>();
    for (const event of history) {
      const kind = event.f.replace(/^final_/, '');
      if (event.process !== 'nemesis' && event.type !== 'invoke' && best.get(kind)?.type !== 'ok')
        best.set(kind, event);
    }
    // Without its final read, the state of a node would stay unchecked.
    const isUnread = history.some(({ f, error }) => f === 'final_read' && error === 'malformed reply');
    for (const [kind, { type, node = '', timeMs, error }] of best) {
      const malformed = this.#tolerated.get(`replied to ${kind}`);
      if (!always && malformed === undefined) continue;
      const text = `served no ${kind}, nor did any other node; the last one ended with: ${error}`;
      if (type !== 'ok' || (kind === 'read' && isUnread))
        this.add(malformed ?? { kind: 'no-success', node, timeMs, text });
      else if (malformed)
        this.notes.push(`counted as no reply, as in Maelstrom: ${malformed.node} ${malformed.text}`);
    }
  }

  /** @param text the part before the first colon identifies the kind */
  mention(node: string, text: string): void {
    const [kind = ''] = text.split(':');
    if (this.notes.some((note) => note.includes(kind))) return;
    this.notes.push(`${node} ${text}`);
  }
}
