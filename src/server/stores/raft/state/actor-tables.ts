import type { Json } from '../../../../../machines/json.ts';
import type { JsonText } from '../../../../../machines/json-text.ts';
import {
  type FrozenItems,
  type ItemReader,
  type StateItems,
  walkItems,
} from '../../../../core/replica/raft/index.ts';
import type { ScannedItem } from '../../../../core/runtime/ports.ts';
import { hash } from '../../../../core/util/hash.ts';
import { SLICE_BUDGET, type Sliced } from '../../../../core/util/sliced.ts';
import { sortedMap } from '../../../../core/util/sorted-map.ts';
import { fromSortable, toSortable } from '../../../util/sortable.ts';
import type { ActorChange, ActorRow, ActorSummary, TextDelta } from '../../../wire/actor-changes.ts';
import { decodeRow, type EncodedRow, encodeRow, encodeStep } from '../../../wire/actor-encoding.ts';
import type { BackupRecord } from '../../../wire/backup.ts';
import { measureDelta } from '../../../wire/delta.ts';
import { diffEntries, type FieldCondition, fieldPrefix } from '../../../wire/index-entries.ts';
import {
  groupKey,
  type HistoryEntry,
  isSameSummary,
  type StoredActor,
  TIME_DIGITS,
  timeField,
} from '../../../wire/stored-actors.ts';
import { estimateRemovals } from '../keys/deleted-bytes.ts';
import {
  BASES_PREFIX,
  type BaseTextReader,
  currentBaseNumber,
  DETAILS_PREFIX,
  type DeltaEncodedText,
  deleteTexts,
  dropHeavyDeltas,
  joinRow,
  readView,
  splitRow,
  type TextEncodings,
  trimBases,
  type VerifiedDelta,
  type WrittenRow,
  writeTexts,
} from './actor-texts.ts';
import {
  OUTBOX_PREFIX,
  OUTBOX_PREFIXES,
  OutboxTables,
  OutboxView,
  toMessageRecord,
} from './outbox-tables.ts';

/**
 * The key layout for durable actors in the replicated state. Below, `name` is `type/id`, and `group` identifies a
 * combination of actor type, status, version and state value. Each item is stored as `[revision, content]`.
 *
 * | item                   | content                                                  |
 * | ---------------------- | -------------------------------------------------------- |
 * | `actors/name`          | `[row, sinceMs, step numbers, open, texts]`              |
 * | `bases/name/number`    | a long view; see actor-texts.ts                          |
 * | `details/name`         | long details                                             |
 * | `blocks/name/step`     | the short history steps in the block starting at `step`  |
 * | `history/name/step`    | one long history step, without its number and revision   |
 * | `deleted/bucket`       | nothing; the revision is that of the deletion            |
 * | `count/type/group`     | `[count, summary]`                                       |
 * | `state/group/id`       | nothing                                                  |
 * | `age/group/sinceMs/id` | nothing                                                  |
 * | `timers/dueMs/name`    | nothing                                                  |
 * | `recover/name`         | nothing                                                  |
 * | `fields/entry`         | nothing; see src/server/wire/index-entries.ts               |
 *
 * The last six are secondary indexes, maintained by `#writeActor`. Each additional item costs about as much to
 * checkpoint as 3 kB of content, so short history steps are grouped into blocks. They stay in the actor's own item
 * (`openBlock`) until their block is full.
 */
export const ACTORS_PREFIX = 'actors/';
const BLOCKS_PREFIX = 'blocks/';
const HISTORY_PREFIX = 'history/';
const DELETED_PREFIX = 'deleted/';
const COUNT_PREFIX = 'count/';
const STATE_PREFIX = 'state/';
const AGE_PREFIX = 'age/';
const TIMERS_PREFIX = 'timers/';
const RECOVER_PREFIX = 'recover/';
const FIELDS_PREFIX = 'fields/';
/** The key prefixes of all items that describe existing actors. Deletion markers are not included. */
export const ACTOR_PREFIXES = [
  ACTORS_PREFIX,
  BASES_PREFIX,
  DETAILS_PREFIX,
  BLOCKS_PREFIX,
  HISTORY_PREFIX,
  ...OUTBOX_PREFIXES,
  COUNT_PREFIX,
  STATE_PREFIX,
  AGE_PREFIX,
  TIMERS_PREFIX,
  RECOVER_PREFIX,
  FIELDS_PREFIX,
];

const EMPTY_INDEX_ITEM = [0, null] as const;
/**
 * Deleted actors' names are hashed into this many buckets. Each bucket stores only the revision of its latest deletion,
 * so deletion markers take bounded space.
 */
const DELETION_BUCKETS = 4096;
/**
 * The maximum number of old steps that one commit removes from an actor's history. If the history limit is lowered, the
 * excess is therefore removed gradually.
 */
const MAX_TRIMMED_STEPS = 100;
/**
 * History is stored in blocks of `STEPS_PER_BLOCK` steps; changing this value breaks existing data. A step longer than
 * `MAX_SHORT_STEP_LENGTH` characters is stored as a separate item instead of in its block.
 */
const STEPS_PER_BLOCK = 8;
const MAX_SHORT_STEP_LENGTH = 400;

/** Describes where the steps of an actor's history are stored. */
type HistoryLayout = Pick<StoredActor, 'firstStep' | 'nextStep'> & {
  /** The revision of the actor's first step; 0 if the actor comes from a backup. */
  readonly createdRevision: number;
  /**
   * Steps numbered `separateStepsEnd` or higher are all stored in blocks or in `openBlock`, never as separate items.
   */
  readonly separateStepsEnd: number;
  /** The steps of the newest block, which is not full yet. They are kept encoded because every step rewrites them. */
  readonly openBlock: readonly StepItem[];
};
/**
 * One stored history step. `before` is the revision of the previous step, or 0. `view` is the full text, or a delta
 * from the base text numbered `base`, or null if it equals that base. `base` never decreases from step to step.
 */
type StepFields = readonly [
  before: number,
  cause: JsonText,
  view: JsonText | TextDelta | null,
  emitted: JsonText,
  base: number,
];
type StepItem = readonly [number: number, revision: number, ...StepFields];
/** An actor as read from its `actors/` item. In `row`, long texts that are stored separately are empty. */
type ActorWithLayout = StoredActor & HistoryLayout & { readonly texts: TextEncodings };

const NO_HISTORY: Omit<HistoryLayout, 'createdRevision'> = {
  firstStep: 0,
  nextStep: 0,
  separateStepsEnd: 0,
  openBlock: [],
};

/** A group of actors with the same type and the same summary (mainly status, version and state value). */
export type ActorGroup = ActorSummary & { readonly key: string; readonly count: number };

/** An actor, the time at which it entered its state, and its position in the age index. */
export type AgedActor = { readonly id: string; readonly sinceMs: number; readonly position: string };

/** A committed change, with the full row in place of any delta. `viewDelta` is a smaller form of the row's view. */
export type AppliedChange = ActorChange & { readonly viewDelta?: VerifiedDelta | undefined };

type ActorBackupRecord = Extract<BackupRecord, { actor: string } | { history: string } | { message: object }>;
type ActorItem = readonly [
  number,
  readonly [
    row: EncodedRow,
    sinceMs: number,
    numbers: readonly [firstStep: number, nextStep: number, singleEnd: number, born: number],
    open: readonly StepItem[],
    texts: readonly [
      firstBase: number,
      nextBase: number,
      view: DeltaEncodedText | null,
      details: DeltaEncodedText | null,
    ],
  ],
];
type BlockItem = readonly [number, readonly StepItem[]];
type HistoryItem = readonly [number, StepFields];
type CountItem = readonly [number, readonly [number, ActorSummary]];

/**
 * Stores durable actors in the replicated state, along with their histories, the outbox and the secondary indexes. This
 * class never runs user code.
 */
export class ActorTables {
  readonly outbox: OutboxTables;
  readonly #items: StateItems;

  constructor(items: StateItems) {
    this.#items = items;
    this.outbox = new OutboxTables(items);
  }

  /** Returns the actor named `name` (`type/id`), or null if it does not exist. */
  get(name: string): StoredActor | null {
    return readActor(this.#items, name);
  }

  /** Runs a read on a view of the actors, which writes after its first step do not affect. */
  *view<T>(read: (view: ActorListing) => Sliced<T>): Sliced<T> {
    const items = this.#items.freeze();
    try {
      return yield* read(new ActorListing(items));
    } finally {
      items.close();
    }
  }

  /** Estimates the disk space, in bytes, that records the deletion of an actor, or only of its dead letters. */
  estimateDeletion(name: string, type: 'remove' | 'discard'): number {
    const { deadLetters, waiting } = this.outbox.countsOf(name);
    const actor = type === 'remove' ? this.#readActor(name) : null;
    if (actor === null) return estimateRemovals(name, 2 * deadLetters);
    const { firstStep, nextStep, separateStepsEnd, texts } = actor;
    const steps =
      Math.max(0, separateStepsEnd - firstStep) + Math.ceil((nextStep - firstStep) / STEPS_PER_BLOCK);
    return estimateRemovals(name, steps + texts.nextBase - texts.firstBase + 2 * (deadLetters + waiting));
  }

  /** Removes a change's deltas where the actor's stored deltas have outgrown the text, so the text is stored whole. */
  dropHeavyDeltas(change: ActorChange): ActorChange {
    const actor = change.delta && this.#readActor(change.name);
    return actor ? dropHeavyDeltas(change, actor.texts) : change;
  }

  /**
   * Applies a committed change to an actor: updates its row and history, and adds or removes outbox messages. Only
   * deletions pause, and readers then see the state before the change.
   */
  *apply(change: ActorChange, revision: number): Sliced<AppliedChange> {
    const { name, row, discarded } = change;
    if (row === null || discarded !== undefined)
      yield* this.#items.isolate(this.#deleteActorData(change, revision));
    this.outbox.apply(change, revision);
    if (row == null) return change;
    const writtenRow = this.#storeStep(change, row, this.#readActor(name), revision);
    if (change.delta === undefined) return change;
    const { delta: _, ...rest } = change;
    return { ...rest, row: writtenRow.row, viewDelta: writtenRow.viewDelta };
  }

  /** Gives an actor a new index without a step, so that no earlier ETag matches it. */
  renumber(name: string, revision: number): void {
    const actor = this.#readActor(name);
    if (actor !== null) this.#writeActor(name, actor, { ...actor, index: revision });
  }

  /** Imports one record from a backup. */
  importRecord(record: ActorBackupRecord): void {
    const { index } = record;
    if ('actor' in record) {
      const {
        actor: name,
        since: sinceMs,
        steps: [firstStep, nextStep],
      } = record;
      const before = this.#readActor(name);
      const { row, texts } = writeTexts(this.#items, { name }, decodeRow(record.row), before, index);
      // Steps restored from a backup are stored whole, and as separate items.
      const history = { createdRevision: 0, firstStep, nextStep, separateStepsEnd: nextStep, openBlock: [] };
      this.#writeActor(name, before, { row, index, sinceMs, ...history, texts });
    } else if ('history' in record) {
      const fields: StepFields = [record.before, ...record.step, 0];
      this.#items.set(stepItemName(HISTORY_PREFIX, record.history, record.number), [index, fields]);
    } else this.outbox.importRecord(record);
  }

  #readActor(name: string): ActorWithLayout | null {
    const item = this.#items.get<ActorItem>(ACTORS_PREFIX + toSortable(name));
    return item === undefined ? null : decodeActor(item);
  }

  /** Stores an actor's new row, and its history step if the change has one. Returns the row with its full texts. */
  #storeStep(
    change: ActorChange,
    newRow: ActorRow,
    before: ActorWithLayout | null,
    revision: number,
  ): WrittenRow {
    const { name, timeMs, emitted, step } = change;
    const writtenRow = writeTexts(this.#items, change, newRow, before, revision);
    const { row } = writtenRow;
    let { texts } = writtenRow;
    let { index = revision, sinceMs = 0 } = before ?? {};
    let history: HistoryLayout = before ?? { ...NO_HISTORY, createdRevision: revision };
    if (step !== undefined) {
      if (before?.row.summary.value !== row.summary.value) sinceMs = timeMs;
      const { cause, limit } = step;
      const view = texts.view === null ? row.view : texts.view[1];
      const fields: StepFields = [before?.index ?? 0, cause, view, emitted ?? '[]', currentBaseNumber(texts)];
      const newHistory = this.#appendStep(name, history, revision, fields, limit);
      // Delete unused base texts. That needs a read of the oldest step, so a long history does it only once per block.
      if (limit <= STEPS_PER_BLOCK || blockStartOf(newHistory.firstStep) > blockStartOf(history.firstStep))
        texts = trimBases(this.#items, name, texts, this.#findOldestBase(name, newHistory, texts));
      history = newHistory;
    }
    if (emitted !== undefined) index = revision;
    const { createdRevision, firstStep, nextStep, separateStepsEnd, openBlock } = history;
    this.#writeActor(name, before, {
      row,
      index,
      sinceMs,
      createdRevision,
      firstStep,
      nextStep,
      separateStepsEnd,
      openBlock,
      texts,
    });
    return writtenRow;
  }

  /** Returns the number of the oldest base text that a delta of the actor or of its history still refers to. */
  #findOldestBase(name: string, history: HistoryLayout, texts: TextEncodings): number {
    const currentBase = currentBaseNumber(texts);
    if (texts.firstBase === currentBase || history.firstStep === history.nextStep) return currentBase;
    const [, , , , , , base] = this.#readStep(name, history, history.firstStep);
    return base;
  }

  #readStep(name: string, { nextStep, openBlock }: HistoryLayout, number: number): StepItem {
    const items = this.#items;
    const start = blockStartOf(number);
    const block =
      start + STEPS_PER_BLOCK > nextStep
        ? openBlock
        : items.get<BlockItem>(stepItemName(BLOCKS_PREFIX, name, start))?.[1];
    const shortStep = block?.find(([stepNumber]) => stepNumber === number);
    if (shortStep !== undefined) return shortStep;
    const [revision, fields] = items.get<HistoryItem>(stepItemName(HISTORY_PREFIX, name, number))!;
    return [number, revision, ...fields];
  }

  /** Writes an actor and updates the indexes. `before` is null for a new actor; `after` is null for a deleted one. */
  #writeActor(name: string, before: ActorWithLayout | null, after: ActorWithLayout | null): void {
    const [oldSummary = null, newSummary = null] = [before?.row.summary, after?.row.summary];
    const items = this.#items;
    const sortableName = toSortable(name);
    if (after === null) items.set(ACTORS_PREFIX + sortableName, undefined);
    else
      items[before === null ? 'add' : 'set'](ACTORS_PREFIX + sortableName, encodeActor(after), {
        asText: true,
        isCached: true,
      });
    const moveIndexEntry = (from: string | null, to: string | null) => {
      if (from === to) return;
      if (from !== null) items.set(from, undefined);
      if (to !== null) items.add(to, EMPTY_INDEX_ITEM);
    };
    const [dueBefore = null, dueAfter = null] = [before?.row.dueMs, after?.row.dueMs];
    if (dueBefore !== dueAfter)
      moveIndexEntry(timerItemName(sortableName, dueBefore), timerItemName(sortableName, dueAfter));
    moveIndexEntry(
      before?.row.needsRecovery ? RECOVER_PREFIX + sortableName : null,
      after?.row.needsRecovery ? RECOVER_PREFIX + sortableName : null,
    );

    const { removed, added } = diffEntries(name, before?.row ?? null, after?.row ?? null);
    for (const entry of removed) items.set(FIELDS_PREFIX + toSortable(entry), undefined);
    for (const entry of added) items.add(FIELDS_PREFIX + toSortable(entry), EMPTY_INDEX_ITEM);
    if (isSameSummary(oldSummary, newSummary)) return;
    const splitIndex = sortableName.indexOf('/') + 1;
    const [type, id] = [sortableName.slice(0, splitIndex), sortableName.slice(splitIndex)];
    const [oldGroup = null, newGroup = null] = [
      oldSummary && this.#addToGroupCount(type, oldSummary, -1),
      newSummary && this.#addToGroupCount(type, newSummary, 1),
    ];
    moveIndexEntry(
      oldGroup && `${STATE_PREFIX}${oldGroup}/${id}`,
      newGroup && `${STATE_PREFIX}${newGroup}/${id}`,
    );
    moveIndexEntry(
      before && `${AGE_PREFIX}${oldGroup}/${timeField(before.sinceMs)}/${id}`,
      after && `${AGE_PREFIX}${newGroup}/${timeField(after.sinceMs)}/${id}`,
    );
  }

  /**
   * Returns the steps in an actor's history whose revision is greater than `after`, oldest first.
   *
   * `isTruncated` is true if some of those steps have already been trimmed from the history. `isComplete` is true if
   * none were trimmed, and no earlier actor with the same name was deleted after that revision.
   */
  history(
    name: string,
    after: number,
  ): { readonly isComplete: boolean; readonly isTruncated: boolean; steps(): Iterable<HistoryEntry> } {
    const items = this.#items;
    const actor = this.#readActor(name);
    const { index = 0, firstStep = 0, nextStep = 0 } = actor ?? {};
    const readStep = (number: number) => this.#readStep(name, actor!, number);
    let [low, high] = [index <= after ? nextStep : firstStep, nextStep];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      const [, revision] = readStep(middle);
      if (revision <= after) low = middle + 1;
      else high = middle;
    }
    const [, , previous] = low < nextStep ? readStep(low) : [0, 0, index];
    const readDeletionRevision = () => items.get<readonly [number]>(deletionItemName(name))?.[0] ?? 0;
    return {
      isComplete: (previous || readDeletionRevision()) <= after,
      isTruncated: low === firstStep && previous > after,
      *steps() {
        for (let number = low; number < nextStep; number += 1)
          yield decodeStepItem(items, name, readStep(number));
      },
    };
  }

  /**
   * Lists the actors that have a pending timer, earliest deadline first. `dueMs` is rounded up. Among removed timers,
   * an entry without a name marks each point at which the caller should pause.
   * @param after the `position` of the last actor on the previous page
   */
  *timers(
    after: string | null,
  ): Iterable<{ readonly name: string | null; readonly dueMs: number; readonly position: string }> {
    const from = after === null ? TIMERS_PREFIX : `${TIMERS_PREFIX}${after}\0`;
    let removedItemCount = 0;
    for (const [item, value] of this.#items.scanWithRemovals(TIMERS_PREFIX, from)) {
      if (value === undefined) {
        removedItemCount += 1;
        if (removedItemCount % SLICE_BUDGET !== 0 || !item.startsWith(TIMERS_PREFIX)) continue;
      }
      const position = item.slice(TIMERS_PREFIX.length);
      const name = value === undefined ? null : fromSortable(position.slice(TIME_DIGITS + 1));
      yield { name, dueMs: Number(position.slice(0, TIME_DIGITS)), position };
    }
  }

  /** Lists the actors that a new leader must load, because they have running invocations or are suspended. */
  *listActorsToRecover(): Sliced<readonly string[]> {
    const names: string[] = [];
    for (const [name, item] of walkItems(this.#items, RECOVER_PREFIX)) {
      if (item !== undefined) names.push(fromSortable(name.slice(RECOVER_PREFIX.length)));
      yield 1;
    }
    return names;
  }

  *#deleteActorData({ name, row, discarded }: ActorChange, revision: number): Sliced {
    if (discarded !== undefined) yield* this.outbox.discard(name, discarded);
    const actor = row === null ? this.#readActor(name) : null;
    if (actor === null) return;
    for (let step = actor.firstStep; step < actor.nextStep; step += 1) {
      this.#deleteSteps(name, step, step + 1, actor.separateStepsEnd);
      if (step < actor.separateStepsEnd || step % STEPS_PER_BLOCK === 0) yield 1;
    }
    yield* deleteTexts(this.#items, name, actor.texts);
    this.#items.set(deletionItemName(name), [revision, null]);
    this.#writeActor(name, actor, null);
  }

  /** Appends a step to an actor's history, and trims the history towards its latest `limit` steps. */
  #appendStep(
    name: string,
    history: HistoryLayout,
    revision: number,
    fields: StepFields,
    limit: number,
  ): HistoryLayout {
    const { firstStep, nextStep: number } = history;
    const nextStep = number + 1;
    let { separateStepsEnd, openBlock } = history;
    if (measureStep(fields) <= MAX_SHORT_STEP_LENGTH)
      openBlock = [...openBlock, [number, revision, ...fields]];
    else {
      this.#items.add(stepItemName(HISTORY_PREFIX, name, number), [revision, fields]);
      separateStepsEnd = nextStep;
    }
    const firstKeptStep = Math.min(Math.max(firstStep, nextStep - limit), firstStep + MAX_TRIMMED_STEPS);
    if ((openBlock[0]?.[0] ?? firstKeptStep) < firstKeptStep)
      openBlock = openBlock.filter(([stepNumber]) => stepNumber >= firstKeptStep);
    this.#deleteSteps(name, firstStep, firstKeptStep, separateStepsEnd);
    if (nextStep % STEPS_PER_BLOCK === 0 && openBlock.length > 0) {
      this.#items.add(stepItemName(BLOCKS_PREFIX, name, nextStep - STEPS_PER_BLOCK), [revision, openBlock], {
        asText: true,
      });
      openBlock = [];
    }
    return {
      createdRevision: history.createdRevision,
      firstStep: firstKeptStep,
      nextStep,
      separateStepsEnd,
      openBlock,
    };
  }

  /** Deletes the stored steps numbered `from` up to, but not including, `to`. A block is deleted with its last step. */
  #deleteSteps(name: string, from: number, to: number, separateStepsEnd: number): void {
    for (let step = from; step < to; step += 1) {
      if (step < separateStepsEnd) this.#items.set(stepItemName(HISTORY_PREFIX, name, step), undefined);
      if ((step + 1) % STEPS_PER_BLOCK === 0)
        this.#items.set(stepItemName(BLOCKS_PREFIX, name, step + 1 - STEPS_PER_BLOCK), undefined);
    }
  }

  /** Adds `difference` to the number of actors in a group, and returns the group's key. */
  #addToGroupCount(type: string, summary: ActorSummary, difference: number): string {
    const key = groupKey(type, summary);
    const count = (this.#items.get<CountItem>(COUNT_PREFIX + type + key)?.[1][0] ?? 0) + difference;
    this.#items.set(COUNT_PREFIX + type + key, count === 0 ? undefined : [0, [count, summary]]);
    return key;
  }
}

/** Lists the actors as of one moment, in slices. */
export class ActorListing {
  readonly outbox: OutboxView;
  readonly #items: ItemReader;

  constructor(items: ItemReader) {
    this.outbox = new OutboxView(items);
    this.#items = items;
  }

  get(name: string): StoredActor | null {
    return readActor(this.#items, name);
  }

  /** Returns the non-empty groups of an actor type. `type` is the type's name followed by a slash. */
  *listGroups(
    type: string,
    select: (summary: ActorSummary) => boolean = () => true,
  ): Sliced<readonly ActorGroup[]> {
    const prefix = COUNT_PREFIX + toSortable(type);
    const groups: ActorGroup[] = [];
    for (const [name, item] of walkItems<CountItem>(this.#items, prefix)) {
      yield 1;
      if (item === undefined) continue;
      const [, [count, summary]] = item;
      if (select(summary)) groups.push({ ...summary, count, key: name.slice(prefix.length) });
    }
    return groups;
  }

  /**
   * Lists up to `limit` actor ids of one actor type, in UTF-8 byte order, starting after the id `after`.
   * @param groups lists only the actors in these groups; null lists all actors of the type
   */
  listIds(
    type: string,
    groups: readonly ActorGroup[] | null,
    after: string | null,
    limit: number,
  ): Sliced<string[]> {
    const prefixes = groups?.map(({ key }) => `${STATE_PREFIX}${key}/`) ?? [ACTORS_PREFIX + toSortable(type)];
    return this.#listSuffixes(prefixes, after, limit);
  }

  /** Like `listIds`, but lists only the actors whose indexed field matches `condition`. */
  listIdsWhere(
    type: string,
    condition: FieldCondition,
    groups: readonly ActorGroup[],
    after: string | null,
    limit: number,
  ): Sliced<string[]> {
    const prefix = FIELDS_PREFIX + fieldPrefix(type, condition);
    const prefixes = groups.map(({ key }) => `${prefix}${key}/`);
    return this.#listSuffixes(prefixes, after, limit);
  }

  /**
   * Lists the actors in the given groups, starting with the one that has been in its current state the longest.
   * @param after the `position` of the last actor on the previous page
   */
  *listOldest(
    groups: readonly ActorGroup[],
    after: string | null,
    limit: number,
  ): Sliced<readonly AgedActor[]> {
    const prefixes = groups.map(({ key }) => `${AGE_PREFIX}${key}/`);
    const positions = yield* this.#listSuffixes(prefixes, after, limit);
    return positions.map((position) => ({
      id: position.slice(TIME_DIGITS + 1),
      sinceMs: Number(position.slice(0, TIME_DIGITS)),
      position,
    }));
  }

  /** Lists the names of the items under these prefixes, without the prefix, merged into one sorted list. */
  *#listSuffixes(prefixes: readonly string[], after: string | null, limit: number): Sliced<string[]> {
    type Source = { readonly prefix: string; readonly items: Iterator<ScannedItem> };
    /** The sources, ordered by their next suffix. A machine with parallel states can have as many groups as actors. */
    const sourcesBySuffix = sortedMap<Source>();
    function* advanceSource(source: Source): Sliced {
      for (let next = source.items.next(); !next.done; next = source.items.next()) {
        yield 1;
        const [name, item] = next.value;
        if (item === undefined) continue;
        sourcesBySuffix.set(name.slice(source.prefix.length), source);
        return;
      }
    }
    for (const prefix of prefixes) {
      const from = after === null ? prefix : `${prefix}${toSortable(after)}\0`;
      yield* advanceSource({ prefix, items: walkItems(this.#items, prefix, from)[Symbol.iterator]() });
      yield 1;
    }
    const suffixes: string[] = [];
    for (let suffix = sourcesBySuffix.minKey(); suffix !== undefined; suffix = sourcesBySuffix.minKey()) {
      if (suffixes.push(fromSortable(suffix)) >= limit) break;
      const source = sourcesBySuffix.get(suffix)!;
      sourcesBySuffix.delete(suffix);
      yield* advanceSource(source);
    }
    return suffixes;
  }
}

function readActor(items: ItemReader, name: string): StoredActor | null {
  const item = items.get<ActorItem>(ACTORS_PREFIX + toSortable(name));
  if (item === undefined) return null;
  const actor = decodeActor(item);
  const { index, sinceMs, firstStep, nextStep } = actor;
  return { row: joinRow(items, name, actor), index, sinceMs, firstStep, nextStep };
}

/**
 * Converts an item of the replicated state to backup records, with all deltas resolved to full texts. Returns null for
 * index entries and base texts, which a restore rebuilds.
 * @param frozen used to look up base texts, and the actor that a history block belongs to
 */
export function toBackupRecords(
  name: string,
  item: Json,
  frozen: FrozenItems,
): readonly ActorBackupRecord[] | null {
  if (name.startsWith(OUTBOX_PREFIX)) return [toMessageRecord(item)];
  const items: BaseTextReader = { get: frozen.get, reportCorruption: (error) => error };
  if (name.startsWith(ACTORS_PREFIX)) {
    const stored = decodeActor(item as ActorItem);
    const { index, sinceMs: since, firstStep, nextStep, openBlock } = stored;
    const actor = fromSortable(name.slice(ACTORS_PREFIX.length));
    const row = encodeRow(joinRow(items, actor, stored));
    const steps = openBlock.map((step) => toStepRecord(items, actor, step));
    return [{ actor, index, since, steps: [firstStep, nextStep], row }, ...steps];
  }
  const splitIndex = name.lastIndexOf('/');
  const actor = name.slice(name.indexOf('/') + 1, splitIndex);
  if (name.startsWith(HISTORY_PREFIX)) {
    const [revision, fields] = item as HistoryItem;
    return [toStepRecord(items, actor, [Number(name.slice(splitIndex + 1)), revision, ...fields])];
  }
  if (!name.startsWith(BLOCKS_PREFIX)) return null;
  const { firstStep } = decodeActor(items.get(ACTORS_PREFIX + toSortable(actor)) as ActorItem);
  return (item as BlockItem)[1].flatMap((step) =>
    step[0] < firstStep ? [] : toStepRecord(items, actor, step),
  );
}

/** Whether the actor that had this name at `revision` is gone. A later actor may have the name now. */
export function isDeletedSince(items: Pick<FrozenItems, 'get'>, name: string, revision: number): boolean {
  const item = items.get(ACTORS_PREFIX + toSortable(name)) as ActorItem | undefined;
  return item === undefined || decodeActor(item).createdRevision > revision;
}

function toStepRecord(items: BaseTextReader, history: string, item: StepItem): ActorBackupRecord {
  const [number, index, before] = item;
  return { history, number, index, before, step: encodeStep(decodeStepItem(items, history, item).step) };
}

function decodeStepItem(items: BaseTextReader, name: string, item: StepItem): HistoryEntry {
  const [, index, , cause, stored, emitted, base] = item;
  const view = typeof stored === 'string' ? stored : readView(items, name, base, stored);
  return { index, step: { cause, view, emitted } };
}

function measureStep([, cause, view, emitted]: StepFields): number {
  const length = cause.length + emitted.length;
  if (view === null) return length;
  return length + (typeof view === 'string' ? view.length : measureDelta(view));
}

function decodeActor([index, [row, sinceMs, numbers, openBlock, texts]]: ActorItem): ActorWithLayout {
  const [firstStep, nextStep, separateStepsEnd, createdRevision] = numbers;
  const [firstBase, nextBase, view, details] = texts;
  return {
    row: decodeRow(row),
    index,
    sinceMs,
    createdRevision,
    firstStep,
    nextStep,
    separateStepsEnd,
    openBlock,
    texts: { firstBase, nextBase, view, details },
  };
}

function encodeActor({
  row,
  index,
  sinceMs,
  createdRevision,
  firstStep,
  nextStep,
  separateStepsEnd,
  openBlock,
  texts,
}: ActorWithLayout): ActorItem {
  const { firstBase, nextBase, view, details } = texts;
  return [
    index,
    [
      encodeRow(splitRow({ row, texts })),
      sinceMs,
      [firstStep, nextStep, separateStepsEnd, createdRevision],
      openBlock,
      [firstBase, nextBase, view, details],
    ],
  ];
}

/** Returns the number of the first step in the history block that contains `step`. */
function blockStartOf(step: number): number {
  return step - (step % STEPS_PER_BLOCK);
}

function timerItemName(name: string, dueMs: number | null): string | null {
  return dueMs === null ? null : `${TIMERS_PREFIX}${timeField(dueMs)}/${name}`;
}

function stepItemName(
  prefix: typeof BLOCKS_PREFIX | typeof HISTORY_PREFIX,
  name: string,
  step: number,
): string {
  return `${prefix}${name}/${step}`;
}

function deletionItemName(name: string): string {
  return DELETED_PREFIX + (hash(0, name) % DELETION_BUCKETS);
}
