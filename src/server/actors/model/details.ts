import { LRUCache } from 'lru-cache';
import { fromJson, type Json } from '../../../../machines/util/index.ts';
import type { ChildRecord, Details, Invocation, InvocationKind, TimerRecord } from './record-types.ts';

/**
 * This file converts between `Details` and the text of `ActorRow.details`. The text has lines of JSON: first the fields
 * of the root, then an object for each timer, then an array for each child. A step of a large actor changes few lines,
 * so the latest parsed text of such an actor is cached, and only changed lines are parsed or serialized.
 */

type DetailsLine = TimerRecord | ChildRecord;

/** A text with its lines. `parts[i]` is the parsed form of `lines[i + 1]`. All of it is shared, and must not change. */
type ParsedDetails = {
  readonly text: string;
  readonly lines: readonly string[];
  readonly head: Details;
  readonly parts: readonly DetailsLine[];
  readonly details: Details;
};

const EMPTY_PARSED: ParsedDetails = { text: '', lines: [], head: {}, parts: [], details: {} };
/** The minimum length of a text that is cached line by line. Shorter texts are cheap to parse whole. */
const MIN_CACHED_LENGTH = 2000;
/**
 * The number of lines to search for the previous version of a changed line. If a step removes more lines than this at
 * once, the remaining ones are parsed or serialized again.
 */
const MAX_LOOKAHEAD_LINES = 256;

const longTextCache = new LRUCache<string, ParsedDetails>({
  maxSize: 8_000_000,
  sizeCalculation: ({ text }) => text.length,
});
/** The two latest short texts. A step reads its details several times, before and after the save. */
let shortTextCache: readonly [ParsedDetails, ParsedDetails] = [EMPTY_PARSED, EMPTY_PARSED];

/** @param name the actor's name, which enables the cache. It never affects the result */
export function decodeDetails(text: string, name?: string): Details {
  if (text === '') return EMPTY_PARSED.details;
  if (name === undefined) return parseLines(text, EMPTY_PARSED).details;
  if (text.length < MIN_CACHED_LENGTH) return parseShortText(text).details;
  const previous = longTextCache.get(name) ?? EMPTY_PARSED;
  if (previous.text === text) return previous.details;
  const parsed = parseLines(text, previous);
  longTextCache.set(name, parsed);
  return parsed.details;
}

/** @param name the actor's name, which enables the cache. It never affects the result */
export function encodeDetails(details: Details, name?: string): string {
  if (details.timers === undefined && details.children === undefined) {
    const text = JSON.stringify(details);
    return text === '{}' ? '' : text;
  }
  const { timers = [], children = [], ...head } = details;
  const previous = (name !== undefined && longTextCache.get(name)) || EMPTY_PARSED;
  const lines = [JSON.stringify(head)];
  let nextOldLine = 0;
  for (const part of (timers as readonly DetailsLine[]).concat(children)) {
    const position =
      previous.parts[nextOldLine] === part ? nextOldLine : findPart(previous.parts, nextOldLine, part.key);
    if (position !== -1) nextOldLine = position + 1;
    if (position !== -1 && previous.parts[position] === part) lines.push(previous.lines[nextOldLine]!);
    else lines.push(JSON.stringify(isTimer(part) ? part : encodeChild(part)));
  }
  return lines.join('\n');
}

function parseShortText(text: string): ParsedDetails {
  const cached = shortTextCache.find((parsed) => parsed.text === text);
  if (cached !== undefined) return cached;
  shortTextCache = [parseLines(text, EMPTY_PARSED), shortTextCache[0]];
  return shortTextCache[0];
}

function parseLines(text: string, previous: ParsedDetails): ParsedDetails {
  const lines = text.split('\n');
  const head = lines[0] === previous.lines[0] ? previous.head : (fromJson(lines[0]!) as Details);
  const parts: DetailsLine[] = [];
  let nextOldLine = 0;
  for (let number = 1; number < lines.length; number += 1) {
    const line = lines[number]!;
    if (line === previous.lines[nextOldLine + 1]) {
      parts.push(previous.parts[nextOldLine++]!);
      continue;
    }
    const part: DetailsLine = line.startsWith('[')
      ? decodeChild(fromJson(line) as EncodedChild)
      : (fromJson(line) as DetailsLine);
    const position = findPart(previous.parts, nextOldLine, part.key);
    if (position !== -1) nextOldLine = position + 1;
    parts.push(part);
  }
  const firstChild = parts.findIndex((part) => !isTimer(part));
  const timers = (firstChild === -1 ? parts : parts.slice(0, firstChild)) as TimerRecord[];
  const details: Details = {
    timers: timers.length === 0 ? undefined : timers,
    children: firstChild === -1 ? undefined : (parts.slice(firstChild) as ChildRecord[]),
    ...head,
  };
  return { text, lines, head, parts, details };
}

function isTimer(part: DetailsLine): part is TimerRecord {
  return 'dueMs' in part;
}

function findPart(parts: readonly DetailsLine[], start: number, key: string): number {
  const end = Math.min(parts.length, start + MAX_LOOKAHEAD_LINES);
  for (let position = start; position < end; position += 1) if (parts[position]?.key === key) return position;
  return -1;
}

/** The stored form of a child. It is a tuple, because field names would double the size of a large actor. */
type EncodedChild = readonly [
  key: string,
  id: string,
  src: string,
  flags: number,
  data: ChildRecord['data'],
  parent: string | null,
  value: Json,
  declared: number | null,
  invocation: EncodedInvocation | null,
  rare: Pick<ChildRecord, 'slot' | 'systemId' | 'version' | 'history' | 'order' | 'refs'>,
];
type EncodedInvocation = readonly [
  kind: InvocationKind,
  sinceMs: number,
  epoch: string,
  attempts: number,
  rare: Partial<Invocation>,
];

const FLAG = { isListedById: 1, isInvoked: 2, isSynced: 4, hasEnded: 8 } as const;

function encodeChild(child: ChildRecord): EncodedChild {
  const { key, id, src, data, parent = null, value = null, declared = null, invocation } = child;
  const { slot, systemId, version, history, order, refs } = child;
  const flags =
    (slot === id ? FLAG.isListedById : 0) |
    (child.isInvoked ? FLAG.isInvoked : 0) |
    (child.isSynced ? FLAG.isSynced : 0) |
    (child.hasEnded ? FLAG.hasEnded : 0);
  const rare = { slot: slot === id ? undefined : slot, systemId, version, history, order, refs };
  return [
    key,
    id,
    src,
    flags,
    data,
    parent,
    value,
    declared,
    invocation ? encodeInvocation(invocation) : null,
    rare,
  ];
}

function decodeChild(encoded: EncodedChild): ChildRecord {
  const [key, id, src, flags, data, parent, value, declared, invocation, rare] = encoded;
  return {
    key,
    id,
    src,
    data,
    parent: parent ?? undefined,
    slot: flags & FLAG.isListedById ? id : rare.slot,
    systemId: rare.systemId,
    isInvoked: (flags & FLAG.isInvoked) !== 0,
    isSynced: (flags & FLAG.isSynced) !== 0,
    hasEnded: (flags & FLAG.hasEnded) !== 0,
    value: value ?? undefined,
    version: rare.version,
    history: rare.history,
    order: rare.order,
    declared: declared ?? undefined,
    invocation: invocation === null ? undefined : decodeInvocation(invocation),
    refs: rare.refs,
  };
}

function encodeInvocation({ kind, sinceMs, epoch, attempts, ...rare }: Invocation): EncodedInvocation {
  return [kind, sinceMs, epoch, attempts, rare];
}

function decodeInvocation([kind, sinceMs, epoch, attempts, rare]: EncodedInvocation): Invocation {
  return { kind, sinceMs, epoch, attempts, ...rare };
}

/** A list is scanned for this many lookups, and then indexed. Most steps look up only a child and its parent. */
const MAX_SCANS = 8;

/** Looks up the stored children of one row. */
export class ChildIndex {
  static readonly #cache = new WeakMap<readonly ChildRecord[], ChildIndex>();
  static readonly #empty = new ChildIndex([]);
  readonly all: readonly ChildRecord[];
  #byKey: Map<string, ChildRecord> | undefined;
  #byParent: Map<string | undefined, ChildRecord[]> | undefined;
  #named: readonly ChildRecord[] | undefined;
  #keyScans = 0;
  #parentScans = 0;

  private constructor(all: readonly ChildRecord[]) {
    this.all = all;
  }

  /** Returns the index of an actor's children. All invocations that start from one large row share it. */
  static of({ children }: Details): ChildIndex {
    if (children === undefined) return ChildIndex.#empty;
    const index = ChildIndex.#cache.get(children) ?? new ChildIndex(children);
    if (children.length > MAX_SCANS) ChildIndex.#cache.set(children, index);
    return index;
  }

  /** The children that have a `systemId`. */
  get named(): readonly ChildRecord[] {
    this.#named ??= this.all.filter(({ systemId }) => systemId !== undefined);
    return this.#named;
  }

  get(key: string): ChildRecord | undefined {
    if (this.#byKey === undefined) {
      if (++this.#keyScans <= MAX_SCANS) return this.all.find((child) => child.key === key);
      this.#byKey = new Map();
      for (const child of this.all) this.#byKey.set(child.key, child);
    }
    return this.#byKey.get(key);
  }

  /** Returns the direct children of the child with this key, or those of the root. */
  childrenOf(parent: string | undefined): readonly ChildRecord[] {
    if (this.#byParent === undefined) {
      if (++this.#parentScans <= MAX_SCANS) return this.all.filter((child) => child.parent === parent);
      this.#byParent = new Map();
      for (const child of this.all) {
        this.#byParent.getOrInsert(child.parent, []).push(child);
      }
    }
    return this.#byParent.get(parent) ?? [];
  }
}
