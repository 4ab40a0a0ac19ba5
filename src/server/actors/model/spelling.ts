import { fromJson } from '../../../../machines/util/index.ts';
import type { KeySpelling } from '../../wire/actor-changes.ts';
import type { BackupRecord } from '../../wire/backup.ts';
import { decodeDetails, encodeDetails } from './details.ts';
import type { Details } from './record-types.ts';

/**
 * Keys and hashes cover encoded values, and must stay the same after an upgrade. Up to format 25, the encoding of a
 * Temporal value named its implementation, and up to format 24, Node's URL parser left `^` in a path unescaped. This
 * file translates today's encoding into such a spelling, and finds the spelling of stored data. See
 * docs/reference/upgrades.md#keys-of-earlier-releases.
 */

/** The name of the runtime's own Temporal, which all keys of new actors have. */
export const NATIVE = 'global';
/** The name that is assumed for data of format 24 or earlier that names none. */
const USUAL_POLYFILL = 'temporal-polyfill';
/** The names that the documentation of earlier releases has led to. */
export const TEMPORAL_NAMES = [NATIVE, USUAL_POLYFILL, '@js-temporal/polyfill', 'Temporal'];
/** A spelling is stored with its actor, so it must stay small. */
const MAX_URLS = 100;

const NAMED_TEMPORAL = /\t\["~T","\w+",("(?:[^"\\]|\\.)*"),/;
const UNNAMED_TEMPORAL = /(\["~T","\w+",)0,/g;
const STORED_URL = /"\t~U\t([^"\\]*(?:\\.[^"\\]*)*)"/g;

/** Gives the Temporal values in tagged JSON the name of an implementation. */
export function nameTemporal(text: string, name: string): string {
  return text.replace(UNNAMED_TEMPORAL, (_, head) => `${head}${JSON.stringify(name)},`);
}

/**
 * Writes the URLs in an encoded value as the older parser did.
 * @param stored URLs that were stored then. Any other is taken to have had `^` wherever its path has `%5E`
 */
export function unescapeUrls(text: string, stored: readonly string[]): string {
  return text.replace(STORED_URL, (_, json) => {
    const href = fromJson(`"${json}"`) as string;
    const spelled =
      stored.find((one) => URL.parse(one)?.href === href) ??
      href.replace(/^[^:]*:\/[^?#]*/, (path) => path.replaceAll('%5E', '^'));
    return `"\t~U\t${JSON.stringify(spelled).slice(1)}`;
  });
}

/** Returns an encoded value as the keys of an actor with this spelling cover it. */
export function respell(text: string, { temporal, urls }: KeySpelling = {}): string {
  if (!text.startsWith('#')) return text;
  const named = nameTemporal(text, temporal ?? (urls === undefined ? NATIVE : USUAL_POLYFILL));
  return urls === undefined ? named : unescapeUrls(named, urls);
}

/** Returns the implementation that tagged JSON names, if it names one. */
function findTemporalName(text: string): string | undefined {
  const json = text.includes('~T') ? NAMED_TEMPORAL.exec(text)?.[1] : undefined;
  return json && (fromJson(json) as string);
}

/**
 * Returns the spelling that the stored texts of an actor reveal, or undefined if it is that of a new actor.
 * @param known what else is known of the release that has written them
 */
function findSpelling(texts: readonly string[], known?: KeySpelling): KeySpelling | undefined {
  const temporal = texts.map(findTemporalName).find(Boolean) ?? known?.temporal;
  const urls = new Set<string>();
  let hasOlderParser = known?.urls !== undefined || temporal === USUAL_POLYFILL;
  for (const text of texts) {
    for (const [, json] of text.includes('~U') ? text.matchAll(STORED_URL) : []) {
      if (!/[\^ ]|%5E|%20[?#]/.test(json!)) continue;
      const href = fromJson(`"${json}"`) as string;
      hasOlderParser ||= URL.parse(href)?.href !== href;
      if (urls.size < MAX_URLS) urls.add(href);
    }
  }
  if (hasOlderParser) return { ...(temporal !== undefined && { temporal }), urls: [...urls] };
  return temporal === undefined || temporal === NATIVE ? undefined : { temporal };
}

function listTexts(view: string, { events = '', children = [] }: Details): readonly string[] {
  return [view, events, ...children.flatMap(({ data }) => (typeof data === 'string' ? [data] : []))];
}

/** Returns the spelling of a stored actor. Its first step stores that, because the step rewrites its values. */
export function findRowSpelling(view: string, details: Details): KeySpelling | undefined {
  return details.spelling ?? findSpelling(listTexts(view, details));
}

/** Returns the implementation that a line of a backup names, if it names one. */
export function findNameInBackup(line: string): string | undefined {
  return /\\t\[\\+"~T\\+",\\+"\w+\\+",\\+"([^"\\]+)/.exec(line)?.[1];
}

/** What is known of a backup that an earlier release has written. */
export type BackupOrigin = {
  /** False for version 18, whose actors may have run before Node had Temporal. */
  readonly hasNativeTemporal: boolean;
  /** The implementation that any of its records names. */
  readonly temporal: string | undefined;
};

/** Gives a record of such a backup the spelling with which that release has gone on to run it. */
export function addSpelling(record: BackupRecord, origin: BackupOrigin): BackupRecord {
  if ('message' in record) {
    const spelling = record.message.spelling ?? findSpellingIn(origin, [record.message.event]);
    return spelling === undefined ? record : { ...record, message: { ...record.message, spelling } };
  }
  if (!('row' in record) || record.row[4][1] === 'done') return record;
  const [view, text, ...rest] = record.row;
  const details = decodeDetails(text);
  const spelling = details.spelling ?? findSpellingIn(origin, listTexts(view, details));
  if (spelling === details.spelling) return record;
  return { ...record, row: [view, encodeDetails({ ...details, spelling }), ...rest] };
}

function findSpellingIn(origin: BackupOrigin, texts: readonly string[]): KeySpelling | undefined {
  const named = origin.temporal === undefined ? {} : { temporal: origin.temporal };
  if (!origin.hasNativeTemporal) return findSpelling(texts, { ...named, urls: [] });
  const stored = findSpelling(texts);
  const { temporal = NATIVE } = { ...named, ...stored };
  // Where Node has Temporal, the usual polyfill exports that. An empty spelling overrides what the values reveal.
  return temporal === NATIVE || temporal === USUAL_POLYFILL ? stored && {} : { temporal };
}
