import { groups } from 'd3-array';
import { parseJson } from '../../../../machines/util/parse-json.ts';
import { asObject } from '../../../core/util/containers.ts';
import { counted, formatNumber, formatSeconds } from '../../../core/util/format.ts';
import { type DiagramNote, drawLamport, type LamportMessage } from '../../html/lamport.ts';
import { legend } from '../../html/markup.ts';
import { svg } from '../../html/plot.ts';
import type { LoggedMessage, MessageLog } from '../../util/message-log.ts';
import type { ShownFault } from '../data.ts';
import { type Excerpt, excerptOf, isClient } from '../message-selection.ts';
import type { RunSource } from '../source.ts';
import { faultAppearance, faultWords } from './frame.ts';

/** The lane that all clients share. */
const CLIENTS = 'clients';
/** Between two messages, at most so many starts and ends of faults are shown: the last ones. */
const MAX_FAULTS = 4;

const TITLES = {
  contradiction: 'Messages around the anomaly',
  failure: 'The last messages before the failure',
  load: 'The first messages of the load',
} as const;

/** The figure with the diagram of a run; empty if its messages were not recorded, or there were none. */
export function lamportFigure(source: RunSource, faults: readonly ShownFault[]): string {
  const { messageLog: log } = source;
  if (log === undefined || log.count === 0) return '';
  const excerpt = excerptOf(source, log);
  const { messages, around } = excerpt;
  const limit = log.size < log.count ? ` Only the first ${formatNumber(log.size)} were recorded.` : '';
  const all = `The run had ${counted(log.count, 'message')}.${limit}`;
  const [first, last] = [messages[0], messages.at(-1)];
  if (first === undefined || last === undefined)
    return `<p class="note">No messages around the anomaly can be shown. ${all}</p>`;
  const span = last.id - first.id + 1;
  const some = span === messages.length ? 'all' : `${messages.length} of the ${formatNumber(span)}`;
  const kinds = new Set(messages.map((message) => kindOf(message, excerpt)));
  const entries = [
    ['culprit', 'the operation that contradicts the others'],
    ['witness', 'an operation of the anomaly'],
    ['call', 'request or reply'],
    ['peer', 'between nodes'],
    ['dropped', 'lost'],
  ] as const;
  const keys = legend(
    entries.filter(([kind]) => kinds.has(kind)).map(([kind, words]) => [{ class: kind }, words]),
  );
  return `<figure class="messages"><figcaption>${TITLES[around]}${keys}</figcaption>
<div class="scroll" tabindex="0" role="region" aria-label="Lamport diagram">${draw(excerpt, log, source.nodes, faults)}</div>
<p class="note">A Lamport diagram of ${some} messages from ${formatSeconds(first.sentMs, 3)} to ${formatSeconds(last.sentMs, 3)}. Time runs down, not to scale. ${all}
${source.ran === 'test' ? '<code>--log-net-send</code> prints' : '<code>--trace</code> records'} all of them.</p></figure>`;
}

function draw(
  excerpt: Excerpt,
  log: MessageLog,
  nodes: readonly string[],
  faults: readonly ShownFault[],
): string {
  const { messages } = excerpt;
  const laneOf = (name: string) => (isClient(name) ? CLIENTS : name);
  const used = new Set(messages.flatMap(({ src, dest }) => [laneOf(src), laneOf(dest)]));
  const lanes = [...new Set([CLIENTS, ...nodes, ...used])].filter((name) => used.has(name));
  const duplicatesMs = new Map(messages.map(({ id }): [number, number[]] => [id, []]));
  for (const { id, timeMs } of log.duplicates()) duplicatesMs.get(id)?.push(timeMs);
  const arrows = messages.map((message): LamportMessage => {
    const { id, src, dest, type, sentMs, endedMs, lost } = message;
    const attributes = { class: `message ${kindOf(message, excerpt)}` };
    return {
      timeMs: sentMs,
      from: laneOf(src),
      to: laneOf(dest),
      arrivedMs: lost === null ? endedMs : null,
      isLost: lost !== null,
      words: describeMessage(message),
      arrivalWords: `${dest} receives ${type} from ${src}`,
      title: `message ${id}: ${message.text || type}`,
      attributes,
      duplicates: duplicatesMs.get(id)!.map((timeMs) => ({ timeMs, attributes })),
    };
  });
  const entries = [...describeFaults(faults, arrows), ...arrows];
  return svg(drawLamport({ lanes, entries, formatTime: (timeMs) => formatSeconds(timeMs, 3) }), {});
}

/** The starts and ends of the faults that last while these messages are sent. */
function describeFaults(faults: readonly ShownFault[], arrows: readonly LamportMessage[]): DiagramNote[] {
  const times = arrows
    .flatMap(({ timeMs, arrivedMs, duplicates = [] }) => [
      timeMs,
      arrivedMs ?? timeMs,
      ...duplicates.map((copy) => copy.timeMs),
    ])
    .sort((a, b) => a - b);
  const notes = faults
    .filter(({ toMs }) => toMs >= (times[0] ?? 0))
    .flatMap(({ name, what, colour, fromMs, toMs, ended }): DiagramNote[] => {
      const look = { mark: 'across', attributes: faultAppearance(colour) } as const;
      const start = { ...look, timeMs: fromMs, words: `${faultWords(name)}: ${what}` };
      const end = { ...look, timeMs: toMs, words: `${faultWords(name)} ends` };
      return ended && toMs > fromMs ? [start, end] : [start];
    })
    .sort((a, b) => a.timeMs - b.timeMs);
  const byNextEvent = groups(notes, (note) => times.find((timeMs) => timeMs >= note.timeMs));
  return byNextEvent.flatMap(([nextMs, before]) => (nextMs === undefined ? [] : before.slice(-MAX_FAULTS)));
}

function kindOf({ id, src, dest, lost }: LoggedMessage, { roles }: Excerpt): string {
  return roles.get(id) ?? (lost !== null ? 'dropped' : isClient(src) || isClient(dest) ? 'call' : 'peer');
}

/** `n1 → n2 pass {"seq":3}` */
function describeMessage(message: LoggedMessage): string {
  const { src, dest, type, lost, endedMs } = message;
  const outcome = lost !== null ? ` (lost: ${lost})` : endedMs === null ? ' (still in flight)' : '';
  return `${src} → ${dest} ${type}${outcome} ${fieldsOf(message)}`.trimEnd();
}

/** The fields of the body besides its type and ids. If the text was cut, or has no envelope, they are its rest. */
function fieldsOf({ text: json }: LoggedMessage): string {
  const body = asObject(parseJson(json)).body ?? null;
  const { type: _, msg_id: __, in_reply_to: ___, ...fields } = asObject(body);
  if (body !== null) return Object.keys(fields).length === 0 ? '' : JSON.stringify(fields);
  return json.replace(/^.*?"body":\s*/, '').replace(/^{(?:"(?:type|msg_id|in_reply_to)": ?[^,]*, ?)*/, '{');
}
