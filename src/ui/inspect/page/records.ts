import type { TraceRecord } from '../../../trace/format.ts';
import { activeIds } from '../../../trace/world.ts';
import { eventText, stateText } from './labels.ts';
import { isHeartbeat, type Picture } from './picture.ts';
import type { Recording } from './recording.ts';
import type { Filter } from './view.ts';

/** The most records in a list. */
const MAX_FOUND = 120;
/** The most records that are searched for a list. */
export const MAX_SEARCHED = 50_000;

/** A record for people: who, what, more about it, and the name of its colour. */
export type Described = readonly [who: string, what: string, more: string, appearance: string];

export function describe(record: TraceRecord, picture: Picture): Described {
  switch (record.kind) {
    case 'step': {
      const { node, actor, chart, state, event, effects = [] } = record;
      const after = [stateText(chart, state), ...effects.map(({ type }) => type)].filter(
        (text) => text !== '',
      );
      return [
        `${node} ${actor}`.trim(),
        eventText(event.type),
        after.length === 0 ? '' : `→ ${after.join(' · ')}`,
        'ink',
      ];
    }
    case 'send':
    case 'receive':
    case 'lost': {
      const { from = '?', to = '?', type = '' } = picture.arrowOf(record.id) ?? {};
      const way = `${from} → ${to}`;
      if (record.kind === 'lost') return [way, `${type} lost`, record.why, 'lost'];
      return [way, eventText(type), record.kind === 'send' ? 'sent' : 'arrived', 'append'];
    }
    case 'fault':
      return [(record.nodes ?? ['network']).join(' '), record.fault, record.text, 'fault'];
    case 'cluster':
      return ['cluster', record.nodes.join(' '), '', 'ink'];
    case 'chart':
      return ['chart', record.chart, '', 'ink'];
    case 'verdict':
      return ['verdict', record.verdict, record.text, record.verdict === 'ok' ? 'good' : 'fault'];
    case 'dropped':
      return [record.node ?? 'trace', `${record.count} records are missing here`, '', 'fault'];
  }
}

/** The latest records up to a moment that match the filter, the latest first. */
export function findRecords(
  recording: Recording,
  moment: number,
  filter: Filter,
): { readonly found: number[]; readonly searchedAll: boolean } {
  const words = wordsOf(filter);
  const found: number[] = [];
  const last = Math.max(recording.before, moment - MAX_SEARCHED);
  for (let at = moment; at > last && found.length < MAX_FOUND; at -= 1) {
    const record = recording.recordAt(at);
    if (record !== undefined && passes(record, recording.picture, filter, words)) found.push(at);
  }
  return { found, searchedAll: last === recording.before };
}

/**
 * The next moment, forwards or backwards, whose record matches the filter. Without one, the end of the records in
 * that direction.
 */
export function nextRecord(recording: Recording, moment: number, direction: -1 | 1, filter: Filter): number {
  const words = wordsOf(filter);
  let at = moment + direction;
  for (; at > recording.before && at <= recording.end; at += direction) {
    const record = recording.recordAt(at);
    if (record !== undefined && passes(record, recording.picture, filter, words)) return at;
  }
  return at;
}

function wordsOf({ text }: Filter): readonly string[] {
  return text.toLowerCase().match(/\S+/g) ?? [];
}

function passes(record: TraceRecord, picture: Picture, filter: Filter, words: readonly string[]): boolean {
  const { kind } = record;
  if (kind === 'step') {
    if (!filter.steps || (!filter.all && isRoutine(record))) return false;
  } else if (kind === 'send' || kind === 'receive') {
    // A `receive` record without `from` belongs to a `send` record, which is listed.
    if (!filter.messages || (kind === 'receive' && record.from === undefined)) return false;
    if (!filter.all && isHeartbeat(record.body)) return false;
  } else if (kind === 'lost') {
    if (!filter.messages || (!filter.all && picture.arrowOf(record.id)?.isHeartbeat)) return false;
  } else if (kind === 'chart' || !filter.faults) {
    return false;
  }
  if (words.length === 0) return true;
  const text = [kind, ...describe(record, picture).slice(0, 3)].join(' ').toLowerCase();
  return words.every((word) => text.includes(word));
}

/** Steps that are repeated all the time and change no state: ends of turns, heartbeats, batches, and passed checks of the majority. */
function isRoutine({ event, effects, chart, state }: Extract<TraceRecord, { kind: 'step' }>): boolean {
  if (event.type === 'quorum.timeout') return activeIds(chart, state).includes('raft.leader.serving');
  if (event.type === 'heartbeat.timeout' || event.type === 'append.response') return true;
  if (event.type === 'batch.timeout' || event.type === 'turn.ended' || event.type === 'peers.received')
    return true;
  return event.type === 'append.request' && isHeartbeat(event) && (effects?.length ?? 0) < 3;
}
