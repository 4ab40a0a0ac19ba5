import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ClientRequest, MaelstromEffect, MaelstromEvent } from '../../../machines/maelstrom/events.ts';
import { maelstromIoMachine } from '../../../machines/maelstrom/maelstrom-io.machine.ts';
import type { RegisterOperation } from '../../../machines/operations.ts';
import { driverOf, type Model, type Path, pathsOf, takeWalk } from '../../../src/tools/paths/index.ts';
import { NodeProcess } from '../../end-to-end/node-process.ts';
import { MORE, SOAK } from '../../support/more.ts';
import { maelstromIoReference } from './maelstrom-io.model.ts';
import { applyToMap } from './register.model.ts';

type Machine = typeof maelstromIoMachine;
type Body = { readonly [name: string]: unknown };

/** Processes start slowly on a busy machine. */
const TIMEOUT_MS = 180_000;

/** A path says only whether a message has a `msgId`. The number is chosen when it is sent. */
const SOME = 1;
const ask = (op: RegisterOperation, msgId: number | null): MaelstromEvent => ({
  type: 'requests.received',
  dest: 'n1',
  requests: [{ client: 'c1', msgId, op, bytes: 60 }],
});

/** Every kind of input line that a node in a cluster of one can receive. */
function* lines(): Iterable<MaelstromEvent> {
  for (const msgId of [SOME, null]) {
    yield { type: 'init.received', client: 'c1', msgId, nodeId: 'n1', nodeIds: ['n1'] };
    yield { type: 'init.malformed', dest: 'n1', client: 'c1', msgId, text: '' };
    yield { type: 'echo.received', dest: 'n1', client: 'c1', msgId, echo: [1, { a: null }] };
    yield { type: 'invalid.received', dest: 'n1', client: 'c1', msgId, code: 12, text: '' };
    yield { type: 'invalid.received', dest: 'n1', client: 'c1', msgId, code: 10, text: '' };
    yield ask({ type: 'write', key: 'x', value: 7 }, msgId);
    yield ask({ type: 'read', key: 'x' }, msgId);
    yield ask({ type: 'cas', key: 'x', from: 7, to: 8, createIfNotExists: false }, msgId);
  }
  yield {
    type: 'peers.received',
    messages: [{ type: 'prevote.response', from: 'n2', term: 0, granted: true }],
  };
  yield { type: 'input.ended' };
}

/** Returns the input line for an event, or null if the event is not a line. */
function lineOf(event: MaelstromEvent): string | null {
  if (event.type === 'input.ended') return null;
  if (event.type === 'peers.received') {
    const [{ from, ...body }] = event.messages as [MaelstromMessage];
    return JSON.stringify({ src: from, dest: 'n1', body });
  }
  return JSON.stringify({ src: 'c1', dest: 'n1', body: { ...bodyOf(event), ...idOf(event) } });
}
type MaelstromMessage = Extract<MaelstromEvent, { type: 'peers.received' }>['messages'][number];

function bodyOf(event: MaelstromEvent): Body {
  switch (event.type) {
    case 'init.received':
      return { type: 'init', node_id: event.nodeId, node_ids: event.nodeIds };
    case 'init.malformed':
      return { type: 'init', node_ids: ['n1'] };
    case 'echo.received':
      return { type: 'echo', echo: event.echo };
    case 'invalid.received':
      return event.code === 10 ? { type: 'what' } : { type: 'write', key: 'x' };
    case 'requests.received': {
      const { op } = event.requests[0] as ClientRequest & { readonly op: RegisterOperation };
      return op.type === 'cas' ? { type: 'cas', key: 'x', from: op.from, to: op.to } : { ...op };
    }
    default:
      throw new Error(`${event.type} is not a message of a client`);
  }
}

function idOf(event: MaelstromEvent): Body {
  const msgId =
    event.type === 'requests.received' ? event.requests[0]?.msgId : 'msgId' in event ? event.msgId : null;
  return msgId === null ? {} : { msg_id: msgId };
}

/** Returns the same event with this `msgId`, if it has one. */
function numbered(event: MaelstromEvent, msgId: number): MaelstromEvent {
  if (event.type === 'requests.received') {
    const requests = event.requests.map((one) => (one.msgId === null ? one : { ...one, msgId }));
    return { ...event, requests };
  }
  return 'msgId' in event && event.msgId !== null ? { ...event, msgId } : event;
}

/** Paths consist of input lines. The node's own events (answers, the end of a drain) follow at once. */
const model: Model<Machine> = {
  machine: maelstromIoMachine,
  inputs: [undefined],
  events: ({ value, context }) => {
    if (value === 'closed') return [];
    if (value === 'draining') return [{ type: 'drain.completed' }];
    if (context.open === 0) return lines();
    return [
      {
        type: 'responses.ready',
        responses: [{ client: 'c1', msgId: SOME, outcome: { type: 'write_ok' }, index: 1 }],
      },
    ];
  },
  serialize: ({ value, context }) => JSON.stringify([value, context.open]),
};

/** Whether the event is an input line, and not an event of the node itself. */
const isLine = ({ type }: MaelstromEvent) => type !== 'responses.ready' && type !== 'drain.completed';

/**
 * Sends the events of a path to a real process and to the chart, and compares their output after each line.
 */
async function drive(events: readonly MaelstromEvent[]): Promise<void> {
  const node = new NodeProcess();
  const run = driverOf(maelstromIoMachine).start(undefined);
  const check = maelstromIoReference(undefined, run.first);
  const store = new Map();
  const said: Body[] = [];
  const take = (event: MaelstromEvent): void => {
    const observed = run.step(event);
    check(observed);
    for (const effect of observed.effects) carryOut(effect);
  };
  /**
   * Does the work of the other parts of a node. A cluster of one replies to every request at once, here from a
   * `Map`.
   */
  const carryOut = (effect: MaelstromEffect): void => {
    if (effect.type === 'reply') said.push({ src: effect.src, dest: effect.dest, body: effect.body });
    if (effect.type === 'submit') {
      for (const { client, msgId, op } of effect.requests) {
        const outcome = applyToMap(store, op as RegisterOperation);
        take({ type: 'responses.ready', responses: [{ client, msgId, outcome, index: 1 }] });
      }
    }
    if (effect.type === 'drain') take({ type: 'drain.completed' });
  };
  try {
    for (const [i, event] of events.filter(isLine).entries()) {
      const own = numbered(event, 100 + i);
      const before = said.length;
      take(own);
      const line = lineOf(own);
      if (line === null) break;
      node.sendLines(line);
      if (said.length > before) await node.reply(100 + i);
      expect(node.messages().map(withoutText), line).toEqual(said.map(withoutText));
    }
    expect(await node.end()).toBe(0);
    expect(node.messages().map(withoutText)).toEqual(said.map(withoutText));
  } finally {
    node.child.kill('SIGKILL');
  }
}

/** Removes the text of an error, which the parser writes and not the chart. */
function withoutText(message: unknown): unknown {
  const { body, ...envelope } = message as { readonly body: Body };
  const { text, ...rest } = body;
  return { ...envelope, body: rest };
}

/** Returns only paths that are not the beginning of another path. */
function longest(paths: readonly Path<Machine>[]): MaelstromEvent[][] {
  const serialized = paths.map(({ events }) => ({ events: events.filter(isLine), text: serialize(events) }));
  const begun = new Set(serialized.flatMap(({ events }) => [serialize(events.slice(0, -1))]));
  const last = serialized.filter(({ text }) => !begun.has(text));
  return [...new Map(last.map(({ events, text }) => [text, events])).values()];
}

function serialize(events: readonly MaelstromEvent[]): string {
  return events
    .filter(isLine)
    .map((event) => JSON.stringify(event))
    .join('\n');
}

describe('a node behind real pipes', () => {
  it(
    'replies on the paths of input lines as its chart does',
    async () => {
      const all = longest(pathsOf({ ...model, all: true }).paths);
      // Runs four at a time, because a process spends most of its time on its start.
      const some = all.filter((_, at) => SOAK || at % 9 === 0);
      for (let i = 0; i < some.length; i += 4) await Promise.all(some.slice(i, i + 4).map(drive));
      // The exact number shows when a change of the model removes paths.
      expect(all.length).toBe(35);
    },
    TIMEOUT_MS,
  );

  it(
    'replies on long random walks as its chart does',
    async () => {
      const stage = driverOf(maelstromIoMachine);
      const choices = fc.array(fc.nat(), { minLength: 150, maxLength: 150, size: 'max' });
      const staying: Model<Machine> = {
        ...model,
        *events(snapshot) {
          for (const event of model.events(snapshot)) if (event.type !== 'input.ended') yield event;
        },
      };
      await fc.assert(
        fc.property(choices, (numbers) =>
          drive(takeWalk(staying, numbers, stage, () => () => {}).events as MaelstromEvent[]),
        ),
        { seed: 12, numRuns: 2 * MORE },
      );
    },
    TIMEOUT_MS,
  );
});
