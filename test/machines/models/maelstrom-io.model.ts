import assert from 'node:assert/strict';
import type {
  ClientRequest,
  ClientResponse,
  MaelstromEffect,
  MaelstromEvent,
  ReplyTo,
} from '../../../machines/maelstrom/events.ts';
import { maelstromIoMachine } from '../../../machines/maelstrom/maelstrom-io.machine.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof maelstromIoMachine;

const request = (msgId: number | null): ClientRequest => ({
  client: 'c1',
  msgId,
  op: { type: 'read', key: 'x' },
  bytes: 60,
});
const response = (msgId: number | null): ClientResponse => ({
  client: 'c1',
  msgId,
  outcome: { type: 'read_ok', value: 7 },
  index: 3,
});

const named: MaelstromEvent = {
  type: 'init.received',
  client: 'c0',
  msgId: 1,
  nodeId: 'n1',
  nodeIds: ['n1', 'n2'],
};
const tooMany: MaelstromEvent = { type: 'responses.ready', responses: [response(2), response(null)] };

/** One event of every kind, with and without a `msgId` to reply to. */
const EVENTS: readonly MaelstromEvent[] = [
  ...[1, null].flatMap((msgId): MaelstromEvent[] => [
    { ...named, msgId } as MaelstromEvent,
    { type: 'init.malformed', dest: 'n1', client: 'c0', msgId, text: 'no node_id' },
    { type: 'echo.received', dest: 'n1', client: 'c1', msgId, echo: [1, { a: null }] },
    { type: 'invalid.received', dest: 'n1', client: 'c1', msgId, code: 12, text: 'field "key" is missing' },
  ]),
  { type: 'requests.received', dest: 'n1', requests: [request(2), request(null)] },
  {
    type: 'peers.received',
    messages: [{ type: 'vote.response', from: 'n2', term: 3, granted: true }],
  },
  { type: 'responses.ready', responses: [] },
  tooMany,
  { type: 'reply.ready', client: 'c1', body: { type: 'add_ok', in_reply_to: 2, msg_id: 9 } },
  { type: 'input.ended' },
  { type: 'drain.completed' },
  { type: 'node.failed', text: 'the disk is full' },
];

/** @param most limits the sum of the counters, so that the state space is finite */
function model(most: number): Model<Machine> {
  return {
    machine: maelstromIoMachine,
    inputs: [undefined, { workload: 'ryw-kv' }],
    events: ({ context, value }) => {
      const { nextMsgId, passedOver, open } = context;
      if (nextMsgId + passedOver + open > most) return [];
      // Answers arrive only for open requests. A node completes its drain only after it was told to drain.
      return EVENTS.filter((event) =>
        event.type === 'responses.ready'
          ? event.responses.length <= open || value === 'closed' || value === 'failed'
          : true,
      );
    },
    serialize: ({ value, context }) => JSON.stringify([value, context]),
  };
}

/** The reference for a node's end of the Maelstrom protocol. */
class Wire {
  part: 'unnamed' | 'serving' | 'ending' | 'failed' | 'closed' = 'unnamed';
  /** The number of replies after init_ok, which has number 0. */
  numbered = 0;
  open = 0;
  silent = 0;
  failure: string | null = null;

  /** @returns the expected effects of the event, in order */
  take(event: MaelstromEvent): unknown[] {
    if (this.part === 'closed') return this.#passOver(event);
    switch (event.type) {
      case 'input.ended':
        if (this.part === 'ending') return [];
        if (this.part !== 'serving') return this.#become('closed', [{ type: 'exit' }]);
        return this.#become('ending', [{ type: 'drain' }]);
      case 'node.failed':
        if (this.part === 'failed') return [];
        this.failure = event.text;
        return this.part === 'serving'
          ? this.#become('failed', [])
          : this.#become('closed', [{ type: 'exit' }]);
      case 'drain.completed':
        return this.part === 'ending' ? this.#become('closed', [{ type: 'exit' }]) : [];
      case 'peers.received':
        if (this.part !== 'serving') return this.#passOver(event);
        return [{ type: 'deliver', messages: event.messages }];
      case 'requests.received':
        if (this.part !== 'serving')
          return event.requests.flatMap((one) => this.#refuse(one.client, one.msgId, 11));
        this.open += event.requests.length;
        return [{ type: 'submit', requests: event.requests }];
      case 'responses.ready':
        if (this.part === 'failed') return this.#passOver(event);
        this.open -= event.responses.length;
        return event.responses
          .filter(({ msgId }) => msgId !== null)
          .map(({ client, msgId, outcome }) => [
            outcome.type === 'error' ? outcome.code : outcome.type,
            client,
            msgId,
            this.#number(),
          ]);
      case 'reply.ready':
        if (this.part !== 'serving' && this.part !== 'ending') return this.#passOver(event);
        return [[event.body.type, event.client, event.body.in_reply_to, this.#number()]];
      case 'init.received':
        return this.part === 'unnamed' ? this.#name(event) : this.#refuse(event.client, event.msgId, 14);
      case 'init.malformed':
        return this.#refuse(event.client, event.msgId, this.part === 'unnamed' ? 12 : 14);
      case 'echo.received':
        if (this.part !== 'serving') return this.#refuse(event.client, event.msgId, 11);
        return this.#reply('echo_ok', event.client, event.msgId);
      case 'invalid.received':
        return this.#refuse(event.client, event.msgId, this.part === 'unnamed' ? 11 : event.code);
    }
  }

  #name({ client, msgId, nodeId, nodeIds }: Extract<MaelstromEvent, { type: 'init.received' }>): unknown[] {
    this.part = 'serving';
    const reply = msgId === null ? [] : [['init_ok', client, msgId, this.#number()]];
    return [...reply, { type: 'start', nodeId, nodeIds }];
  }

  #become(part: Wire['part'], effects: unknown[]): unknown[] {
    this.part = part;
    return effects;
  }

  /** A message without a `msgId` gets no reply, and is counted. */
  #reply(what: string | number, client: string, msgId: ReplyTo): unknown[] {
    if (msgId === null) {
      this.silent += 1;
      return [];
    }
    return [[what, client, msgId, this.part === 'unnamed' ? undefined : this.#number()]];
  }

  #refuse(client: string, msgId: ReplyTo, code: number): unknown[] {
    return this.#reply(code, client, msgId);
  }

  #number(): number {
    this.numbered += 1;
    return this.numbered - 1;
  }

  #passOver(event: MaelstromEvent): unknown[] {
    if (['input.ended', 'drain.completed', 'node.failed'].includes(event.type)) return [];
    this.silent += howMany(event);
    return [];
  }
}

/** The number of messages that arrived together in an event. */
function howMany(event: MaelstromEvent): number {
  if (event.type === 'requests.received') return event.requests.length;
  if (event.type === 'peers.received') return event.messages.length;
  return event.type === 'responses.ready' ? event.responses.length : 1;
}

/**
 * The part of a reply that the protocol decides: its type or error code, the receiver, the request, and its
 * number.
 */
function brief(effect: MaelstromEffect): unknown {
  if (effect.type !== 'reply') return effect;
  const { dest, body } = effect;
  return [body.type === 'error' ? body.code : body.type, dest, body.in_reply_to, body.msg_id];
}

const isPlain = (type: string) => ['read_ok', 'write_ok', 'cas_ok'].includes(type);

const STATE_OF = {
  unnamed: 'awaitingInit',
  serving: 'serving',
  ending: 'draining',
  failed: 'failed',
  closed: 'closed',
} as const;

/** Compares every reply and every counter of the chart with the reference. */
export const maelstromIoReference: Reference<Machine> = (input) => {
  const wire = new Wire();
  return ({ event, after, effects }) => {
    assert.deepEqual(effects.map(brief), wire.take(event));
    const { context, value } = after;
    assert.equal(value, STATE_OF[wire.part]);
    assert.deepEqual(
      [context.nextMsgId, context.open, context.passedOver, context.failure],
      [wire.numbered, wire.open, wire.silent, wire.failure],
    );
    for (const effect of effects) {
      // A node that has failed names the reason in the error that it returns.
      if (effect.type !== 'reply' || value !== 'failed' || effect.body.code !== 11) continue;
      assert.ok(String(effect.body.text).endsWith(String(wire.failure)));
    }
    if (event.type !== 'responses.ready' || value === 'closed' || value === 'failed') return;
    // In the ryw-kv workload, a successful reply has the index of the operation in the log. An error has
    // none.
    const plain = event.responses.filter(({ msgId, outcome }) => msgId !== null && isPlain(outcome.type));
    const shown = effects.filter((effect) => effect.type === 'reply' && isPlain(String(effect.body.type)));
    assert.deepEqual(
      shown.map((effect) => (effect.type === 'reply' ? effect.body.commit_index : null)),
      plain.map(({ index }) => (input?.workload === 'ryw-kv' ? (index ?? undefined) : undefined)),
    );
  };
};

export const maelstromIoTests = chartTests<Machine>({
  machine: maelstromIoMachine,
  worlds: [{ model: model(4), states: 464 }],
  walks: [{ model: model(1000), seed: 6, count: 40, steps: 60 }],
  reference: maelstromIoReference,
  // More answers than open requests. Only a bug in the code around the chart can cause that.
  alarms: [
    { input: undefined, events: [tooMany] },
    { input: undefined, events: [named, tooMany] },
    { input: undefined, events: [named, { type: 'input.ended' }, tooMany] },
  ],
});
