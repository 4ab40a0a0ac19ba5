import { applyDelta, diffTexts, lengthAfter } from '../../wire/delta.ts';
import type { ChildIndex } from './details.ts';
import type { ChildRecord } from './record-types.ts';

/**
 * The input of a child often repeats its parent's context, as when an agent passes its messages to a model. The data of
 * such a child is stored as a delta from the text of its parent: the view of the root, or the data of a child machine.
 * Only texts are shared, so the child still gets objects of its own, as they were when it was saved.
 */

/** The parts of a stored row from which the data of its children can be rebuilt. */
export type DataSource = { readonly view: string; readonly index: Pick<ChildIndex, 'get'> };

/**
 * The minimum length of data that is stored as a delta. Shorter data is stored whole, because a delta would save
 * little.
 */
const MIN_SHARED_LENGTH = 2000;
/** Each step that changes a parent compares it with these children again, so their number and length are limited. */
export const MAX_SHARED = { children: 32, characters: 16_000_000 } as const;

export function sharesData({ data }: ChildRecord): boolean {
  return typeof data !== 'string';
}

/**
 * Returns the encoded `ChildData` of a stored child.
 * @throws Error if its delta does not fit the text of its parent
 */
export function readData({ id, data, parent }: ChildRecord, source: DataSource): string {
  if (typeof data === 'string') return data;
  const text = applyDelta(readParentText(parent, source), data);
  if (text === null) throw new Error(`the data of its child "${id}" has a wrong checksum`);
  return text;
}

/**
 * Returns the children as a row with this view must store them. It must be called whenever a view or a child changes.
 * @param children their deltas still refer to `before`
 * @param before the row that the children come from, or null for a new actor
 */
export function shareData(
  children: readonly ChildRecord[],
  view: string,
  before: DataSource | null,
): readonly ChildRecord[] {
  const candidates = selectCandidates(children, before);
  if (candidates.size === 0) return children;
  const readText = (child: ChildRecord) => readData(child, before!);
  return children.map((child) => {
    if (!candidates.has(child)) return child;
    const parent = child.parent === undefined ? undefined : children.find(({ key }) => key === child.parent);
    const base = parent === undefined ? view : readText(parent);
    if (sharesData(child) && base === readParentText(child.parent, before!)) return child;
    const text = readText(child);
    return { ...child, data: diffTexts(base, text) ?? text };
  });
}

/** Selects the children that have shared their data so far, and then the longest ones whose data is new. */
function selectCandidates(children: readonly ChildRecord[], before: DataSource | null): Set<ChildRecord> {
  const selected = new Set<ChildRecord>();
  const changed: ChildRecord[] = [];
  for (const child of children) {
    if (sharesData(child)) selected.add(child);
    else if (child.data.length >= MIN_SHARED_LENGTH) {
      const stored = before?.index.get(child.key);
      if (stored !== undefined && sharesData(stored)) selected.add(child);
      else if (stored?.data !== child.data) changed.push(child);
    }
  }
  if (changed.length === 0) return selected;
  let characters = 0;
  for (const child of selected) characters += measureData(child);
  for (const child of changed.sort((a, b) => b.data.length - a.data.length)) {
    characters += child.data.length;
    if (selected.size >= MAX_SHARED.children || characters > MAX_SHARED.characters) break;
    selected.add(child);
  }
  return selected;
}

function measureData({ data }: ChildRecord): number {
  return typeof data === 'string' ? data.length : lengthAfter(data);
}

function readParentText(parent: string | undefined, source: DataSource): string {
  return parent === undefined ? source.view : readData(source.index.get(parent)!, source);
}
