import * as v from 'valibot';
import type { Json } from '../../../machines/util/index.ts';
import { isLeaseId, isTextOfBytes, textToBytes } from '../../core/wire/index.ts';
import { MAX_STEPS, OPERATORS } from '../wire/transactions.ts';
import { KEY_LIMIT_BYTES } from './headers.ts';

/** The schemas that validate request bodies. The OpenAPI document is derived from them. */

const bytes = (least: number) =>
  v.message(
    v.pipe(
      v.string(),
      v.check(isTextOfBytes),
      v.transform(textToBytes),
      v.minLength(least),
      v.maxLength(KEY_LIMIT_BYTES),
    ),
    `a string of ${least} to ${KEY_LIMIT_BYTES} bytes`,
  );
const count = v.optional(
  v.message(v.pipe(v.number(), v.safeInteger(), v.integer(), v.minValue(0)), 'a whole number'),
);
const lease = v.optional(
  v.nullable(v.message(v.pipe(v.string(), v.check<string>(isLeaseId)), 'the id of a lease, as a string')),
);
const value = v.custom<Json>(() => true);
const key = v.optional(bytes(1));
const object = <Entries extends v.ObjectEntries>(entries: Entries) =>
  v.strictObject(entries, `the fields ${Object.keys(entries).join(', ')}`);
const list = <Item extends v.GenericSchema>(item: Item) =>
  v.optional(v.pipe(v.array(item, 'a list'), v.maxLength(MAX_STEPS, `at most ${MAX_STEPS} items`)), []);

export const COMPARISON = object({
  key,
  prefix: v.optional(bytes(0)),
  operator: v.optional(v.picklist(OPERATORS, `one of ${OPERATORS.join(' ')}`), '='),
  index: count,
  created: count,
  version: count,
  lease,
  value: v.optional(value),
});
export const STEP = v.variant(
  'type',
  [
    object({
      type: v.literal('get'),
      key,
      prefix: v.optional(bytes(0)),
      limit: count,
      contenders: v.optional(v.boolean('true or false')),
    }),
    object({ type: v.literal('put'), key: bytes(1), value, lease }),
    object({ type: v.literal('delete'), key, prefix: key }),
  ],
  'the type get, put or delete',
);
export const TRANSACTION = object({ compare: list(COMPARISON), success: list(STEP), failure: list(STEP) });

const NAMES = v.optional(v.array(v.string()), []);
/** The body of `POST /members` on the conflict store. */
export const MEMBERS_CHANGE = v.pipe(
  v.strictObject({ add: NAMES, remove: NAMES }),
  v.check(({ add, remove }) => add.length + remove.length > 0 && !add.some((name) => remove.includes(name))),
);
