import type { ActorChange, ActorRow, TextDelta } from '../../../machines/durable/changes.ts';
import { applyDelta, composeDeltas, measureDelta, SHORT_TEXT } from '../../protocol/delta.ts';
import { damaged } from '../../storage/storage-error.ts';
import type { StateItems } from './state-items.ts';

/**
 * The long texts of actors in the replicated state. Such a text is stored as a base and one delta from that base, so a
 * step rewrites only the delta, and a read applies only one. The bases of an actor's view are numbered, because the
 * steps of its history refer to them, too. Its details have one base.
 */
export const BASES = 'bases/';
export const DETAILS = 'details/';

/** Details up to this length stay in the actor's own item. No history holds them, so a base would save little. */
const SHORT_DETAILS = 2000;

/**
 * A text that has a base. `delta` is null if the text is the base itself. `weight` is the total length of the deltas
 * that have been stored for this base.
 */
export type BasedText = readonly [weight: number, delta: TextDelta | null];

/** Where the texts of an actor are. A text that is null here is in the actor's own item. */
export type Texts = {
  /** The view has the bases with `firstBase <= number < nextBase`. The present view rests on the last one. */
  readonly firstBase: number;
  readonly nextBase: number;
  readonly view: BasedText | null;
  readonly details: BasedText | null;
};

/** A row whose texts may be empty if they have a base. */
export type SplitRow = { readonly row: ActorRow; readonly texts: Texts };

/** The part of `StateItems` that reads a text. */
export type BaseReader = Pick<StateItems, 'get' | 'reportDamage'>;

type BaseItem = readonly [revision: number, text: string];
/** A text after a change. `isNewBase` is set if it must be stored as a base. */
type NextText = { readonly text: string; readonly based: BasedText | null; readonly isNewBase: boolean };

const NO_TEXTS: Texts = { firstBase: 0, nextBase: 0, view: null, details: null };

/** Returns the row as the actor's own item holds it: without the texts that have a base. */
export function splitRow({ row, texts }: SplitRow): ActorRow {
  if (texts.view === null && texts.details === null) return row;
  return { ...row, view: texts.view ? '' : row.view, details: texts.details ? '' : row.details };
}

/** Returns the whole row of an actor. */
export function joinRow(items: BaseReader, name: string, { row, texts }: SplitRow): ActorRow {
  if (texts.view === null && texts.details === null) return row;
  return {
    ...row,
    view: texts.view === null ? row.view : readView(items, name, texts.nextBase - 1, texts.view[1]),
    details: texts.details === null ? row.details : rebuild(items, DETAILS + name, texts.details[1]),
  };
}

/** Returns the view that a delta makes of the base with this number. */
export function readView(items: BaseReader, name: string, base: number, delta: TextDelta | null): string {
  return rebuild(items, baseName(name, base), delta);
}

/**
 * Stores the texts of a change.
 * @param row the new row. Each text for which the change has a delta is ignored
 * @returns the whole row, and where its texts are
 */
export function writeTexts(
  items: StateItems,
  { name, delta, step }: Pick<ActorChange, 'name' | 'delta' | 'step'>,
  row: ActorRow,
  before: SplitRow | null,
  revision: number,
): SplitRow {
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
    return { text: rebuild(items, base, composed), based: [weight, composed], isNewBase: false };
  };
  // Only a step adds weight to the view, because only the trimming of steps removes its earlier bases.
  const view = advance('view', baseName(name, old.nextBase - 1), SHORT_TEXT, step !== undefined);
  const details = advance('details', DETAILS + name, SHORT_DETAILS, true);
  if (view.isNewBase) items.add(baseName(name, old.nextBase), [revision, view.text]);
  if (details.isNewBase) items.set(DETAILS + name, [revision, details.text]);
  else if (details.based === null && old.details !== null) items.set(DETAILS + name, undefined);
  const nextBase = old.nextBase + (view.isNewBase ? 1 : 0);
  return {
    row: { ...row, view: view.text, details: details.text },
    texts: { firstBase: old.firstBase, nextBase, view: view.based, details: details.based },
  };
}

/** Returns the number of the oldest base that the present view or a later one can rest on. */
export function presentBase({ nextBase, view }: Texts): number {
  return view === null ? nextBase : nextBase - 1;
}

/** Deletes the bases of the view that have a number below `firstBase`. */
export function trimBases(items: StateItems, name: string, texts: Texts, firstBase: number): Texts {
  if (firstBase <= texts.firstBase) return texts;
  for (let base = texts.firstBase; base < firstBase; base += 1) items.set(baseName(name, base), undefined);
  return { ...texts, firstBase };
}

export function deleteTexts(items: StateItems, name: string, texts: Texts): void {
  trimBases(items, name, texts, texts.nextBase);
  if (texts.details !== null) items.set(DETAILS + name, undefined);
}

/**
 * Removes from a change the delta of each text whose stored deltas outweigh it. That text then becomes a new base.
 * @returns the same object if there is no such text
 */
export function dropHeavyDeltas(change: ActorChange, texts: Texts): ActorChange {
  const { row, delta } = change;
  if (row == null || delta === undefined) return change;
  const view = (texts.view?.[0] ?? 0) < row.view.length ? delta.view : null;
  const details = (texts.details?.[0] ?? 0) <= row.details.length ? delta.details : null;
  return view === delta.view && details === delta.details ? change : { ...change, delta: { view, details } };
}

function rebuild(items: BaseReader, base: string, delta: TextDelta | null): string {
  const item = items.get<BaseItem>(base);
  if (item === undefined) throw items.reportDamage(damaged(`the item ${JSON.stringify(base)} is missing`));
  return delta === null ? item[1] : patch(items, base, item[1], delta);
}

function patch(items: BaseReader, name: string, before: string, delta: TextDelta): string {
  const text = applyDelta(before, delta);
  if (text !== null) return text;
  throw items.reportDamage(damaged(`the text rebuilt from ${JSON.stringify(name)} has a wrong checksum`));
}

function baseName(name: string, base: number): string {
  return `${BASES}${name}/${base}`;
}
