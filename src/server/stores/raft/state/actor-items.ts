import type { JsonText } from '../../../../../machines/util/index.ts';
import type { FrozenItems, ItemReader } from '../../../../core/replica/raft/index.ts';
import { hash } from '../../../../core/util/index.ts';
import { toSortable } from '../../../util/sortable.ts';
import type { ActorSummary, TextDelta } from '../../../wire/actor-changes.ts';
import { decodeRow, type EncodedRow, encodeRow } from '../../../wire/actor-encoding.ts';
import { measureDelta } from '../../../wire/delta.ts';
import { type HistoryEntry, type StoredActor, timeField } from '../../../wire/stored-actors.ts';
import {
  BASES_PREFIX,
  type BaseTextReader,
  DETAILS_PREFIX,
  type DeltaEncodedText,
  joinRow,
  readView,
  splitRow,
  type TextEncodings,
} from './actor-texts.ts';
import { OUTBOX_PREFIXES } from './outbox-tables.ts';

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
 * The last six are secondary indexes, maintained by `ActorTables`. Each additional item costs about as much to
 * checkpoint as 3 kB of content, so short history steps are grouped into blocks. They stay in the actor's own item
 * (`openBlock`) until their block is full.
 */
export const ACTORS_PREFIX = 'actors/';
export const BLOCKS_PREFIX = 'blocks/';
export const HISTORY_PREFIX = 'history/';
const DELETED_PREFIX = 'deleted/';
export const COUNT_PREFIX = 'count/';
export const STATE_PREFIX = 'state/';
export const AGE_PREFIX = 'age/';
export const TIMERS_PREFIX = 'timers/';
export const RECOVER_PREFIX = 'recover/';
export const FIELDS_PREFIX = 'fields/';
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

/**
 * Deleted actors' names are hashed into this many buckets. Each bucket stores only the revision of its latest deletion,
 * so deletion markers take bounded space.
 */
const DELETION_BUCKETS = 4096;
/**
 * History is stored in blocks of `STEPS_PER_BLOCK` steps; changing this value breaks existing data. A step longer than
 * `MAX_SHORT_STEP_LENGTH` characters is stored as a separate item instead of in its block.
 */
export const STEPS_PER_BLOCK = 8;
export const MAX_SHORT_STEP_LENGTH = 400;

/** Describes where the steps of an actor's history are stored. */
export type HistoryLayout = Pick<StoredActor, 'firstStep' | 'nextStep'> & {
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
export type StepFields = readonly [
  before: number,
  cause: JsonText,
  view: JsonText | TextDelta | null,
  emitted: JsonText,
  base: number,
];
export type StepItem = readonly [number: number, revision: number, ...StepFields];
/** An actor as read from its `actors/` item. In `row`, long texts that are stored separately are empty. */
export type ActorWithLayout = StoredActor & HistoryLayout & { readonly texts: TextEncodings };

export type ActorItem = readonly [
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
export type BlockItem = readonly [number, readonly StepItem[]];
export type HistoryItem = readonly [number, StepFields];
export type CountItem = readonly [number, readonly [number, ActorSummary]];

export function readActor(items: ItemReader, name: string): StoredActor | null {
  const item = items.get<ActorItem>(ACTORS_PREFIX + toSortable(name));
  if (item === undefined) return null;
  const actor = decodeActor(item);
  const { index, sinceMs, firstStep, nextStep } = actor;
  return { row: joinRow(items, name, actor), index, sinceMs, firstStep, nextStep };
}

/** Whether the actor that had this name at `revision` is gone. A later actor may have the name now. */
export function isDeletedSince(items: Pick<FrozenItems, 'get'>, name: string, revision: number): boolean {
  const item = items.get(ACTORS_PREFIX + toSortable(name)) as ActorItem | undefined;
  return item === undefined || decodeActor(item).createdRevision > revision;
}

export function decodeStepItem(items: BaseTextReader, name: string, item: StepItem): HistoryEntry {
  const [, index, , cause, stored, emitted, base] = item;
  const view = typeof stored === 'string' ? stored : readView(items, name, base, stored);
  return { index, step: { cause, view, emitted } };
}

export function measureStep([, cause, view, emitted]: StepFields): number {
  const length = cause.length + emitted.length;
  if (view === null) return length;
  return length + (typeof view === 'string' ? view.length : measureDelta(view));
}

export function decodeActor([index, [row, sinceMs, numbers, openBlock, texts]]: ActorItem): ActorWithLayout {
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

export function encodeActor(actor: ActorWithLayout): ActorItem {
  const { index, sinceMs, firstStep, nextStep, separateStepsEnd, createdRevision, openBlock } = actor;
  const { firstBase, nextBase, view, details } = actor.texts;
  return [
    index,
    [
      encodeRow(splitRow(actor)),
      sinceMs,
      [firstStep, nextStep, separateStepsEnd, createdRevision],
      openBlock,
      [firstBase, nextBase, view, details],
    ],
  ];
}

/** Returns the number of the first step in the history block that contains `step`. */
export function blockStartOf(step: number): number {
  return step - (step % STEPS_PER_BLOCK);
}

export function timerItemName(name: string, dueMs: number | null): string | null {
  return dueMs === null ? null : `${TIMERS_PREFIX}${timeField(dueMs)}/${name}`;
}

export function stepItemName(
  prefix: typeof BLOCKS_PREFIX | typeof HISTORY_PREFIX,
  name: string,
  step: number,
): string {
  return `${prefix}${name}/${step}`;
}

export function deletionItemName(name: string): string {
  return DELETED_PREFIX + (hash(0, name) % DELETION_BUCKETS);
}
