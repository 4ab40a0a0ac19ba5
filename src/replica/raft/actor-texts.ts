import type { ActorChange, ActorRow, TextDelta } from '../../../machines/durable/changes.ts';
import { type JsonText, OMITTED } from '../../../machines/json.ts';
import { createCorruptionError } from '../../storage/storage-error.ts';
import type { Sliced } from '../../util/sliced.ts';
import { applyDelta, composeDeltas, measureDelta, SHORT_TEXT } from '../../wire/delta.ts';
import type { StateItems } from './state-items.ts';

/**
 * This file delta-encodes the two texts of an actor's row, `view` and `details`, if they are long. A long text is
 * stored as a full copy (its base) plus one delta, so a step rewrites only the delta. A view can have several numbered
 * bases, because history steps refer to older ones. `details` has only one base.
 */
export const BASES = 'bases/';
export const DETAILS = 'details/';

/** A `details` text up to this length is stored whole. It is not part of the history, so a delta would save little. */
const SHORT_DETAILS = 2000;

/**
 * A text stored as a delta from a base text. `delta` is null if the text equals the base. `weight` is the total size of
 * all deltas written for this base; once it reaches the text's size, a new base is written.
 */
export type BasedText = readonly [weight: number, delta: TextDelta | null];

/** How an actor's `view` and `details` are stored: as a delta, or whole in the actor's item if the field is null. */
export type Texts = {
  /** The view's stored base texts are numbered from `firstBase` to `nextBase - 1`. The current view uses the last. */
  readonly firstBase: number;
  readonly nextBase: number;
  readonly view: BasedText | null;
  readonly details: BasedText | null;
};

/** A text as its base and a delta whose checksum has been verified. It shares the base with the cache. */
export type VerifiedDelta = { readonly base: string; readonly delta: TextDelta };

/** An actor's row together with its deltas. In `row`, a text that is stored as a delta may be empty. */
export type SplitRow = { readonly row: ActorRow; readonly texts: Texts };

/** The full row after a change, and how its texts are stored. `viewDelta` is set if the view was rebuilt from a base. */
export type WrittenRow = SplitRow & { readonly viewDelta: VerifiedDelta | undefined };

/** The methods of `StateItems` that are needed to read a base text. */
export type BaseReader = Pick<StateItems, 'get' | 'reportCorruption'>;

type BaseItem = readonly [revision: number, text: string];
/** An actor's `view` or `details` after a change. `isNewBase` means that it must be stored as a new base text. */
type NextText = {
  readonly text: string;
  readonly based: BasedText | null;
  readonly isNewBase: boolean;
  readonly verified?: VerifiedDelta;
};

const NO_TEXTS: Texts = { firstBase: 0, nextBase: 0, view: null, details: null };

/** Returns the row for storing in the actor's item, with the delta-encoded texts replaced by empty strings. */
export function splitRow({ row, texts }: SplitRow): ActorRow {
  if (texts.view === null && texts.details === null) return row;
  return { ...row, view: texts.view ? OMITTED : row.view, details: texts.details ? '' : row.details };
}

/** Returns an actor's full row, rebuilding its delta-encoded texts from their bases. */
export function joinRow(items: BaseReader, name: string, { row, texts }: SplitRow): ActorRow {
  if (texts.view === null && texts.details === null) return row;
  return {
    ...row,
    view: texts.view === null ? row.view : readView(items, name, texts.nextBase - 1, texts.view[1]),
    details: texts.details === null ? row.details : rebuild(items, DETAILS + name, texts.details[1]),
  };
}

/** Rebuilds an actor's view by applying `delta` to the base text with the number `base`. */
export function readView(items: BaseReader, name: string, base: number, delta: TextDelta | null): JsonText {
  return rebuild(items, baseName(name, base), delta) as JsonText;
}

/**
 * Stores an actor's `view` and `details` after a change, writing new base texts where needed.
 * @param row the new row. Where the change has a delta for a text, the delta is used instead
 */
export function writeTexts(
  items: StateItems,
  { name, delta, step }: Pick<ActorChange, 'name' | 'delta' | 'step'>,
  row: ActorRow,
  before: SplitRow | null,
  revision: number,
): WrittenRow {
  const old = before?.texts ?? NO_TEXTS;
  const advance = (field: 'view' | 'details', base: string, short: number, isCounted: boolean): NextText => {
    const own = delta?.[field] ?? null;
    const based = old[field];
    if (own === null || based === null) {
      const text = own === null ? row[field] : patch(items, name, before?.row[field] ?? '', own);
      return { text, based: text.length > short ? [0, null] : null, isNewBase: text.length > short };
    }
    const composed = based[1] === null ? own : composeDeltas(based[1], own);
    const weight = based[0] + (isCounted ? measureDelta(composed) : 0);
    const verified = { base: readBase(items, base), delta: composed };
    const text = patch(items, base, verified.base, composed);
    return { text, based: [weight, composed], isNewBase: false, verified };
  };
  // Count a view's delta towards a new base only in a history step, because only those steps delete old bases.
  const view = advance('view', baseName(name, old.nextBase - 1), SHORT_TEXT, step !== undefined);
  const details = advance('details', DETAILS + name, SHORT_DETAILS, true);
  if (view.isNewBase) items.add(baseName(name, old.nextBase), [revision, view.text], { isCached: true });
  if (details.isNewBase) items.set(DETAILS + name, [revision, details.text]);
  else if (details.based === null && old.details !== null) items.set(DETAILS + name, undefined);
  const nextBase = old.nextBase + (view.isNewBase ? 1 : 0);
  return {
    row: { ...row, view: view.text as JsonText, details: details.text },
    texts: { firstBase: old.firstBase, nextBase, view: view.based, details: details.based },
    viewDelta: view.verified,
  };
}

/** Returns the number of the view's current base text or, if it has none, of the next one to be written. */
export function presentBase({ nextBase, view }: Texts): number {
  return view === null ? nextBase : nextBase - 1;
}

/** Deletes the view's base texts that are numbered below `firstBase`. */
export function trimBases(items: StateItems, name: string, texts: Texts, firstBase: number): Texts {
  if (firstBase <= texts.firstBase) return texts;
  for (let base = texts.firstBase; base < firstBase; base += 1) items.set(baseName(name, base), undefined);
  return { ...texts, firstBase };
}

export function* deleteTexts(items: StateItems, name: string, texts: Texts): Sliced {
  for (let base = texts.firstBase; base < texts.nextBase; base += 1) {
    items.set(baseName(name, base), undefined);
    yield 1;
  }
  if (texts.details !== null) items.set(DETAILS + name, undefined);
}

/**
 * Removes a text's delta from a change if the deltas stored for its base have outgrown the text. The text is then
 * stored as a new base. Returns `change` itself if nothing is removed.
 */
export function dropHeavyDeltas(change: ActorChange, texts: Texts): ActorChange {
  const { row, delta } = change;
  if (row == null || delta === undefined) return change;
  const view = (texts.view?.[0] ?? 0) < row.view.length ? delta.view : null;
  const details = (texts.details?.[0] ?? 0) <= row.details.length ? delta.details : null;
  return view === delta.view && details === delta.details ? change : { ...change, delta: { view, details } };
}

function rebuild(items: BaseReader, base: string, delta: TextDelta | null): string {
  const text = readBase(items, base);
  return delta === null ? text : patch(items, base, text, delta);
}

function readBase(items: BaseReader, base: string): string {
  const item = items.get<BaseItem>(base);
  if (item === undefined)
    throw items.reportCorruption(createCorruptionError(`the item ${JSON.stringify(base)} is missing`));
  return item[1];
}

function patch(items: BaseReader, name: string, before: string, delta: TextDelta): string {
  const text = applyDelta(before, delta);
  if (text !== null) return text;
  throw items.reportCorruption(
    createCorruptionError(`the text rebuilt from ${JSON.stringify(name)} has a wrong checksum`),
  );
}

function baseName(name: string, base: number): string {
  return `${BASES}${name}/${base}`;
}
