import { bisect } from '../../../../../machines/util/index.ts';
import { type StateItems, walkItems } from '../../../../core/replica/raft/index.ts';
import { SLICE_BUDGET, type Sliced } from '../../../../core/util/index.ts';
import { fromSortable, toSortable } from '../../../util/sortable.ts';
import type { ActorChange, ActorRow, ActorSummary } from '../../../wire/actor-changes.ts';
import { decodeRow } from '../../../wire/actor-encoding.ts';
import { diffEntries } from '../../../wire/index-entries.ts';
import {
  groupKey,
  type HistoryEntry,
  isSameSummary,
  type StoredActor,
  TIME_DIGITS,
  timeField,
} from '../../../wire/stored-actors.ts';
import { estimateRemovals } from '../keys/deleted-bytes.ts';
import type { ActorBackupRecord } from './actor-backup.ts';
import {
  ACTORS_PREFIX,
  type ActorItem,
  type ActorWithLayout,
  AGE_PREFIX,
  BLOCKS_PREFIX,
  type BlockItem,
  blockStartOf,
  COUNT_PREFIX,
  type CountItem,
  decodeActor,
  decodeStepItem,
  deletionItemName,
  encodeActor,
  FIELDS_PREFIX,
  HISTORY_PREFIX,
  type HistoryItem,
  type HistoryLayout,
  MAX_SHORT_STEP_LENGTH,
  measureStep,
  RECOVER_PREFIX,
  readActor,
  STATE_PREFIX,
  STEPS_PER_BLOCK,
  type StepFields,
  type StepItem,
  stepItemName,
  TIMERS_PREFIX,
  timerItemName,
} from './actor-items.ts';
import { ActorListing } from './actor-listing.ts';
import {
  currentBaseNumber,
  deleteTexts,
  dropHeavyDeltas,
  type TextEncodings,
  trimBases,
  type VerifiedDelta,
  type WrittenRow,
  writeTexts,
} from './actor-texts.ts';
import { OutboxTables } from './outbox-tables.ts';

const EMPTY_INDEX_ITEM = [0, null] as const;
/**
 * The maximum number of old steps that one commit removes from an actor's history. If the history limit is lowered, the
 * excess is therefore removed gradually.
 */
const MAX_TRIMMED_STEPS = 100;
const NO_HISTORY: Omit<HistoryLayout, 'createdRevision'> = {
  firstStep: 0,
  nextStep: 0,
  separateStepsEnd: 0,
  openBlock: [],
};

/** A committed change, with the full row in place of any delta. `viewDelta` is a smaller form of the row's view. */
export type AppliedChange = ActorChange & { readonly viewDelta?: VerifiedDelta | undefined };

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
    this.#writeActor(name, before, { ...history, row, index, sinceMs, texts });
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
    const low = bisect(index <= after ? nextStep : firstStep, nextStep, (at) => readStep(at)[1] <= after);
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
    const { createdRevision, firstStep, nextStep: number } = history;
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
    return { createdRevision, firstStep: firstKeptStep, nextStep, separateStepsEnd, openBlock };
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
