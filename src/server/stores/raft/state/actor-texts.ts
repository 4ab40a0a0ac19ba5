import { type JsonText, OMITTED } from '../../../../../machines/util/index.ts';
import type { StateItems } from '../../../../core/replica/raft/index.ts';
import { createCorruptionError } from '../../../../core/storage/index.ts';
import type { Sliced } from '../../../../core/util/index.ts';
import type { ActorChange, ActorRow, TextDelta } from '../../../wire/actor-changes.ts';
import { applyDelta, composeDeltas, measureDelta, SHORT_TEXT } from '../../../wire/delta.ts';

/**
 * This file delta-encodes the two texts of an actor's row, `view` and `details`, if they are long. A long text is
 * stored as a full copy (its base) plus one delta, so a step rewrites only the delta. A view can have several numbered
 * bases, because history steps refer to older ones. `details` has only one base.
 */
export const BASES_PREFIX = 'bases/';
export const DETAILS_PREFIX = 'details/';

/** A `details` text up to this length is stored whole. It is not part of the history, so a delta would save little. */
const MAX_SHORT_DETAILS_LENGTH = 2000;

/**
 * A text stored as a delta from a base text. `delta` is null if the text equals the base. `weight` is the total size of
 * all deltas written for this base; once it reaches the text's size, a new base is written.
 */
export type DeltaEncodedText = readonly [weight: number, delta: TextDelta | null];

/** How an actor's `view` and `details` are stored: as a delta, or whole in the actor's item if the field is null. */
export type TextEncodings = {
  /** The view's stored base texts are numbered from `firstBase` to `nextBase - 1`. The current view uses the last. */
  readonly firstBase: number;
  readonly nextBase: number;
  readonly view: DeltaEncodedText | null;
  readonly details: DeltaEncodedText | null;
};

/** A text as its base and a delta whose checksum has been verified. It shares the base with the cache. */
export type VerifiedDelta = { readonly base: string; readonly delta: TextDelta };

/** An actor's row together with its deltas. In `row`, a text that is stored as a delta may be empty. */
export type SplitRow = { readonly row: ActorRow; readonly texts: TextEncodings };

/** The full row after a change, and how its texts are stored. `viewDelta` is set if the view was rebuilt from a base. */
export type WrittenRow = SplitRow & { readonly viewDelta: VerifiedDelta | undefined };

/** The methods of `StateItems` that are needed to read a base text. */
export type BaseTextReader = Pick<StateItems, 'get' | 'reportCorruption'>;

type BaseItem = readonly [revision: number, text: string];
/** An actor's `view` or `details` after a change. `isNewBase` means that it must be stored as a new base text. */
type NextText = {
  readonly text: string;
  readonly encoding: DeltaEncodedText | null;
  readonly isNewBase: boolean;
  readonly verifiedDelta?: VerifiedDelta;
};

const NO_TEXTS: TextEncodings = { firstBase: 0, nextBase: 0, view: null, details: null };

/** Returns the row for storing in the actor's item, with the delta-encoded texts replaced by empty strings. */
export function splitRow({ row, texts }: SplitRow): ActorRow {
  if (texts.view === null && texts.details === null) return row;
  return { ...row, view: texts.view ? OMITTED : row.view, details: texts.details ? '' : row.details };
}

/** Returns an actor's full row, rebuilding its delta-encoded texts from their bases. */
export function joinRow(items: BaseTextReader, name: string, { row, texts }: SplitRow): ActorRow {
  if (texts.view === null && texts.details === null) return row;
  return {
    ...row,
    view: texts.view === null ? row.view : readView(items, name, texts.nextBase - 1, texts.view[1]),
    details:
      texts.details === null ? row.details : rebuildText(items, DETAILS_PREFIX + name, texts.details[1]),
  };
}

/** Rebuilds an actor's view by applying `delta` to the base text with the number `base`. */
export function readView(
  items: BaseTextReader,
  name: string,
  base: number,
  delta: TextDelta | null,
): JsonText {
  return rebuildText(items, baseItemNameOf(name, base), delta) as JsonText;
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
  const oldTexts = before?.texts ?? NO_TEXTS;
  const computeNextText = (
    field: 'view' | 'details',
    baseItemName: string,
    maxShortLength: number,
    addsWeight: boolean,
  ): NextText => {
    const newDelta = delta?.[field] ?? null;
    const oldEncoding = oldTexts[field];
    if (newDelta === null || oldEncoding === null) {
      const text =
        newDelta === null ? row[field] : applyVerifiedDelta(items, name, before?.row[field] ?? '', newDelta);
      return {
        text,
        encoding: text.length > maxShortLength ? [0, null] : null,
        isNewBase: text.length > maxShortLength,
      };
    }
    const composedDelta = oldEncoding[1] === null ? newDelta : composeDeltas(oldEncoding[1], newDelta);
    const weight = oldEncoding[0] + (addsWeight ? measureDelta(composedDelta) : 0);
    const verifiedDelta = { base: readBase(items, baseItemName), delta: composedDelta };
    const text = applyVerifiedDelta(items, baseItemName, verifiedDelta.base, composedDelta);
    return { text, encoding: [weight, composedDelta], isNewBase: false, verifiedDelta };
  };
  // Count a view's delta towards a new base only in a history step, because only those steps delete old bases.
  const view = computeNextText(
    'view',
    baseItemNameOf(name, oldTexts.nextBase - 1),
    SHORT_TEXT,
    step !== undefined,
  );
  const details = computeNextText('details', DETAILS_PREFIX + name, MAX_SHORT_DETAILS_LENGTH, true);
  if (view.isNewBase)
    items.add(baseItemNameOf(name, oldTexts.nextBase), [revision, view.text], { isCached: true });
  if (details.isNewBase) items.set(DETAILS_PREFIX + name, [revision, details.text]);
  else if (details.encoding === null && oldTexts.details !== null)
    items.set(DETAILS_PREFIX + name, undefined);
  const nextBase = oldTexts.nextBase + (view.isNewBase ? 1 : 0);
  return {
    row: { ...row, view: view.text as JsonText, details: details.text },
    texts: { firstBase: oldTexts.firstBase, nextBase, view: view.encoding, details: details.encoding },
    viewDelta: view.verifiedDelta,
  };
}

/** Returns the number of the view's current base text or, if it has none, of the next one to be written. */
export function currentBaseNumber({ nextBase, view }: TextEncodings): number {
  return view === null ? nextBase : nextBase - 1;
}

/** Deletes the view's base texts that are numbered below `firstBase`. */
export function trimBases(
  items: StateItems,
  name: string,
  texts: TextEncodings,
  firstBase: number,
): TextEncodings {
  if (firstBase <= texts.firstBase) return texts;
  for (let base = texts.firstBase; base < firstBase; base += 1)
    items.set(baseItemNameOf(name, base), undefined);
  return { ...texts, firstBase };
}

export function* deleteTexts(items: StateItems, name: string, texts: TextEncodings): Sliced {
  for (let base = texts.firstBase; base < texts.nextBase; base += 1) {
    items.set(baseItemNameOf(name, base), undefined);
    yield 1;
  }
  if (texts.details !== null) items.set(DETAILS_PREFIX + name, undefined);
}

/**
 * Removes a text's delta from a change if the deltas stored for its base have outgrown the text. The text is then
 * stored as a new base. Returns `change` itself if nothing is removed.
 */
export function dropHeavyDeltas(change: ActorChange, texts: TextEncodings): ActorChange {
  const { row, delta } = change;
  if (row == null || delta === undefined) return change;
  const view = (texts.view?.[0] ?? 0) < row.view.length ? delta.view : null;
  const details = (texts.details?.[0] ?? 0) <= row.details.length ? delta.details : null;
  return view === delta.view && details === delta.details ? change : { ...change, delta: { view, details } };
}

function rebuildText(items: BaseTextReader, baseItemName: string, delta: TextDelta | null): string {
  const text = readBase(items, baseItemName);
  return delta === null ? text : applyVerifiedDelta(items, baseItemName, text, delta);
}

function readBase(items: BaseTextReader, baseItemName: string): string {
  const item = items.get<BaseItem>(baseItemName);
  if (item === undefined)
    throw items.reportCorruption(
      createCorruptionError(`the item ${JSON.stringify(baseItemName)} is missing`),
    );
  return item[1];
}

function applyVerifiedDelta(items: BaseTextReader, name: string, before: string, delta: TextDelta): string {
  const text = applyDelta(before, delta);
  if (text !== null) return text;
  throw items.reportCorruption(
    createCorruptionError(`the text rebuilt from ${JSON.stringify(name)} has a wrong checksum`),
  );
}

function baseItemNameOf(name: string, base: number): string {
  return `${BASES_PREFIX}${name}/${base}`;
}
