import { canonical, fromJson, type Json } from '../../../machines/util/index.ts';
import type { TemporalData, TemporalValue } from '../../client/wire/temporal.ts';
import { hash } from '../../core/util/index.ts';
import { NATIVE, nameTemporal, TEMPORAL_NAMES, unescapeUrls } from '../actors/model/spelling.ts';
import { parseTagged } from '../actors/model/tagged-json.ts';
import { decodeTemporal } from '../actors/model/temporal.ts';
import { TAGGED_PREFIX } from '../actors/model/values.ts';
import type { ActorOperation } from '../wire/operations.ts';

/**
 * The hashes by which an idempotency key recognizes its request. A Temporal value counts as its text, which is all that
 * an older client sends. A stored record may also have the hash of any earlier release.
 */

type Hashes = Pick<ActorOperation, 'payloadHash' | 'formerPayloadHash' | 'formerPayloadHashes'>;

/** An encoded value, and what its hash covers: its fields in a fixed order. */
type Spelled = { readonly text: string; readonly sorted: string };

const TEMPORAL_VALUE = /\t\["~T","(\w+)",0,\t([^\t]*)\t\]\t/g;
/** The marks that only escape strings and field names which begin like a tag. */
const ESCAPES = /\t(?:~~|"~":1,)\t/g;

/**
 * Hashes a call's payload, and the input of a `send`, as the caller gave them: a schema may add varying defaults.
 * @param ownName the name under which `meta.classes` has `Temporal`
 */
export function hashPayloads(payload: string, input: string | undefined, ownName = NATIVE): Hashes {
  const given = input === undefined ? [payload] : [payload, input];
  const hasTag = (tag: string) => given.some((text) => text.startsWith(TAGGED_PREFIX) && text.includes(tag));
  const names = hasTag('\t["~T",') ? [...new Set([ownName, ...TEMPORAL_NAMES])] : [];
  const variants = [given];
  if (hasTag('%5E')) variants.push(given.map((text) => unescapeUrls(text, [])));
  const spellings = variants.flatMap((texts) => {
    const parts = texts.map(sortFields);
    if (names.length === 0) return [parts];
    const named = names.map((name) =>
      parts.map((part) => (part.text.startsWith(TAGGED_PREFIX) ? withName(part, name) : part)),
    );
    return [texts.map(withoutTemporal).map(sortFields), ...named];
  });
  const hashes = spellings.map(hashParts);
  const payloadHash = hashes[0]!;
  // Up to format 23 the hash of a tagged value was that of its text, and up to format 21 also that of an array.
  const hasTextHash = input === undefined && (payload.startsWith(TAGGED_PREFIX) || payload.startsWith('['));
  const textHashes = hasTextHash ? spellings.map(([part]) => hash(0, part!.text)) : [];
  const [formerPayloadHash, ...others] = new Set([...textHashes, ...hashes]).difference(
    new Set([payloadHash]),
  );
  if (formerPayloadHash === undefined) return { payloadHash };
  return { payloadHash, formerPayloadHash, ...(others.length > 0 && { formerPayloadHashes: others }) };
}

function sortFields(text: string): Spelled {
  if (text.startsWith(TAGGED_PREFIX))
    return { text, sorted: canonical(parseTagged(text.slice(TAGGED_PREFIX.length)) as Json) };
  return { text, sorted: /^[{[]/.test(text) ? canonical(fromJson(text) as Json) : text };
}

function withName({ text, sorted }: Spelled, name: string): Spelled {
  return { text: nameTemporal(text, name), sorted: nameTemporal(sorted, name) };
}

function hashParts(parts: readonly Spelled[]): number {
  const [first, second] = parts.map(({ text, sorted }) =>
    text.startsWith(TAGGED_PREFIX) ? hash(hash(0, sorted), TAGGED_PREFIX) : hash(0, sorted),
  );
  return second === undefined ? first! : hash(first!, String(second));
}

/** Returns the encoding that a value would have with strings in place of its Temporal values. */
function withoutTemporal(text: string): string {
  if (!text.startsWith(TAGGED_PREFIX)) return text;
  const replaced = text.replace(TEMPORAL_VALUE, (_, name: string, json: string) => {
    const isText = json.startsWith('"') && !/[+-]\d\d:\d\d:/.test(json);
    if (isText) return json;
    return JSON.stringify((decodeTemporal(name, fromJson(json) as TemporalData) as TemporalValue).toJSON());
  });
  const plain = replaced.replace(ESCAPES, '');
  return replaced === text || plain.includes('\t') ? replaced : plain.slice(TAGGED_PREFIX.length);
}
