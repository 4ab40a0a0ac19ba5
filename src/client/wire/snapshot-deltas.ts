import { fromJson } from '../../../machines/util/parse-json.ts';
import { hash } from '../../core/util/hash.ts';

/**
 * The parts of a delta-encoded stream that nodes and clients share. In place of a snapshot, such a stream may send a JSON
 * array that builds its text from the previous one. A new connection never refers to a snapshot of an earlier one.
 */

/** A client that lists this type in `Accept` gets deltas. */
export const DELTA_JSON = 'application/vnd.actorum.delta+json';

/** A text that both sides have before a stream's first snapshot. */
export type DeltaBase = { readonly text: string; readonly hash: number };

/** Resending a shorter context costs a node less than reading it again. */
const MIN_BASE_LENGTH = 4096;

/** Derives a base from the parsed response to a read. Returns undefined if its context is short. */
export function deriveBase({ context = null }: { readonly context?: unknown }): DeltaBase | undefined {
  const text = JSON.stringify(context);
  return text.length < MIN_BASE_LENGTH ? undefined : { text, hash: hash(0, text) };
}

/** Returns the text of a snapshot, given the previous one and what the stream has sent: a delta or the whole text. */
export function expandSnapshot(previous: string, sent: string): string {
  if (!sent.startsWith('[')) return sent;
  const pieces = fromJson(sent) as readonly (string | readonly [from: number, to: number])[];
  return pieces.map((piece) => (typeof piece === 'string' ? piece : previous.slice(...piece))).join('');
}
