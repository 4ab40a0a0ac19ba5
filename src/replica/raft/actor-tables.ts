import type { BackupRecord } from '../../../machines/backup.ts';
import {
  type ActorChange,
  type ActorSummary,
  type OutboxMessage,
  summaryOf,
} from '../../../machines/durable/changes.ts';
import {
  decodeRow,
  decodeStep,
  type EncodedRow,
  type EncodedStep,
  encodeRow,
} from '../../../machines/durable/encoding.ts';
import type { Json } from '../../../machines/json.ts';
import type { StateItem } from '../../../machines/raft/types.ts';
import {
  groupKey,
  type HistoryEntry,
  type StoredActor,
  TIME_DIGITS,
  timeField,
} from '../../protocol/stored-actors.ts';
import { hash } from '../../util/hash.ts';
import { merged } from '../../util/sorted-map.ts';
import { fromSortable, sortable } from './key-registers.ts';
import { type FrozenItems, type StateItems, take } from './state-items.ts';

/**
 * The prefixes of the items that hold durable actors. `name` is `type/id`, and `group` stands for a type, a status, a
 * version and a state value. Each value is a pair of a revision and the content.
 *
 * | item                   | content                                                  |
 * | ---------------------- | -------------------------------------------------------- |
 * | `actors/name`          | `[row, sinceMs, [firstStep, nextStep, singleEnd], open]` |
 * | `blocks/name/step`     | the short steps among `BLOCK` steps from that one on     |
 * | `history/name/step`    | a long step: `[revision of the one before, ...texts]`    |
 * | `outbox/id`            | `[position in its commit, message]`                      |
 * | `deleted/bucket`       | nothing; the revision is that of the deletion            |
 * | `count/type/group`     | `[count, summary]`                                       |
 * | `state/group/id`       | nothing                                                  |
 * | `age/group/sinceMs/id` | nothing                                                  |
 * | `timers/dueMs/name`    | nothing                                                  |
 * | `recover/name`         | nothing                                                  |
 *
 * The last five are indexes, which `#put` derives from the actors. Writing one more item costs a checkpoint as much as
 * 3 kB of content. So short steps are grouped into blocks, and stay in the actor's item (`open`) until their block is full.
 */
export const ACTORS = 'actors/';
const BLOCKS = 'blocks/';
const HISTORY = 'history/';
export const OUTBOX = 'outbox/';
const DELETED = 'deleted/';
const COUNT = 'count/';
const STATE = 'state/';
const AGE = 'age/';
const TIMERS = 'timers/';
const RECOVER = 'recover/';
/** The prefixes of all items that belong to existing actors. */
export const ACTOR_PREFIXES = [ACTORS, BLOCKS, HISTORY, OUTBOX, COUNT, STATE, AGE, TIMERS, RECOVER];

const NOTHING = [0, null] as const;
/** Deletions are recorded in this many buckets, by a hash of the name, so that their records take bounded space. */
const DELETION_BUCKETS = 4096;
/** The most steps that one change removes from a history, after its limit was lowered. */
const MAX_TRIMMED = 100;
/** The number of steps that a block covers, which stored data depend on, and the most characters of a step in a block. */
const BLOCK = 8;
const SHORT_STEP = 400;

/** Tells in which items the steps of an actor are stored. */
type History = Pick<StoredActor, 'firstStep' | 'nextStep'> & {
  /** No step from this number on has an item of its own. */
  readonly singleEnd: number;
  /** The short steps of the block that is not full yet. They stay encoded, because each step writes them again. */
  readonly open: readonly StepItem[];
};
type StepItem = readonly [number: number, revision: number, before: number, ...EncodedStep];
type Actor = StoredActor & History;

const NO_HISTORY: History = { firstStep: 0, nextStep: 0, singleEnd: 0, open: [] };

/** The actors of a type that have the same summary. */
export type ActorGroup = ActorSummary & { readonly key: string; readonly count: number };

type ActorRecord = Extract<BackupRecord, { actor: string } | { history: string } | { message: object }>;
type OutboxItem = readonly [number, readonly [position: number, OutboxMessage]];
type ActorItem = readonly [
  number,
  readonly [EncodedRow, number, readonly [number, number, number], readonly StepItem[]],
];
type BlockItem = readonly [number, readonly StepItem[]];
type HistoryItem = readonly [number, readonly [before: number, ...EncodedStep]];
type CountItem = readonly [number, readonly [number, ActorSummary]];

/** The durable actors in the replicated state, with their histories, the outbox, and the indexes. It runs no user code. */
export class ActorTables {
  readonly #items: StateItems;

  constructor(items: StateItems) {
    this.#items = items;
  }

  /** Null if the actor does not exist. @param name `type/id` */
  get(name: string): Actor | null {
    const item = this.#items.get<ActorItem>(ACTORS + sortable(name));
    return item === undefined ? null : decodeActor(item);
  }

  /** Stores the result of a step. */
  apply({ name, timeMs, row, emitted, step, sent = [], taken = [] }: ActorChange, revision: number): void {
    for (const [position, message] of sent.entries())
      this.#items.add(OUTBOX + message.id, [revision, [position, message]]);
    for (const id of taken) this.#items.set(OUTBOX + id, undefined);
    if (row === undefined) return;
    const before = this.get(name);
    if (row === null) return before === null ? undefined : this.#delete(name, before, revision);
    const was = before && summaryOf(before.row);
    const is = summaryOf(row);
    let { index = revision, sinceMs = 0 } = before ?? {};
    let history: History = before ?? NO_HISTORY;
    if (step !== undefined) {
      if (was?.value !== is.value) sinceMs = timeMs;
      const { cause, limit } = step;
      const own: StepItem = [
        history.nextStep,
        revision,
        before?.index ?? 0,
        cause,
        row.view,
        emitted ?? '[]',
      ];
      history = this.#append(name, history, own, limit);
    }
    if (emitted !== undefined) index = revision;
    const { firstStep, nextStep, singleEnd, open } = history;
    this.#put(name, before, { row, index, sinceMs, firstStep, nextStep, singleEnd, open }, [was, is]);
  }

  /** Adds a record of a backup. */
  load(record: ActorRecord): void {
    const { index } = record;
    if ('actor' in record) {
      const {
        actor,
        row,
        since: sinceMs,
        steps: [firstStep, nextStep],
      } = record;
      // Each step of a backup has an item of its own.
      const history = { firstStep, nextStep, singleEnd: nextStep, open: [] };
      this.#put(actor, this.get(actor), { row: decodeRow(row), index, sinceMs, ...history });
    } else if ('history' in record)
      this.#items.set(stepName(HISTORY, record.history, record.number), [
        index,
        [record.before, ...record.step],
      ]);
    else this.#items.set(OUTBOX + record.message.id, [index, [record.place, record.message]]);
  }

  /** Replaces an actor, and updates the indexes. Null stands for an actor that does not exist. */
  #put(
    name: string,
    before: Actor | null,
    after: Actor | null,
    [was, is]: readonly (ActorSummary | null)[] = [before, after].map((one) => one && summaryOf(one.row)),
  ): void {
    const items = this.#items;
    const own = sortable(name);
    if (after === null) items.set(ACTORS + own, undefined);
    else items[before === null ? 'add' : 'set'](ACTORS + own, encodeActor(after));
    const move = (from: string | null, to: string | null) => {
      if (from === to) return;
      if (from !== null) items.set(from, undefined);
      if (to !== null) items.add(to, NOTHING);
    };
    const [dueBefore = null, dueAfter = null] = [before?.row.dueMs, after?.row.dueMs];
    if (dueBefore !== dueAfter) move(timerName(own, dueBefore), timerName(own, dueAfter));
    move(before?.row.needsRecovery ? RECOVER + own : null, after?.row.needsRecovery ? RECOVER + own : null);

    if (was?.value === is?.value && was?.status === is?.status && was?.version === is?.version) return;
    const cut = own.indexOf('/') + 1;
    const [type, id] = [own.slice(0, cut), own.slice(cut)];
    const [left = null, joined = null] = [was && this.#count(type, was, -1), is && this.#count(type, is, 1)];
    move(left && `${STATE}${left}/${id}`, joined && `${STATE}${joined}/${id}`);
    move(
      before && `${AGE}${left}/${timeField(before.sinceMs)}/${id}`,
      after && `${AGE}${joined}/${timeField(after.sinceMs)}/${id}`,
    );
  }

  /**
   * The steps of an actor after a revision, oldest first.
   * @returns `isTruncated`: the history has dropped steps after `after`. `isComplete`: it has dropped none, and no
   * earlier actor with this name was deleted since then
   */
  history(
    name: string,
    after: number,
  ): { readonly isComplete: boolean; readonly isTruncated: boolean; steps(): Iterable<HistoryEntry> } {
    const items = this.#items;
    const { index = 0, firstStep = 0, nextStep = 0, open = [] } = this.get(name) ?? {};
    const readItem = (number: number): StepItem => {
      const start = number - (number % BLOCK);
      const block =
        start + BLOCK > nextStep ? open : items.get<BlockItem>(stepName(BLOCKS, name, start))?.[1];
      const short = block?.find(([own]) => own === number);
      if (short !== undefined) return short;
      const [revision, rest] = items.get<HistoryItem>(stepName(HISTORY, name, number)) as HistoryItem;
      return [number, revision, ...rest];
    };
    const readStep = (number: number) => decodeStepItem(readItem(number));
    let [low, high] = [index <= after ? nextStep : firstStep, nextStep];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (readStep(middle).index <= after) low = middle + 1;
      else high = middle;
    }
    const previous = low < nextStep ? readStep(low).before : index;
    const deleted = () => items.get<readonly [number]>(deletionName(name))?.[0] ?? 0;
    return {
      isComplete: (previous || deleted()) <= after,
      isTruncated: previous > after,
      *steps() {
        for (let number = low; number < nextStep; number += 1) {
          const { index: revision, step } = readStep(number);
          yield { index: revision, step };
        }
      },
    };
  }

  /** The groups of a type that have actors. @param type the name of the type, with a slash at its end */
  groups(type: string): readonly ActorGroup[] {
    const prefix = COUNT + sortable(type);
    return Array.from(this.#items.scan<CountItem>(prefix), ([name, [, [count, summary]]]) => ({
      ...summary,
      count,
      key: name.slice(prefix.length),
    }));
  }

  /**
   * The ids of the actors in some groups of a type, in the order of their UTF-8 bytes.
   * @param groups null for all
   */
  ids(type: string, groups: readonly ActorGroup[] | null, after: string | null, limit: number): string[] {
    const prefixes = groups?.map(({ key }) => `${STATE}${key}/`) ?? [ACTORS + sortable(type)];
    return this.#listSuffixes(prefixes, after, limit);
  }

  /**
   * The actors in some groups, sorted by when they entered their state value, oldest first.
   * @param after the `position` of the last actor of the previous page
   */
  oldest(
    groups: readonly ActorGroup[],
    after: string | null,
    limit: number,
  ): readonly { readonly id: string; readonly sinceMs: number; readonly position: string }[] {
    const prefixes = groups.map(({ key }) => `${AGE}${key}/`);
    return this.#listSuffixes(prefixes, after, limit).map((position) => ({
      id: position.slice(TIME_DIGITS + 1),
      sinceMs: Number(position.slice(0, TIME_DIGITS)),
      position,
    }));
  }

  /**
   * The actors with timers, by the time of their next one. `dueMs` is rounded up.
   * @param after the `position` of the last actor of the previous page
   */
  *timers(
    after: string | null,
  ): Iterable<{ readonly name: string; readonly dueMs: number; readonly position: string }> {
    for (const [item] of this.#items.scan(TIMERS, after)) {
      const position = item.slice(TIMERS.length);
      const name = fromSortable(position.slice(TIME_DIGITS + 1));
      yield { name, dueMs: Number(position.slice(0, TIME_DIGITS)), position };
    }
  }

  /** The actors that a new owner must load. */
  toRecover(): readonly string[] {
    return this.#listSuffixes([RECOVER], null, Number.POSITIVE_INFINITY);
  }

  /** The outbox, in the order of its commits. */
  outbox(): readonly OutboxMessage[] {
    const items = this.#items.scan<OutboxItem>(OUTBOX);
    return Array.from(items, ([, [revision, [position, message]]]) => ({ revision, position, message }))
      .sort((a, b) => a.revision - b.revision || a.position - b.position)
      .map(({ message }) => message);
  }

  #delete(name: string, actor: Actor, revision: number): void {
    this.#trim(name, actor.firstStep, actor.nextStep, actor.singleEnd);
    this.#items.set(deletionName(name), [revision, null]);
    this.#put(name, actor, null);
  }

  /** Adds a step to a history, and keeps the latest `limit` steps. */
  #append(name: string, { firstStep, singleEnd, open }: History, step: StepItem, limit: number): History {
    const [number, revision, before, cause, view, emitted] = step;
    const nextStep = number + 1;
    if (cause.length + view.length + emitted.length <= SHORT_STEP) open = [...open, step];
    else {
      this.#items.add(stepName(HISTORY, name, number), [revision, [before, cause, view, emitted]]);
      singleEnd = nextStep;
    }
    const kept = Math.min(Math.max(firstStep, nextStep - limit), firstStep + MAX_TRIMMED);
    if ((open[0]?.[0] ?? kept) < kept) open = open.filter(([own]) => own >= kept);
    this.#trim(name, firstStep, kept, singleEnd);
    if (nextStep % BLOCK === 0 && open.length > 0) {
      this.#items.add(stepName(BLOCKS, name, nextStep - BLOCK), [revision, open]);
      open = [];
    }
    return { firstStep: kept, nextStep, singleEnd, open };
  }

  /** Removes the items of the steps with `from <= number < to`. A block is removed together with its last step. */
  #trim(name: string, from: number, to: number, singleEnd: number): void {
    for (let step = from; step < to; step += 1) {
      if (step < singleEnd) this.#items.set(stepName(HISTORY, name, step), undefined);
      if ((step + 1) % BLOCK === 0) this.#items.set(stepName(BLOCKS, name, step + 1 - BLOCK), undefined);
    }
  }

  /** Changes the size of a group. @returns its key */
  #count(type: string, summary: ActorSummary, by: number): string {
    const key = groupKey(type, summary);
    const count = (this.#items.get<CountItem>(COUNT + type + key)?.[1][0] ?? 0) + by;
    this.#items.set(COUNT + type + key, count === 0 ? undefined : [0, [count, summary]]);
    return key;
  }

  /** Lists the names of the items under these prefixes, without the prefix, merged into one sorted list. */
  #listSuffixes(prefixes: readonly string[], after: string | null, limit: number): string[] {
    const items = this.#items;
    function* scanSuffixes(prefix: string) {
      for (const [name] of items.scan(prefix, after && sortable(after)))
        yield [name.slice(prefix.length), null] as const;
    }
    return take(merged(prefixes.map(scanSuffixes)), limit).map(([ending]) => fromSortable(ending));
  }
}

/**
 * Converts an item to backup records; null for an item of an index, which a restore derives again.
 * @param items used to look up the actor that a block belongs to
 */
export function toBackupRecords(name: string, item: Json, items: FrozenItems): readonly ActorRecord[] | null {
  if (name.startsWith(OUTBOX)) {
    const [index, [position, message]] = item as OutboxItem;
    return [{ message, index, place: position }];
  }
  if (name.startsWith(ACTORS)) {
    const { row, index, sinceMs: since, firstStep, nextStep, open } = decodeActor(item as ActorItem);
    const actor = fromSortable(name.slice(ACTORS.length));
    const steps = open.map((step) => toStepRecord(actor, step));
    return [{ actor, index, since, steps: [firstStep, nextStep], row: encodeRow(row) }, ...steps];
  }
  const cut = name.lastIndexOf('/');
  const actor = name.slice(name.indexOf('/') + 1, cut);
  if (name.startsWith(HISTORY)) {
    const [revision, rest] = item as HistoryItem;
    return [toStepRecord(actor, [Number(name.slice(cut + 1)), revision, ...rest])];
  }
  if (!name.startsWith(BLOCKS)) return null;
  const [[, own]] = take(items.scan(ACTORS + sortable(actor)), 1) as [StateItem];
  const { firstStep } = decodeActor(own as ActorItem);
  return (item as BlockItem)[1].flatMap((step) => (step[0] < firstStep ? [] : toStepRecord(actor, step)));
}

function toStepRecord(history: string, [number, index, before, ...step]: StepItem): ActorRecord {
  return { history, number, index, before, step };
}

/** @returns also `before`: the revision of the step before this one, or 0 */
function decodeStepItem([, index, before, ...step]: StepItem): HistoryEntry & { readonly before: number } {
  return { index, before, step: decodeStep(step) };
}

function decodeActor([index, [row, sinceMs, [firstStep, nextStep, singleEnd], open]]: ActorItem): Actor {
  return { row: decodeRow(row), index, sinceMs, firstStep, nextStep, singleEnd, open };
}

function encodeActor({ row, index, sinceMs, firstStep, nextStep, singleEnd, open }: Actor): ActorItem {
  return [index, [encodeRow(row), sinceMs, [firstStep, nextStep, singleEnd], open]];
}

function timerName(name: string, dueMs: number | null): string | null {
  return dueMs === null ? null : `${TIMERS}${timeField(dueMs)}/${name}`;
}

function stepName(prefix: typeof BLOCKS | typeof HISTORY, name: string, step: number): string {
  return `${prefix}${name}/${step}`;
}

function deletionName(name: string): string {
  return DELETED + (hash(0, name) % DELETION_BUCKETS);
}
