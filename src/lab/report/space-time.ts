import { group } from 'd3-array';
import { element, line, text } from '../../util/html/markup.ts';
import type { Drawing } from '../../util/html/plot.ts';
import type { Happening, Story, StoryEvent } from '../story.ts';

const AXIS = 84;
const LANE = 190;
const HEAD = 46;
const LINE = 18;
/** The most characters in a line beside a lane, and the most lines for a timestamp or vector. */
const WIDTH = 21;
const STAMP_LINES = 3;
/** The distance between two events in pixels. The limits keep close events apart, and shorten long waits. */
const MIN_GAP = 26;
const GREATEST_GAP = 70;
const PIXELS_PER_MS = 0.25;
/** The distance between the lowest text of a row and the centre of the next row, in pixels. */
const ROOM = 22;

/** The mark of each happening, around the point where the lane and the time meet. */
const MARKS: { readonly [type in Happening['type']]: string } = {
  write: '<circle class="write" r="6"/>',
  delete: '<path class="delete" d="M-6 -6L6 6M-6 6L6 -6"/>',
  ack: '<circle class="ack" r="9"/>',
  read: '<rect class="read" x="-4" y="-4" width="8" height="8"/>',
  refused: '<circle class="refused" r="6"/>',
  clock: '<path class="clock" d="M-6 -6L6 0L-6 0L6 6"/>',
  forget: '<path class="clock" d="M-6 -6L6 0L-6 0L6 6"/>',
  send: '<circle class="point" r="2"/>',
  receive: '<circle class="point" r="2"/>',
};

/** A line of text, and its CSS class. */
type Words = readonly [words: string, kind: string];

/**
 * Draws a run as a space-time diagram (Lamport 1978, figure 1, turned so that time runs from top to bottom). Each
 * node has a lane, with the reading of its clock at every event. Messages are slanted lines. A lost write and its
 * acknowledgement are red.
 */
export function spaceTime(story: Story): Drawing {
  const { script, strategy, anomalies } = story;
  const nodes = nodesShown(story);
  const lost = anomalies.lost.map(({ id }) => id);
  const x = (node: string) => AXIS + LANE * nodes.indexOf(node) + 14;
  const events = story.events.filter(({ node }) => nodes.includes(node));
  const { rows, bottom } = placeRows(events);
  const marks = rows.flatMap(({ atMs, y, cells }) => [
    text(AXIS - 12, y + 5, `${atMs} ms`, 'time', 'end'),
    ...cells.map(([node, own]) => {
      const lines = own.flatMap((event) => {
        const red = isLost(event, lost) ? ' lost' : '';
        return linesOf(event).map(([words, kind]): Words => [words, kind + red]);
      });
      const shapes = own.map((event) =>
        isLost(event, lost)
          ? element('g', { class: 'lost' }, MARKS[event.happening.type])
          : MARKS[event.happening.type],
      );
      const place = { transform: `translate(${x(node)} ${Math.round(y)})` };
      return element('g', place, shapes.join('') + written(14, 5, lines));
    }),
  ]);
  const ends = nodes.map((node) => endLines(story, node));
  const content = [
    ...nodes.flatMap((node) => {
      const skew = script.skewMs[node] ?? 0;
      return [
        text(x(node) - 6, 16, node, 'node'),
        text(
          x(node) - 6,
          34,
          skew === 0 ? 'clock right' : `clock ${signed(skew)} ms`,
          skew === 0 ? 'time' : 'clock',
        ),
        line(x(node), HEAD, x(node), bottom + 8, { class: 'lane' }),
      ];
    }),
    ...messages(events, x, new Map(rows.map(({ atMs, y }) => [atMs, y]))),
    ...marks,
    text(AXIS - 12, bottom + 32, 'at the end', 'time', 'end'),
    ...nodes.map((node, i) => written(x(node) - 6, bottom + 32, ends[i] ?? [])),
  ];
  return {
    width: AXIS + LANE * nodes.length,
    height: Math.ceil(bottom + 40 + LINE * Math.max(...ends.map((lines) => lines.length))),
    label: `Space-time diagram of ${story.events.length} events under ${strategy}`,
    content: content.join(''),
  };
}

/**
 * The nodes to draw: those with events, and of the others one for each different outcome. At least two nodes are
 * drawn, so that messages are visible.
 */
function nodesShown({ script, events, shown }: Story): readonly string[] {
  const outcomeOf = (node: string) => shown[node]?.map(({ id }) => id).join(' ');
  const isActive = (node: string) =>
    script.skewMs[node] || events.some((event) => event.node === node && linesOf(event).length > 0);
  const chosen = script.nodes.filter(isActive);
  for (const node of script.nodes.filter((other) => !chosen.includes(other))) {
    const isKnown = chosen.some((other) => outcomeOf(other) === outcomeOf(node));
    if (!isKnown || chosen.length < 2) chosen.push(node);
  }
  return script.nodes.filter((node) => chosen.includes(node));
}

/** Events at the same time are in one row. The node with the most text determines its height. */
function placeRows(events: readonly StoryEvent[]) {
  let [y, bottom, lastMs] = [HEAD, HEAD, 0];
  const rows = [...group(events, ({ atMs }) => atMs)].map(([atMs, together]) => {
    const gap = Math.min(GREATEST_GAP, Math.max(MIN_GAP, (atMs - lastMs) * PIXELS_PER_MS));
    const cells = [...group(together, ({ node }) => node)];
    const lines = Math.max(1, ...cells.map(([, own]) => own.flatMap(linesOf).length));
    y = Math.max(y + gap, bottom + ROOM);
    bottom = y + (lines - 1) * LINE;
    lastMs = atMs;
    return { atMs, y, cells };
  });
  return { rows, bottom };
}

/** The text beside a lane for an event. */
function linesOf({ happening, clockMs, versions }: StoryEvent): Words[] {
  switch (happening.type) {
    case 'write':
    case 'delete': {
      const action = happening.type === 'write' ? 'writes' : 'deletes,';
      return [
        [`${happening.client} ${action} ${happening.id}`, 'action'],
        [`clock ${clockMs} ms`, 'reading'],
        ...folded(happening.stamp).map((part): Words => [part, 'stamp']),
      ];
    }
    case 'ack':
      return [[`✓ ${happening.id} acknowledged`, 'ack']];
    case 'refused':
      return [[`${happening.id} refused`, 'refused']];
    case 'read':
      return [[`${happening.client} reads ${versions.map(({ id }) => id).join(', ') || 'nothing'}`, 'read']];
    case 'clock':
      return [[`clock ${signed(happening.byMs)} ms`, 'clock']];
    case 'forget':
      return [['forgets everything', 'clock']];
    case 'receive':
      return happening.refused === null ? [] : [['refused', 'refused']];
    case 'send':
      return [];
  }
}

/** Breaks a timestamp or vector into lines that fit beside a lane. A longer one is cut. */
function folded(stamp: string): string[] {
  const lines: string[] = [];
  for (const part of stamp.split(/(?<=, )/)) {
    const last = lines.at(-1);
    if (last !== undefined && last.length + part.trimEnd().length <= WIDTH) lines.push(lines.pop() + part);
    else lines.push(part);
  }
  return lines.length > STAMP_LINES ? [...lines.slice(0, STAMP_LINES), '…'] : lines;
}

function signed(ms: number): string {
  return `${ms > 0 ? '+' : '−'}${Math.abs(ms)}`;
}

function isLost({ happening }: StoryEvent, lost: readonly string[]): boolean {
  return 'id' in happening && lost.includes(happening.id);
}

/** @param places the vertical position of each time */
function messages(
  events: readonly StoryEvent[],
  x: (node: string) => number,
  places: ReadonlyMap<number, number>,
): string[] {
  const sent = new Map<number, StoryEvent>();
  return events.flatMap((event) => {
    const { happening, node, atMs } = event;
    if (happening.type === 'send') sent.set(happening.message, event);
    const from = happening.type === 'receive' ? sent.get(happening.message) : undefined;
    if (happening.type !== 'receive' || from === undefined) return [];
    const kind = happening.refused === null ? 'message' : 'message refused';
    return [line(x(from.node), places.get(from.atMs) ?? 0, x(node), places.get(atMs) ?? 0, { class: kind })];
  });
}

/** The versions of a replica at the end. Several versions are siblings, or were replaced and should be gone. */
function endLines({ shown, anomalies }: Story, node: string): Words[] {
  const versions = shown[node] ?? [];
  if (versions.length < 2) return [[versions[0] === undefined ? 'nothing' : `= ${versions[0].id}`, 'shown']];
  return [
    ['siblings:', 'shown sibling'],
    ...versions.map(
      ({ id }): Words =>
        anomalies.falseSiblings.includes(id) ? [`${id}, replaced`, 'shown false'] : [id, 'shown sibling'],
    ),
  ];
}

function written(x: number, y: number, lines: readonly Words[]): string {
  return lines.map(([words, kind], i) => text(x, y + i * LINE, words.trimEnd(), kind)).join('');
}
