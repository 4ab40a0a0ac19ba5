import * as v from 'valibot';
import type { Json } from '../../machines/json.ts';
import { hasLog, type Workload } from '../../machines/operations.ts';
import { ADMIN_OPERATIONS, ANY_JSON, type Operations, type Protocol } from './messages.ts';
import { bytesOfJson, isFields, KEY_LIMIT_BYTES } from './values.ts';

/**
 * The requests of a handler (`src/maelstrom/handlers/`): the schemas of the fields, by the type of the request. The message of
 * each schema completes "must be …". A schema does not transform its value.
 */
export type Calls = { readonly [type: string]: { readonly [field: string]: v.GenericSchema<unknown, Json> } };

/** The protocol of a handler. A cluster with a log also serves its operators. */
export function protocolOf(workload: Workload, calls: Calls): Protocol {
  const own: Operations = new Map(
    Object.entries(calls).map(([type, fields]) => {
      const asCall = (body: { [field: string]: Json }) => ({
        type: 'call' as const,
        body: { type, ...body },
      });
      return [type, v.pipe(v.object(fields), v.transform(asCall))] as const;
    }),
  );
  return { workload, operations: hasLog(workload) ? new Map([...own, ...ADMIN_OPERATIONS]) : own };
}

const SHORT = `at most ${KEY_LIMIT_BYTES} bytes as JSON`;

function isShort<T>(key: T): boolean {
  return bytesOfJson(key) <= KEY_LIMIT_BYTES;
}

/** A value that names a part of the state: a key, or an element of a set. */
export const KEY = v.pipe(ANY_JSON, v.check(isShort<Json>, `a value of ${SHORT}`));
/** A key that is a string. */
export const TEXT_KEY = v.pipe(v.string('a string'), v.check(isShort<string>, `a string of ${SHORT}`));

/** An integer from `min` that a double holds exactly. */
export function integerFrom(min: number) {
  const holds = (value: unknown) => Number.isSafeInteger(value) && (value as number) >= min;
  return v.custom<number>(holds, `an integer from ${min} to ${Number.MAX_SAFE_INTEGER}`);
}

/** An object whose keys the client chooses. Unlike `v.record`, it keeps a key named `__proto__`. */
export function objectOf<T extends Json>(rule: string, isMember: (value: unknown) => boolean) {
  return v.pipe(
    v.custom<{ readonly [key: string]: T }>(
      (value) => isFields(value) && Object.values(value).every(isMember),
      rule,
    ),
    v.check((value) => Object.keys(value).every(isShort), `an object whose keys have ${SHORT}`),
  );
}
