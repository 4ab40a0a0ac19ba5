import { fromJson, type JsonText, TYPES_MARK, withoutTypes } from '../../../../machines/util/index.ts';
import type { Types } from '../../../client/wire/rich-json.ts';
import { splitTemporalKind, temporalKindOf } from '../../../client/wire/temporal.ts';

/**
 * Application values are stored as tagged JSON: JSON in which a tag, such as `~D`, gives the type of the value that it
 * stands in. The tags follow Transit (github.com/cognitect/transit-format). Each addition to the plain JSON is a mark,
 * which stands between two tabs (shown as `|` here):
 *
 *     {"at":"|~D|2027-01-31T00:00:00.000Z","ids":[|"~S",|1,2],"point":{|"~":"Point",|"x":1}}
 *
 * Without its tabs, the text is the tagged JSON. Without its marks, it is the plain JSON that clients and SQL see. No mark
 * depends on its position, so a local change of a value is a local change of the text.
 * docs/reference/machines.md#why-tagged-json has the reasons.
 */

/** Begins every tag. A string or a field name that begins with it gets `TAG.escape`. */
const TILDE = '~';

export const TAG = {
  // These begin a string, whose rest is the value as JSON shows it.
  escape: '~~',
  Date: '~D',
  BigInt: '~N',
  RegExp: '~R',
  URL: '~U',
  /** Followed by the class, a colon, and Base64. */
  bytes: '~B',
  /** The whole value of a field that is `undefined`. */
  unset: '~u',

  // These begin the name of a field that an instance has but does not show, or the reverse.
  storedField: '~-',
  shownField: '~+',

  // These are the first item of an array, whose other items are listed here.
  /** Its entries. */
  Map: '~M',
  /** Its items. */
  Set: '~S',
  /** The name of `undefined`, `NaN`, an infinity or an invalid `Date`, and null. */
  constant: '~!',
  /** A number, and an object that occurs again. */
  label: '~=',
  /** The number of a label. A view adds the JSON of its object. */
  repeat: '~*',
  /** The address of an actor. A view adds the JSON of its ref. */
  ref: '~@',
  /** The name of a registered class, and the result of its `encode`. */
  encoded: '~C',
  /** The class of a Temporal value, 0, and its data. Up to format 25, the name of an implementation stood for the 0. */
  temporal: '~T',
  /** The length of an array with holes, and its items as fields. */
  sparse: '~A',
  /** The metadata of a query result as JSON, and its rows. */
  rows: '~W',
  /** The primitive of a boxed value. */
  boxed: '~O',
  /** The text of a `URLSearchParams`. */
  query: '~Q',
  /** In a view: a value, and the different JSON that it shows. */
  pair: '~|',
  /** In a view: the kind that `$types` lists, or null for none, and a value whose own tag does not say that. */
  kind: '~:',
} as const;

/** The first field of an object that is an instance, has no prototype, or has tagged names. Its value is a `Header`. */
export const HEADER_FIELD = '~';
/** Follows the header, and lists the fields that are not enumerable. */
export const HIDDEN_FIELD = '~!';

/** The name of a registered class, 0 for the class that was named last, 1 for `Object`, or null for no prototype. */
export type Header = string | typeof SAME_CLASS | typeof PLAIN | null;
export const SAME_CLASS = 0;
export const PLAIN = 1;

/** The start of an instance of the class that was named last. It keeps a list of small instances short. */
export const SAME_CLASS_START = `{${TYPES_MARK}${TYPES_MARK}`;

export function mark(text: string): string {
  return TYPES_MARK + text + TYPES_MARK;
}

/** Parses a text with marks as tagged JSON. */
export function parseTagged(text: string): unknown {
  const expanded = text.replaceAll(SAME_CLASS_START, `{"${HEADER_FIELD}":${SAME_CLASS},`);
  return fromJson(expanded.replaceAll(TYPES_MARK, ''));
}

/**
 * In a view with marks, this stands before the fields `context` and `output`, and after the latter. It is not JSON, so
 * that code which forgets the marks fails, and cannot pass the stack of an error to a client.
 */
const BOUNDARY = mark('/');

/** The text before the context of a view, the texts of its context and its output, and the text after those. */
export type ViewParts = readonly [before: string, context: string, output: string, after: string];

/** Joins the parts of a view whose context and output are tagged JSON. */
export function joinView([before, context, output, after]: ViewParts): JsonText {
  return [before, `,"context":${context}`, `,"output":${output}`, after].join(BOUNDARY) as JsonText;
}

/** Splits a text that contains a view, such as a response. Returns null if the view is plain JSON. */
export function splitView(text: string): ViewParts | null {
  const [before, context, output, after] = text.split(BOUNDARY) as [string, string?, string?, string?];
  if (context === undefined || output === undefined || after === undefined) return null;
  return [before, context.slice(',"context":'.length), output.slice(',"output":'.length), after];
}

/** The latest converted view. All streams of an actor and the response to its event convert the same one. */
let latestConversion = { context: '', output: '', fields: '' };

/** Converts the view within a text to the form that clients get: plain JSON, and a field `$types`. */
export function toRichJson(text: string): JsonText {
  const parts = splitView(text);
  if (parts === null) return text as JsonText;
  const [before, context, output, after] = parts;
  if (context !== latestConversion.context || output !== latestConversion.output) {
    const listing: Listing = { types: [], labelled: new Map() };
    listTypes(parseTagged(context), ['context'], listing);
    listTypes(parseTagged(output), ['output'], listing);
    const { types } = listing;
    const typesField = types.length === 0 ? '' : mark(`,"$types":${JSON.stringify(types)}`);
    const fields = `,"context":${withoutTypes(context)},"output":${withoutTypes(output)}${typesField}`;
    latestConversion = { context, output, fields };
  }
  return (before + latestConversion.fields + after) as JsonText;
}

/** The kinds so far, and for each label the range of them that its object has, with the length of its path. */
type Listing = {
  readonly types: Types;
  readonly labelled: Map<unknown, readonly [start: number, end: number, depth: number]>;
};

/**
 * Adds the kinds of the values that a part of a view shows.
 * @param kindOverride replaces the kind that the part's own tag gives. Null stands for none
 */
function listTypes(tagged: unknown, path: string[], listing: Listing, kindOverride?: string | null): void {
  const { types } = listing;
  if (Array.isArray(tagged) && isTagged(tagged[0]) && WRAPPER_TAGS.has(tagged[0])) {
    const start = types.length;
    listTypes(
      tagged.at(-1),
      path,
      listing,
      kindOverride === undefined ? kindOfWrapper(tagged) : kindOverride,
    );
    if (tagged[0] === TAG.label) listing.labelled.set(tagged[1], [start, types.length, path.length]);
    if (tagged[0] === TAG.repeat) repeatTemporalKinds(tagged[1], path, listing, start);
    return;
  }
  const kind = kindOverride === undefined ? kindOfTagged(tagged) : kindOverride;
  if (kind !== null) types.push([kind, ...path]);
  if (typeof tagged !== 'object' || tagged === null) return;
  if (Array.isArray(tagged)) {
    const first = tagged[0] === TAG.Map || tagged[0] === TAG.Set ? 1 : 0;
    for (let position = first; position < tagged.length; position += 1) {
      if (!mayHaveTypes(tagged[position])) continue;
      path.push(String(position - first));
      listTypes(tagged[position], path, listing);
      path.pop();
    }
    return;
  }
  for (const name of Object.keys(tagged)) {
    const field = (tagged as { [name: string]: unknown })[name];
    if (!mayHaveTypes(field) || name === HEADER_FIELD || name === HIDDEN_FIELD) continue;
    if (name.startsWith(TAG.storedField)) continue;
    path.push(isTagged(name) ? name.slice(2) : name);
    listTypes(field, path, listing);
    path.pop();
  }
}

function kindOfWrapper([tag, first, , data]: readonly unknown[]): string | null | undefined {
  if (tag === TAG.kind || tag === TAG.constant) return first as string | null;
  if (tag !== TAG.temporal) return undefined;
  return temporalKindOf(first as string, Array.isArray(data) ? data[1] : undefined);
}

/** Up to format 25, the JSON of a repeated object had no kinds for its Temporal values. The first place has them. */
function repeatTemporalKinds(
  label: unknown,
  path: string[],
  { types, labelled }: Listing,
  own: number,
): void {
  const isTemporal = ([kind]: Types[number]) => splitTemporalKind(kind) !== undefined;
  const [start = 0, end = 0, depth] = labelled.get(label) ?? [];
  if (start === end || types.slice(own).some(isTemporal)) return;
  for (const [kind, ...first] of types.slice(start, end).filter(isTemporal))
    types.push([kind, ...path, ...first.slice(depth)]);
}

/** The tags of the arrays that show only their last item. */
const WRAPPER_TAGS: ReadonlySet<string> = new Set([
  TAG.constant,
  TAG.label,
  TAG.repeat,
  TAG.ref,
  TAG.encoded,
  TAG.temporal,
  TAG.sparse,
  TAG.rows,
  TAG.boxed,
  TAG.query,
  TAG.pair,
  TAG.kind,
]);

const KIND_BY_TAG: ReadonlyMap<string, string> = new Map([
  [TAG.Date, 'Date'],
  [TAG.BigInt, 'BigInt'],
  [TAG.RegExp, 'RegExp'],
  [TAG.URL, 'URL'],
  [TAG.unset, 'undefined'],
]);

function kindOfTagged(tagged: unknown): string | null {
  if (Array.isArray(tagged)) return tagged[0] === TAG.Map ? 'Map' : tagged[0] === TAG.Set ? 'Set' : null;
  if (!isTagged(tagged)) return null;
  if (tagged.startsWith(TAG.bytes)) return tagged.slice(2, tagged.indexOf(':'));
  return KIND_BY_TAG.get(tagged.slice(0, 2)) ?? null;
}

export function mayHaveTypes(tagged: unknown): boolean {
  return typeof tagged === 'object' || isTagged(tagged);
}

export function isTagged(value: unknown): value is string {
  return typeof value === 'string' && value[0] === TILDE;
}

/** Recently decoded dates, in both directions. The next step converts most of them again, which V8 does slowly. */
const dateTexts = new Map<number, string>();
const dateTimes = new Map<string, number>();
const MAX_DATE_TEXTS = 10_000;

export function formatDate(date: Date): string {
  return dateTexts.get(date.getTime()) ?? date.toISOString();
}

export function parseDate(text: string): Date {
  const cachedTime = dateTimes.get(text);
  if (cachedTime !== undefined) return new Date(cachedTime);
  const date = new Date(text);
  if (dateTimes.size >= MAX_DATE_TEXTS) {
    dateTexts.clear();
    dateTimes.clear();
  }
  // An imported date may be written in any format. Cache only the canonical text, or other actors would be stored with
  // the imported spelling.
  const canonical = date.toISOString();
  dateTexts.set(date.getTime(), canonical);
  dateTimes.set(canonical, date.getTime());
  return date;
}
