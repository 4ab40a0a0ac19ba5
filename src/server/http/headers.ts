import type { IncomingMessage } from 'node:http';
import type { FastifyRequest } from 'fastify';
import type { Bytes } from '../../../machines/register/index.ts';
import { excerpt } from '../../../machines/util/index.ts';
import { parseEtag } from '../../client/wire/etags.ts';
import { escapeKey } from '../../client/wire/idempotency.ts';
import { isLeaseId } from '../../core/wire/index.ts';
import { malformed } from '../util/http-error.ts';
import { type IdempotencyKey, isPlainKey } from '../wire/operations.ts';

/** Parsers for the path, query and headers of a request. They throw an `HttpError` that names what is wrong. */

/** The maximum lengths of a key and of an actor id, in UTF-8 bytes. Longer ones get 400. */
export const KEY_LIMIT_BYTES = 8192;
const ID_LIMIT_BYTES = 1024;
/** The default of Node.js, plus space for the two percent-encoded keys in the URL of a list. */
export const HEADER_LIMIT_BYTES = 16 * 1024 + 2 * 3 * KEY_LIMIT_BYTES;

const IDEMPOTENCY_KEY_LIMIT = 255;

/** The size of the request line and the headers in bytes, with the usual spaces and line ends. */
export function measureHead({ method = '', url = '', rawHeaders }: IncomingMessage): number {
  const lineBytes = method.length + url.length + '  HTTP/1.1\r\n\r\n'.length;
  return rawHeaders.reduce((bytes, text) => bytes + text.length + 2, lineBytes);
}

/** Returns the percent-decoded part of the path between `prefix` and `suffix`. It may contain unescaped slashes. */
export function parseKey(
  request: FastifyRequest,
  prefix: string,
  suffix = '',
  name: 'key' | 'id' = 'key',
): string {
  const { url } = request;
  const end = url.indexOf('?');
  if (!url.startsWith(prefix))
    throw malformed(`write the path as ${prefix}…, without a host and without escapes in it`);
  const encoded = url.slice(prefix.length, (end < 0 ? url.length : end) - suffix.length);
  let key: string;
  try {
    key = encoded.includes('%') ? decodeURIComponent(encoded) : encoded;
  } catch {
    throw malformed(`the key ${JSON.stringify(encoded)} is not percent-encoded UTF-8`);
  }
  return checkKey(key, name);
}

/** Validates a key or an actor id, and returns it. */
export function checkKey(key: string, name: 'key' | 'id'): string {
  const limit = name === 'key' ? KEY_LIMIT_BYTES : ID_LIMIT_BYTES;
  if (key === '') throw malformed(`the ${name} is empty; it must have 1 to ${limit} bytes`);
  if (key === '.' || key === '..') {
    throw malformed(
      `the ${name} is ${JSON.stringify(key)}, which clients remove from URLs; choose another one`,
    );
  }
  // A UTF-16 code unit takes at most three bytes in UTF-8, so short keys need no byte count.
  if (3 * key.length <= limit) return key;
  const bytes = Buffer.byteLength(key);
  if (bytes <= limit) return key;
  throw malformed(`the ${name} has ${bytes} bytes; at most ${limit} are allowed`);
}

/**
 * Returns the query parameters. Rejects any that are not in `names`, because ignoring a misspelled filter
 * would select everything.
 * @param keyNames the parameters that are keys, and so may be any bytes. All others must be UTF-8
 */
export function parseQuery<const Name extends string>(
  { query, url }: FastifyRequest,
  names: readonly Name[],
  keyNames: readonly string[] = [],
): { readonly [name in Name]?: string } {
  if (!url.includes('?')) return query as never;
  for (const [name, value] of Object.entries(query as object)) {
    if (!names.includes(name.replace(/^where\..*/s, 'where.NAME') as Name)) {
      const allowed =
        names.length === 0 ? 'this request takes none' : `the parameters are ${names.join(', ')}`;
      throw malformed(`there is no parameter ${JSON.stringify(name)}; ${allowed}`);
    }
    if (typeof value !== 'string') throw malformed(`${name} is given twice`);
  }
  if (url.includes('%')) checkEncoding(url.slice(url.indexOf('?') + 1), keyNames);
  return query as never;
}

/** Fastify leaves a parameter encoded if it cannot decode it, so that `%FC` and `%25FC` would be the same text. */
function checkEncoding(query: string, keyNames: readonly string[]): void {
  for (const pair of query.split('&')) {
    const isKey = keyNames.some((name) => pair.startsWith(`${name}=`));
    try {
      decodeURIComponent(isKey ? pair.replace(/%[\da-f]{2}/gi, '_') : pair);
    } catch {
      throw malformed(
        `the parameter ${excerpt(pair, 100)} is not percent-encoded${isKey ? '' : ' UTF-8'}; write % as %25, and ü as %C3%BC`,
      );
    }
  }
}

/** Parses a query parameter that is `true` or `false`. It is false if it is absent. */
export function parseFlag(text: string | undefined, name: string): boolean {
  if (text === undefined || text === 'true' || text === 'false') return text === 'true';
  throw malformed(`${name} is ${JSON.stringify(text)}; it takes true or false`);
}

/** Returns the bytes of a query parameter, which need not be UTF-8. They are empty if the parameter is absent. */
export function parseKeyParameter({ url }: FastifyRequest, name: string): Bytes {
  const decode = (text: string) =>
    text
      .replaceAll('+', ' ')
      .replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));
  const pairs = url
    .slice(url.indexOf('?') + 1)
    .split('&')
    .map(decode);
  return pairs.find((pair) => pair.startsWith(`${name}=`))?.slice(name.length + 1) ?? '';
}

export function parseLeaseId(text: string): string {
  if (isLeaseId(text)) return text;
  throw malformed(
    `the lease is ${JSON.stringify(text)}; it must be the decimal id that POST /leases has returned`,
  );
}

/** Parses a log index from a header or a query parameter; null if it is absent. */
export function parseIndex(text: unknown, name: string): number | null {
  if (text === undefined || text === '') return null;
  const index = typeof text === 'string' && /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(index)) return index;
  throw malformed(
    `${name} is ${JSON.stringify(text)}; it must be a whole number, such as an index from an earlier response`,
  );
}

/** The log index after which a stream starts. `signature` proves that the client has seen it, and may be empty. */
export type Cursor = { readonly index: number; readonly signature: string };

/** Parses a stream position: a plain log index, or a signed cursor from an earlier response. Null if it is absent. */
export function parseCursor(text: unknown, name: string): Cursor | null {
  const [, digits = text, signature = ''] = /^(\d+)\.(0{17}\d{1,20})$/.exec(String(text)) ?? [];
  const index = parseIndex(digits, name);
  return index === null ? null : { index, signature };
}

/**
 * Parses the `Idempotency-Key` header. Returns null if the request has none.
 *
 * A client may number its requests: `Idempotency-Key: CLIENT-17`. By also sending `Idempotency-Floor: 12`, it promises
 * never to retry a request numbered below 12. The cluster can then discard the stored responses to those requests
 * immediately, instead of keeping them for an hour.
 */
export function parseIdempotencyHeaders({ headers }: FastifyRequest): IdempotencyKey | null {
  const name = headers['idempotency-key'];
  return name === undefined
    ? null
    : parseIdempotencyKey(name, parseIndex(headers['idempotency-floor'], 'Idempotency-Floor'));
}

/**
 * Parses an idempotency key. `ackedBelow` is the value of the `Idempotency-Floor` header, if there is one.
 * @see parseIdempotencyHeaders
 */
export function parseIdempotencyKey(name: unknown, ackedBelow: number | null = null): IdempotencyKey {
  if (typeof name !== 'string' || name === '' || countCharacters(name) > IDEMPOTENCY_KEY_LIMIT) {
    throw malformed(`Idempotency-Key must have 1 to ${IDEMPOTENCY_KEY_LIMIT} characters`);
  }
  if (ackedBelow === null) return { clientId: escapeKey(name), number: 0, ackedBelow: 0 };
  const cut = name.lastIndexOf('-') + 1;
  const digits = name.slice(cut);
  if (cut < 2 || !/^\d{1,15}$/.test(digits) || Number(digits) < ackedBelow) {
    throw malformed('with Idempotency-Floor: N, Idempotency-Key must be a name, a dash and a number from N');
  }
  return { clientId: name.slice(0, cut), number: Number(digits), ackedBelow };
}

/** Returns the length of an idempotency key, counting each `%XXXX` escape as one character. */
function countCharacters(name: string): number {
  return name.length <= IDEMPOTENCY_KEY_LIMIT ? name.length : name.replace(/%[\da-f]{4}/g, '%').length;
}

/**
 * Scopes a numbered idempotency key (`CLIENT-17`) to one actor or key, by prefixing its client id with `target`. This
 * is needed for clients that the `authorize` hook restricts. Otherwise an attacker could guess a victim's client id,
 * and interfere with the victim's requests, even those to actors that the attacker may not access.
 */
export function scopeNumberedKey(target: string, key: IdempotencyKey): IdempotencyKey {
  return isPlainKey(key) ? key : { ...key, clientId: `${target}\n${key.clientId}` };
}

/** Parses a header with a list of ETags into log indexes, or `*`. */
export function parseEtags(header: string | undefined, name: string): readonly number[] | '*' | null {
  if (header === undefined) return null;
  const text = header.trim();
  if (text === '*') return '*';
  return text.split(',').map((part) => {
    const version = parseEtag(part);
    if (version !== null) return version;
    throw malformed(`${name} is ${JSON.stringify(header)}; it must be an ETag such as "17", or *`);
  });
}

export function etag(index: number): string {
  return `"${index}"`;
}

/** Whether the client asks for a stream of server-sent events. */
export function wantsEvents({ method, headers, url }: FastifyRequest): boolean {
  if (method === 'POST') return url === '/actors';
  return method === 'GET' && /\btext\/event-stream\b/i.test(headers.accept ?? '');
}
