import { counted, formatNumber, formatSeconds, shortened } from '../../../util/format.ts';
import { element, escaped, legend, line, text } from '../../../util/html/markup.ts';
import { svg } from '../../../util/html/plot.ts';
import type { LoggedMessage } from '../../../util/message-log.ts';
import type { ShownFault } from '../data.ts';
import { type Excerpt, excerptOf, isClient } from '../message-selection.ts';
import type { RunSource } from '../source.ts';
import { faultAppearance, faultWords } from './frame.ts';

/**
 * A Lamport diagram (Lamport 1978, figure 1), with time running down: a line for each process, and an arrow for each
 * message. Events are in their order, not to scale. All clients share one line.
 */

const CLIENTS = 'clients';
/** Sizes in pixels. */
const ROW = 20;
const HEAD = 30;
const TIMES = 70;
const LETTER = 7.3;
/** The width of all lines together, and the least and the most for one. */
const LANES = { all: 276, least: 40, most: 70 };
const MAX_LETTERS = 96;
/** Between two rows, at most so many starts and ends of faults are shown: the last ones. */
const MAX_FAULTS = 4;

const TITLES = {
  contradiction: 'Messages around the anomaly',
  failure: 'The last messages before the failure',
  load: 'The first messages of the load',
} as const;

type Row =
  | { readonly kind: 'send' | 'end'; readonly timeMs: number; readonly message: LoggedMessage }
  | { readonly kind: 'fault'; readonly timeMs: number; readonly words: string; readonly colour: string };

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
<div class="scroll" tabindex="0" role="region" aria-label="Lamport diagram">${draw(excerpt, source.nodes, faults)}</div>
<p class="note">A Lamport diagram of ${some} messages from ${formatSeconds(first.sentMs, 3)} to ${formatSeconds(last.sentMs, 3)}. Time runs down, not to scale. ${all}
${source.ran === 'test' ? '<code>--log-net-send</code> prints' : '<code>--trace</code> records'} all of them.</p></figure>`;
}

function draw(excerpt: Excerpt, nodes: readonly string[], faults: readonly ShownFault[]): string {
  const { messages } = excerpt;
  const laneOf = (name: string) => (isClient(name) ? CLIENTS : name);
  const used = new Set(messages.flatMap(({ src, dest }) => [laneOf(src), laneOf(dest)]));
  const lanes = [...new Set([CLIENTS, ...nodes, ...used])].filter((name) => used.has(name));
  const step = Math.max(LANES.least, Math.min(LANES.most, LANES.all / lanes.length));
  const x = (name: string) => TIMES + (lanes.indexOf(laneOf(name)) + 0.5) * step;
  const y = (row: number) => HEAD + (row + 0.5) * ROW;
  const right = TIMES + lanes.length * step;
  const rows = rowsOf(messages, faults);
  const words = rows.map((row) => shortened(wordsOf(row), MAX_LETTERS));
  const width = right + 10 + Math.max(...words.map(({ length }) => length)) * LETTER;
  const height = y(rows.length);
  const marks = rows.map((row, index) => {
    const top = y(index);
    const time = text(TIMES - 8, top + 4, formatSeconds(row.timeMs, 3), 'tick', 'end');
    const label = (kind: string) => time + text(right + 6, top + 4, words[index] as string, kind);
    if (row.kind === 'fault')
      return element(
        'g',
        faultAppearance(row.colour),
        line(TIMES, top, right, top, { class: 'cut' }) + label('said'),
      );
    const { message } = row;
    const kind = kindOf(message, excerpt);
    if (row.kind === 'end') return element('g', { class: kind }, label('said later'));
    const end = rows.findIndex((other) => other.kind === 'end' && other.message === message);
    const path = arrow(message, [x(message.src), top - 4], [x(message.dest), y(Math.max(index, end)) + 4]);
    const title = element('title', {}, escaped(`message ${message.id}: ${message.text || message.type}`));
    return element('g', { class: `message ${kind}` }, title + path + label('said'));
  });
  const heads = lanes.map(
    (name) =>
      line(x(name), HEAD - 6, x(name), height, { class: 'lifeline' }) +
      text(
        x(name),
        HEAD - 12,
        name === CLIENTS ? name : shortened(name, Math.floor(step / 7)),
        'row-name',
        'middle',
      ),
  );
  const label = `Lamport diagram of ${counted(messages.length, 'message')}`;
  return svg({ width, height, label, content: [...heads, ...marks].join('') }, { class: 'lamport' });
}

/** A row for each message that is sent, and one for its arrival if something else happens before that. */
function rowsOf(messages: readonly LoggedMessage[], faults: readonly ShownFault[]): Row[] {
  // The sort is stable. So at equal times a message arrives before those that were sent after it.
  const events = messages
    .flatMap((message): Row[] => {
      const { sentMs, endedMs, lost } = message;
      const send = { kind: 'send', timeMs: sentMs, message } as const;
      return endedMs === null || lost !== null ? [send] : [send, { kind: 'end', timeMs: endedMs, message }];
    })
    .sort((a, b) => a.timeMs - b.timeMs);
  const changes = faults
    .flatMap(({ name, what, colour, fromMs, toMs, ended }): Row[] => {
      const kind = 'fault';
      const start = { kind, colour, timeMs: fromMs, words: `${faultWords(name)}: ${what}` } as const;
      const end = { kind, colour, timeMs: toMs, words: `${faultWords(name)} ends` } as const;
      // A fault that began before the first message is shown while it lasts.
      return toMs < (events[0]?.timeMs ?? 0) ? [] : ended && toMs > fromMs ? [start, end] : [start];
    })
    .sort((a, b) => a.timeMs - b.timeMs);
  return events.flatMap((row, index) => {
    const before = events[index - 1];
    const due = changes.filter(({ timeMs }) => timeMs > (before?.timeMs ?? -1) && timeMs <= row.timeMs);
    const isAtOnce = row.kind === 'end' && before?.kind === 'send' && before.message === row.message;
    return [...due.slice(-MAX_FAULTS), ...(isAtOnce && due.length === 0 ? [] : [row])];
  });
}

function kindOf({ id, src, dest, lost }: LoggedMessage, { roles }: Excerpt): string {
  return roles.get(id) ?? (lost !== null ? 'dropped' : isClient(src) || isClient(dest) ? 'call' : 'peer');
}

/** `n1 → n2 pass {"seq":3}` */
function wordsOf(row: Row): string {
  if (row.kind === 'fault') return row.words;
  const { src, dest, type, lost, endedMs } = row.message;
  if (row.kind === 'end') return `${dest} receives ${type} from ${src}`;
  const outcome = lost !== null ? ` (lost: ${lost})` : endedMs === null ? ' (still on its way)' : '';
  return `${src} → ${dest} ${type}${outcome} ${fieldsOf(row.message)}`.trimEnd();
}

/** The fields of the body besides its type and ids. Of a text that was cut, they are the rest of the text. */
function fieldsOf({ text: json }: LoggedMessage): string {
  try {
    const { type: _, msg_id: __, in_reply_to: ___, ...fields } = JSON.parse(json).body;
    return Object.keys(fields).length === 0 ? '' : JSON.stringify(fields);
  } catch {
    return json.replace(/^.*?"body":\s*/, '').replace(/^{(?:"(?:type|msg_id|in_reply_to)": ?[^,]*, ?)*/, '{');
  }
}

type Point = readonly [x: number, y: number];

/** An arrow. That of a lost message ends at a cross before its receiver, and one to the sender itself is a loop. */
function arrow({ lost, endedMs }: LoggedMessage, [x1, y1]: Point, [toX, toY]: Point): string {
  const share = lost === null && endedMs !== null ? 1 : 1 - 14 / Math.max(28, Math.abs(toX - x1));
  const [x2, y2] = [x1 + (toX - x1) * share, y1 + (toY - y1) * share];
  const isLoop = x1 === toX;
  const angle = isLoop ? 180 : (Math.atan2(y2 - y1, x2 - x1) * 180) / Math.PI;
  const [from, to] = [`${x1.toFixed(1)} ${y1}`, `${x2.toFixed(1)} ${y2.toFixed(1)}`];
  const shaft = isLoop ? `M${from}h16V${y2.toFixed(1)}h-16` : `M${from}L${to}`;
  const tip = lost === null ? 'M-7 -3.5L0 0L-7 3.5' : 'M-4 -4L4 4M-4 4L4 -4';
  return (
    element('path', { class: 'shaft', d: shaft }) +
    element('path', { d: tip, transform: `translate(${to}) rotate(${angle.toFixed(0)})` })
  );
}
