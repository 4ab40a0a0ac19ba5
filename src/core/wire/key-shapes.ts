import { ENCODINGS } from '../../../machines/register/values.ts';
import { parseJson } from '../../../machines/util/parse-json.ts';
import { isBytes } from './key-bytes.ts';
import { decodeKey, type KeyItem, valueBytesOf, valueIdOf } from './key-item.ts';
import { encodeRecord, PageReader } from './key-page.ts';
import { type Fields, isCount, isStorable } from './values.ts';

/**
 * The shapes of keys in log entries and snapshots. Each follower checks every entry, so they are checked by hand: see
 * field-checks.ts.
 */

/** Whether this is a 64-bit integer other than 0, in decimal. */
export function isLeaseId(id: unknown): id is string {
  return (
    typeof id === 'string' && /^-?[1-9]\d{0,18}$/.test(id) && BigInt.asIntN(64, BigInt(id)) === BigInt(id)
  );
}

/** Whether a value fits its encoding, and has a valid lease or none. */
export function isWritable({ value, encoding = null, lease = null }: Fields): boolean {
  if (lease !== null && !isLeaseId(lease)) return false;
  if (encoding === null) return isStorable(value);
  if (typeof value !== 'string') return false;
  if (encoding === 'binary') return isBytes(value);
  if (encoding === 'base64') return value.length % 4 === 0 && /^[A-Za-z\d+/]*={0,2}$/.test(value);
  return encoding === 'json' ? isStorable(parseJson(value)) : encoding === 'text';
}

/** Whether this is a `KeyItem`. */
export function isKeyItem(list: unknown): boolean {
  if (!Array.isArray(list)) return false;
  const item = list as unknown as KeyItem;
  const { written, value, created, version, lease, encoding } = decodeKey(item);
  const valueId = valueIdOf(item);
  if (!isCount(written) || !isCount(created) || !isCount(version)) return false;
  if (valueId === undefined) return isWritable({ value, lease, encoding });
  const isEncoding = encoding === null || ENCODINGS.includes(encoding);
  return isCount(valueId) && isCount(valueBytesOf(item)) && isEncoding && isWritable({ value, lease });
}

/** Whether this is a `KeyPage` whose keys ascend from `start` on. */
export function isKeyPage(page: unknown, start: string): boolean {
  if (typeof page !== 'string' || !isBytes(page)) return false;
  try {
    const reader = new PageReader(page);
    let lowestKey = start;
    let encoded = '';
    for (let record = 0; record < reader.count; record += 1) {
      const key = reader.keyAt(record);
      const item = reader.itemAt(record);
      if (key < lowestKey || !isKeyItem(item)) return false;
      lowestKey = `${key}\0`;
      encoded += encodeRecord(key, item);
    }
    return encoded === page;
  } catch {
    return false;
  }
}
