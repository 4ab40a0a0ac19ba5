import {
  type DescField,
  type DescMessage,
  type JsonValue,
  type Message,
  ScalarType,
  fromJson as toMessage,
} from '@bufbuild/protobuf';
import { excerpt, fromJson } from '../../../machines/util/index.ts';
import { isFields } from '../../core/wire/index.ts';
import { MAX_DEPTH } from './requests.ts';

/** Either alphabet, with or without padding. As in Go, line breaks may stand anywhere. */
const BASE64 = /^[\w+/\r\n-]*(?:=[=\r\n]*)?$/;
const WHOLE_NUMBER = /^-?\d+$/;

/**
 * Parses a request of the JSON gateway. As in etcd, unknown fields are ignored, and a known field must have a valid value.
 * @throws Error that names the field
 */
export function parseRequest(schema: DescMessage, text: string): Message {
  // A lease id may come as a number that a double cannot hold. No string of these messages contains a colon.
  const exact = text.replace(/:\s*(-?\d{16,19})(?=\s*[,}])/g, ':"$1"');
  // The library's `ignoreUnknownFields` would also take an unknown name of an enum for its first value.
  return toMessage(schema, keepKnownFields(schema, fromJson(exact), 0) as JsonValue, {
    recursionLimit: MAX_DEPTH,
  });
}

function keepKnownFields(schema: DescMessage, json: unknown, depth: number): unknown {
  if (!isFields(json) || depth > MAX_DEPTH) return json;
  const known: { [name: string]: unknown } = {};
  for (const [name, value] of Object.entries(json)) {
    const field = schema.fields.find((one) => one.name === name || one.jsonName === name);
    if (field === undefined) continue;
    const read = (item: unknown) =>
      field.message === undefined
        ? checkScalar(field, item)
        : keepKnownFields(field.message, item, depth + 1);
    known[name] = Array.isArray(value) ? value.map(read) : read(value);
  }
  return known;
}

/** Refuses what the library would read as another value: it skips spaces in Base64, takes "" for 0, and rounds. */
function checkScalar(field: DescField, value: unknown): unknown {
  const refuse = (allowed: string) =>
    new Error(`${field.name} is ${excerpt(value, 60)}; it takes ${allowed}`);
  if (value === null) return value;
  const names = field.enum?.values.map(({ name }) => name);
  if (names !== undefined && typeof value === 'string' && !names.includes(value))
    throw refuse(names.join(', '));
  if (field.scalar === ScalarType.BYTES && typeof value === 'string' && !BASE64.test(value))
    throw refuse('Base64');
  const isWhole = typeof value === 'string' ? WHOLE_NUMBER.test(value) : Number.isSafeInteger(value);
  if ((field.scalar === ScalarType.INT64 || field.scalar === ScalarType.UINT64) && !isWhole)
    throw refuse('a whole number in decimal digits');
  return value;
}
