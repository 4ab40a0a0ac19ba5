import type { Json } from '../../../../../machines/util/index.ts';
import type { FrozenItems } from '../../../../core/replica/raft/index.ts';
import { fromSortable, toSortable } from '../../../util/sortable.ts';
import { encodeRow, encodeStep } from '../../../wire/actor-encoding.ts';
import type { BackupRecord } from '../../../wire/backup.ts';
import {
  ACTORS_PREFIX,
  type ActorItem,
  BLOCKS_PREFIX,
  type BlockItem,
  decodeActor,
  decodeStepItem,
  HISTORY_PREFIX,
  type HistoryItem,
  type StepItem,
} from './actor-items.ts';
import { type BaseTextReader, joinRow } from './actor-texts.ts';
import { OUTBOX_PREFIX, toMessageRecord } from './outbox-tables.ts';

export type ActorBackupRecord = Extract<
  BackupRecord,
  { actor: string } | { history: string } | { message: object }
>;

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

function toStepRecord(items: BaseTextReader, history: string, item: StepItem): ActorBackupRecord {
  const [number, index, before] = item;
  return { history, number, index, before, step: encodeStep(decodeStepItem(items, history, item).step) };
}
