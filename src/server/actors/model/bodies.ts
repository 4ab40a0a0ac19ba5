import { fromJson, type Json } from '../../../../machines/util/index.ts';
import { revive } from '../../../client/wire/rich-json.ts';
import { asObject } from '../../../core/util/index.ts';
import { type Fields, findJsonFault, nestsTooDeep } from '../../../core/wire/index.ts';
import { malformed } from '../../util/http-error.ts';
import type { Codec } from './values.ts';

/** Parsers for the body of a request, which throw `HttpError` 400. The executor runs them for a large import. */

/** A value as the codec has encoded it, or the whole body of the request that has it, with or without `$types`. */
export type ValueText = { readonly text: string; readonly format: 'encoded' | 'json' | 'rich' };

/** Returns an event or an input for a schema or the `authorize` hook. The node has checked the body already. */
export function decodeField(codec: Codec, { text, format }: ValueText, field: 'event' | 'input'): unknown {
  if (format === 'encoded') return codec.decode(text);
  const body = (format === 'rich' ? reviveBody(fromJson(text), false) : fromJson(text)) as Fields;
  // A body with a type is the event itself.
  return field === 'event' && body.type !== undefined ? body : body[field];
}

/** Parses JSON. Rejects values that cannot be stored exactly, such as numbers that would lose precision. */
export function parseBody(body: unknown): Json {
  if (typeof body !== 'string' || body === '') throw malformed('the body is empty; it must be a JSON value');
  if (nestsTooDeep(body)) throw malformed('the body is nested too deeply');
  let value: unknown;
  try {
    value = fromJson(body);
  } catch (error) {
    throw malformed(`the body is not JSON: ${(error as Error).message}`);
  }
  const fault = findJsonFault(body, value, 'the body');
  if (fault !== null) throw malformed(fault);
  return value as Json;
}

/** Revives the dates, maps and so on that a body lists in `$types`, in place. */
export function reviveBody(body: unknown, mayBeExport: boolean): unknown {
  // An export holds its rich values a second time, in exact form. The import restores from there whatever the limits
  // make this function skip, so a fault is no error.
  const isExport = mayBeExport && asObject(asObject(asObject(body).snapshot).actorum).values !== undefined;
  const onFault = (entry: unknown, { message }: Error) => {
    if (isExport) return;
    throw malformed(`the type ${JSON.stringify(entry).slice(0, 200)} does not fit: ${message.slice(0, 300)}`);
  };
  // A body can name 40,000 errors. Capturing their stacks is slow, and would show only this function.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return revive(body, { onFault, isExport });
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}
