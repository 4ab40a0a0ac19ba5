import { type DiagramNote, drawLamport, type LamportMessage } from '../../html/lamport.ts';
import type { Drawing } from '../../html/plot.ts';
import { listDroppedWrites, type WritePair } from '../experiments/experiment.ts';
import type { Story, StoryEvent } from '../story.ts';

/** Draws a run as a Lamport diagram, with the clock and the stamp of each write. Lost writes are red. */
export function drawStory(story: Story): Drawing {
  const lanes = selectNodes(story);
  const events = story.events.filter(({ node }) => lanes.includes(node));
  const lost = listDroppedWrites(story).map(({ id }) => id);
  const entries = [
    ...describeClocks(story, lanes, 0),
    ...events.flatMap((event) => describeEvent(event, events, lost)),
    ...lanes.map((lane) => describeEnd(story, lane)),
  ];
  return drawLamport({ lanes, entries, formatTime });
}

/** Draws two consecutive writes of a long run, and says whether their timestamps are in order. */
export function drawPair(pair: WritePair): Drawing {
  const { script, events, outOfOrder } = pair;
  const lanes = script.nodes.filter((lane) => events.some(({ node }) => node === lane));
  const { atMs, node } = events.at(-1)!;
  const entries = [
    ...describeClocks(pair, lanes, events[0]!.atMs),
    ...events.flatMap((event) => describeEvent(event, events, [])),
    outOfOrder === null
      ? note(atMs, node, 'the closest stamps are in order', 'end good')
      : note(atMs, node, `${outOfOrder} is stamped out of order`, 'end bad'),
  ];
  return drawLamport({ lanes, entries, formatTime });
}

function formatTime(timeMs: number): string {
  return `${timeMs} ms`;
}

function describeClocks(
  { script }: Pick<Story, 'script'>,
  lanes: readonly string[],
  timeMs: number,
): DiagramNote[] {
  return lanes.flatMap((lane) => {
    const skewMs = script.skewMs[lane];
    return skewMs ? [note(timeMs, lane, `clock of ${lane} is off by ${signed(skewMs)} ms`, 'fair')] : [];
  });
}

/**
 * The nodes to draw: those with clients or a wrong clock, and of the others one for each different outcome. At least
 * two nodes are drawn, so that messages are visible.
 */
function selectNodes({ script, events, shown }: Story): readonly string[] {
  const outcomeOf = (node: string) => shown[node]?.map(({ id }) => id).join(' ');
  const local = events.filter(({ action }) => !('message' in action));
  const chosen = script.nodes.filter((node) => script.skewMs[node] || local.some((one) => one.node === node));
  for (const node of script.nodes.filter((other) => !chosen.includes(other))) {
    const isKnown = chosen.some((other) => outcomeOf(other) === outcomeOf(node));
    if (!isKnown || chosen.length < 2) chosen.push(node);
  }
  return script.nodes.filter((node) => chosen.includes(node));
}

function describeEvent(
  event: StoryEvent,
  events: readonly StoryEvent[],
  lost: readonly string[],
): (LamportMessage | DiagramNote)[] {
  const { action, atMs, node, clockMs } = event;
  const isLost = 'id' in action && lost.includes(action.id);
  const say = (words: string, kind: string) => note(atMs, node, words, isLost ? 'bad' : kind);
  switch (action.type) {
    case 'write':
    case 'delete': {
      const { client, type, id, stamp } = action;
      return [
        say(`${client} ${type}s ${id}, clock ${clockMs} ms`, 'write'),
        { timeMs: atMs, words: `stamp ${stamp}`, attributes: { class: isLost ? 'bad' : 'write' } },
      ];
    }
    case 'ack':
      return [say(`✓ ${action.id} acknowledged${isLost ? ', but lost' : ''}`, 'good')];
    case 'refused':
      return [say(`${action.id} refused`, 'bad')];
    case 'read':
      return [say(`${action.client} reads ${listVersions(event)}`, 'plain')];
    case 'clock':
      return [say(`clock of ${node} jumps ${signed(action.byMs)} ms`, 'fair')];
    case 'forget':
      return [say(`${node} forgets everything`, 'fair')];
    case 'send':
      return describeMessage(event, action.message, events);
    case 'receive':
      return action.refused === null ? [] : [say(`${node} refuses what ${action.from} sent`, 'bad')];
  }
}

/** A replica sends its state. There is no arrow if its receiver has no lane. */
function describeMessage(sent: StoryEvent, id: number, events: readonly StoryEvent[]): LamportMessage[] {
  const received = events.find(({ action }) => action.type === 'receive' && action.message === id);
  if (received === undefined) return [];
  return [
    {
      timeMs: sent.atMs,
      from: sent.node,
      to: received.node,
      arrivedMs: received.atMs,
      isLost: false,
      words: `${sent.node} → ${received.node}: ${listVersions(sent)}`,
      arrivalWords: `${received.node} now shows ${listVersions(received)}`,
      attributes: { class: 'plain' },
    },
  ];
}

/** The versions of a replica at the end. Several versions are siblings, or were replaced and should be gone. */
function describeEnd({ shown, anomalies, events }: Story, node: string): DiagramNote {
  const endMs = events.at(-1)?.atMs ?? 0;
  const versions = shown[node] ?? [];
  const ids = listVersions({ versions });
  if (versions.length < 2) return note(endMs, node, `${node} ends with ${ids}`, 'end');
  const hasReplaced = versions.some(({ id }) => anomalies.falseSiblings.includes(id));
  if (hasReplaced) return note(endMs, node, `${node} ends with false siblings ${ids}`, 'end fair');
  return note(endMs, node, `${node} ends with siblings ${ids}`, 'end sibling');
}

function listVersions({ versions }: Pick<StoryEvent, 'versions'>): string {
  return versions.map(({ id }) => id).join(', ') || 'no value';
}

/** @param kind CSS classes */
function note(timeMs: number, lane: string, words: string, kind: string): DiagramNote {
  return { timeMs, words, mark: { lane }, attributes: { class: kind } };
}

function signed(ms: number): string {
  return `${ms > 0 ? '+' : '−'}${Math.abs(ms)}`;
}
