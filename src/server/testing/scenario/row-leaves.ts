import { fromJson, type Json, type JsonText } from '../../../../machines/util/index.ts';
import { isFields } from '../../../core/wire/index.ts';
import { readData, sharesData } from '../../actors/model/child-data.ts';
import { ChildIndex, encodeDetails } from '../../actors/model/details.ts';
import { parseDetails } from '../../actors/model/record.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';

/**
 * Compares rows of one actor that differ only by their random numbers. A leaf is a name or a value in the JSON of a row,
 * and a column has the leaves of all rows at one position. Two columns that vary alike hold the same random value, even
 * if that is a single digit.
 */

export type Column = readonly string[];
/** A random value: the leaf that each row has for it, and the one that all should have. */
export type Substitution = readonly [column: Column, leaf: string];

const LEAF = /"(?:[^"\\]|\\.)*"|-?\d[\d.e+-]*|true|false|null/g;
/** The details hold the data of children, and delayed events, as JSON within a string. */
const NESTED_JSON = /^"#?[{[]/;
/** A shorter text may occur within another one by chance. */
const MIN_ID_LENGTH = 8;

export function listLeaves(json: string): string[] {
  return json.match(LEAF) ?? [];
}

function mapLeaves(row: ActorRow, change: (leaf: string) => string): ActorRow {
  const view = row.view.replace(LEAF, (leaf) => change(leaf)) as JsonText;
  const details = inlineChildData(row).replace(LEAF, (leaf) =>
    NESTED_JSON.test(leaf)
      ? JSON.stringify((fromJson(leaf) as string).replace(LEAF, (inner) => change(inner)))
      : change(leaf),
  );
  return { ...row, view, details };
}

/** Returns the details without deltas, which would not fit a changed view. */
function inlineChildData(row: ActorRow): string {
  const details = parseDetails(row);
  if (!details.children?.some(sharesData)) return row.details;
  const source = { view: row.view, index: ChildIndex.of(details) };
  const children = details.children.map((child) => ({ ...child, data: readData(child, source) }));
  return encodeDetails({ ...details, children });
}

/** Rows have the same columns if this text is equal. */
export function shapeOf(row: ActorRow): string {
  const { view, details } = mapLeaves(row, () => '0');
  return `${row.summary.value}${view}${details}`;
}

/** @param rows of one shape */
export function listColumns(rows: readonly ActorRow[]): Column[] {
  const columns: string[][] = [];
  for (const row of rows) {
    let at = 0;
    mapLeaves(row, (leaf) => {
      columns[at] ??= [];
      columns[at++]!.push(leaf);
      return leaf;
    });
  }
  return columns;
}

export function varies(column: Column): boolean {
  return column.some((leaf) => leaf !== column[0]);
}

/**
 * Pairs each random leaf of some contexts with the leaf that a recorded context has in its place.
 * @param contexts of one shape. The recorded one may have another
 */
export function findSubstitutions(contexts: readonly Json[], recorded: Json | undefined): Substitution[] {
  const [first] = contexts;
  if (Array.isArray(first)) {
    if (!Array.isArray(recorded)) return [];
    const lists = contexts as readonly (readonly Json[])[];
    return first.flatMap((_, at) =>
      findSubstitutions(
        lists.map((list) => list[at] ?? null),
        recorded[at],
      ),
    );
  }
  if (!isFields(first)) {
    const column = contexts.map((leaf) => JSON.stringify(leaf));
    const isLeaf = recorded === null || !['object', 'undefined'].includes(typeof recorded);
    return isLeaf && varies(column) ? [[column, JSON.stringify(recorded)]] : [];
  }
  if (!isFields(recorded)) return [];
  const all = [recorded, ...contexts].map(
    (fields) => new Map(Object.entries(fields ?? {}) as [string, Json][]),
  );
  const common = new Set(Object.keys(recorded).filter((name) => all.every((fields) => fields.has(name))));
  // The other names may be random. They correspond by their order.
  const [wanted, ...others] = all.map((fields) => [
    ...[...common].map((name) => fields.get(name)!),
    ...[...fields].filter(([name]) => !common.has(name)).flat(),
  ]);
  return findSubstitutions(others, wanted);
}

/** The lengths of the start and of the end that all leaves have in common. */
function measureFrame(leaves: Column): readonly [start: number, end: number] {
  const [first = ''] = leaves;
  const shortest = Math.min(...leaves.map(({ length }) => length));
  let [start, end] = [0, 0];
  while (start < shortest && leaves.every((leaf) => leaf[start] === first[start])) start += 1;
  while (start + end < shortest && leaves.every((leaf) => leaf.at(-1 - end) === first.at(-1 - end))) end += 1;
  return [start, end];
}

/** The part of a column that varies. It is the same for `7` and for `"job-7"`. */
export function coreOf(column: Column): string {
  const [start, end] = measureFrame(column);
  return JSON.stringify(column.map((leaf) => leaf.slice(start, leaf.length - end)));
}

/** Returns the leaf that takes the place of a column which has the same core as a substitution. */
function substituteCore(column: Column, [random, leaf]: Substitution): string {
  const [first = ''] = column;
  const [start, end] = measureFrame(column);
  // The rows may agree by chance in characters that the new leaf does not have.
  const [randomStart, randomEnd] = measureFrame(random);
  const [keptStart, keptEnd] = measureFrame([...random, leaf]);
  const before = first.slice(0, Math.max(0, start - randomStart + keptStart));
  const after = first.slice(first.length - end + randomEnd - keptEnd);
  return before + leaf.slice(keptStart, leaf.length - keptEnd) + after;
}

/**
 * Replaces random values wherever the rows have them: in the context, the output, the children and the delayed events.
 * @param rows of one shape
 */
export function substitute(
  rows: readonly ActorRow[],
  substitutions: readonly Substitution[],
): readonly ActorRow[] {
  if (substitutions.length === 0) return rows;
  const byCore = Map.groupBy(substitutions, ([column]) => coreOf(column));
  const isId = (leaf: string) => leaf.startsWith('"') && leaf.length >= MIN_ID_LENGTH + 2;
  const ids = substitutions.filter(([column, leaf]) => [...column, leaf].every(isId));
  const columns = listColumns(rows).map((column): Column => {
    if (!varies(column)) return column;
    const alike = byCore.get(coreOf(column)) ?? [];
    const same = alike.find(([random]) => random[0] === column[0]) ?? alike[0];
    if (same !== undefined) return new Array(rows.length).fill(substituteCore(column, same));
    // One text may contain several ids.
    return column.map((text, at) =>
      ids.reduce(
        (rest, [random, id]) => rest.replaceAll(random[at]!.slice(1, -1), () => id.slice(1, -1)),
        text,
      ),
    );
  });
  return rows.map((row, at) => {
    let position = 0;
    return mapLeaves(row, () => columns[position++]![at]!);
  });
}
