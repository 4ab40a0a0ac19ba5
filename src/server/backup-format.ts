import { isFields } from '../protocol/values.ts';
import type { Stored } from '../replica/actor-type.ts';
import { keyOf, STRING_KEYS } from '../replica/raft/key-registers.ts';
import type { ServedNode, StoredItem } from './served-node.ts';

/**
 * A backup: all keys at one index of the log, as lines of JSON. The first line names the format, the last one the number
 * of keys, so that a backup that was cut off is recognised.
 */

const FORMAT = { format: 'actorum-backup', version: 1 } as const;
/** A node with the user's machines sends this header with a backup. */
export const OMITS_HEADER = 'actorum-omits';
/** Lines are sent in pieces of about this length. */
const PIECE_LENGTH = 64 * 1024;

/** The backup of a node's present state, in pieces. */
export function* backupOf(node: ServedNode): Generator<string, void> {
  const { index, items: frozen } = node.snapshot();
  const items = Array.from(frozen.scan(STRING_KEYS), ([name, stored]) => ({
    key: keyOf(name),
    index: (stored as Stored)[0],
    value: (stored as Stored)[1],
  }));
  frozen.close();
  let piece = `${JSON.stringify({ ...FORMAT, cluster: node.invitation().cluster, index })}\n`;
  let keys = 0;
  for (const { key, value, index: written } of items) {
    piece += `${JSON.stringify({ key, value, index: written })}\n`;
    keys += 1;
    if (piece.length < PIECE_LENGTH) continue;
    yield piece;
    piece = '';
  }
  yield `${piece}${JSON.stringify({ keys })}\n`;
}

/**
 * Reads the lines of a backup.
 * @throws Error at a line that does not belong there, and when the end is missing
 */
export async function* itemsIn(lines: AsyncIterable<string>): AsyncGenerator<StoredItem, void> {
  let number = 0;
  let end: unknown;
  for await (const line of lines) {
    number += 1;
    const fields = parse(line);
    if (number === 1) {
      if (fields?.format !== FORMAT.format) throw new Error('this is no backup of actorum');
      if (fields.version === FORMAT.version) continue;
      throw new Error(`the backup has version ${fields.version}, and this program reads ${FORMAT.version}`);
    }
    if (end !== undefined || fields === null) throw new Error(`line ${number} of the backup is damaged`);
    if (typeof fields.key === 'string') yield fields as unknown as StoredItem;
    else end = fields.keys;
  }
  if (number === 0) throw new Error('the backup is empty');
  if (end !== number - 2) throw new Error(`the backup is incomplete: it ends after line ${number}`);
}

function parse(line: string): { readonly [name: string]: unknown } | null {
  try {
    const value: unknown = JSON.parse(line);
    return isFields(value) ? value : null;
  } catch {
    return null;
  }
}
