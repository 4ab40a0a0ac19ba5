import { counted } from '../../core/util/format.ts';
import { isFields } from '../../core/wire/values.ts';
import { checkKafka, type Offsets, type Polled } from '../histories/index.ts';
import { KeyPool } from './key-pool.ts';
import {
  describeUnanswered,
  MAELSTROM_RULES,
  messagesPerOperation,
  nodeOf,
  outcomeBy,
  requireUniqueWrites,
  verdictOf,
} from './maelstrom.ts';
import { type FieldRule, integer } from './replies.ts';
import {
  type Call,
  type CallOutcome,
  type Clients,
  type ClientsOptions,
  draw,
  type ProtocolWorkload,
  type Reply,
  type ScenarioStep,
  type UnaddressedCall,
} from './workload.ts';

const isEntry = (entry: unknown): boolean =>
  Array.isArray(entry) && entry.length === 2 && Number.isInteger(entry[0]);
const msgs: FieldRule = (value) =>
  isFields(value) &&
  Object.values(value).every((some) => some === null || (Array.isArray(some) && some.every(isEntry)))
    ? undefined
    : 'an object of keys, each with a list of [offset, message]';
const offsets: FieldRule = (value) =>
  isFields(value) && Object.values(value).every(Number.isInteger)
    ? undefined
    : 'an object of keys, each with an integer';

/** Maelstrom assigns keys in 1 of 64 operations. Then most polls of a short run ask for nothing. */
const MIX = { send: 47, poll: 47, assign: 6 };

/** Maelstrom's `kafka`. */
export const kafka: ProtocolWorkload = {
  ...MAELSTROM_RULES,
  name: 'kafka',
  help: 'logs with offsets; no message may be lost, skipped, reordered or duplicated',
  recorded: {
    operations: [
      'send',
      ...['poll', 'commit_offsets', 'list_committed_offsets'].flatMap((f) => [f, `final_${f}`]),
    ],
    detectedBy: 'send',
  },
  rule: 'the logs are consistent',
  replies: {
    send: [{ type: 'send_ok', fields: { offset: integer } }],
    poll: [{ type: 'poll_ok', fields: { msgs } }],
    commit_offsets: [{ type: 'commit_offsets_ok', fields: {} }],
    list_committed_offsets: [{ type: 'list_committed_offsets_ok', fields: { offsets } }],
  },
  needs: 'majority',
  settles: true,
  settings: ['maxWritesPerKey'],
  clients: (options) => new KafkaClients(options),
  toOperations({ request: { type: f, key, msg, keys, offsets } }, history) {
    if (f === 'poll' || f === 'commit_offsets') return [{ f, value: offsets }];
    if (f === 'list_committed_offsets') return [{ f, value: keys }];
    if (f !== 'send') return [];
    const sends = history.map(({ request }) => request).filter(({ type }) => type === 'send');
    requireUniqueWrites(sends.map((send) => [send.key, send.msg]));
    return [{ f, key, value: msg }];
  },
  check(history, context) {
    const result = checkKafka(history, context);
    // In Maelstrom, a commit is a part of its poll.
    const withoutCommits = history.filter(({ f }) => !f.endsWith('commit_offsets'));
    return {
      ...verdictOf(result, {
        ok: `${counted(result.acknowledged, 'message')} in ${counted(result.keys, 'log')}, all polled in order${describeUnanswered(history, 'final_poll')}`,
        illegal: 'the logs are not consistent',
        unknown: 'no send was acknowledged, or the final polls are missing',
      }),
      messagesPerOperation: messagesPerOperation(withoutCommits, context),
    };
  },
};

/** A poll of all keys could time out at a node that reads each message from a service. */
const KEYS_OF_A_FINAL_POLL = 10;
/** The final polls of some keys end after so many in a row without an acknowledged message. Maelstrom makes about 50. */
const MAX_EMPTY_POLLS = 50;
/** The share of assignments that also take all keys with messages that no client has polled. */
const CATCH_UP_SHARE = 1 / 3;

type Consumer = {
  /** The assigned keys, each with the offset to poll next. */
  positions: Map<string, number>;
  /** The offsets of the latest poll, until they are sent as a commit. */
  uncommitted: Offsets | null;
};

/** Clients send to any key, and poll the keys that they have assigned to themselves. They commit what they polled. */
class KafkaClients implements Clients {
  readonly #options: ClientsOptions;
  readonly #keys: KeyPool;
  /** By the number of the client; for the final polls by the name of the node. */
  readonly #consumers = new Map<number | string, Consumer>();
  /** The acknowledged offsets of each key. */
  readonly #sent = new Map<string, number[]>();
  /** The highest acknowledged offset of each key, until a poll reaches it. */
  readonly #unpolled = new Map<string, number>();
  /** Whether a poll from the middle of a log has returned a message. */
  #hasResumed = false;

  constructor(options: ClientsOptions) {
    this.#options = options;
    this.#keys = new KeyPool(options);
  }

  next(client: number): Call {
    const { prng, mix = MIX } = this.#options;
    const node = nodeOf(client, this.#options);
    const consumer = this.#consumer(client);
    const { positions, uncommitted } = consumer;
    consumer.uncommitted = null;
    if (uncommitted !== null) return callWith(node, 'commit_offsets', uncommitted);
    const kind = draw(mix, prng);
    if (kind === 'poll') return callWith(node, 'poll', Object.fromEntries(positions));
    if (kind === 'send') return { node, ...this.#send() };
    const behind = prng.chance(CATCH_UP_SHARE) ? this.#unpolled.keys() : [];
    const keys = [...new Set([String(this.#keys.read()), ...behind])];
    // Maelstrom's client asks for the committed offsets, too, and begins at 0 whatever they are.
    consumer.positions = new Map(keys.map((key) => [key, positions.get(key) ?? 0]));
    return listCall(node, keys);
  }

  #send([number, msg] = this.#keys.write()): UnaddressedCall {
    const key = String(number);
    return { operation: { f: 'send', key, value: msg }, request: { type: 'send', key, msg } };
  }

  *scenario(): Iterable<ScenarioStep> {
    if (this.#hasResumed) return;
    const key = this.#keys.reserve();
    let messages = 0;
    const send = () => this.#send([key, ++messages]);
    const poll = (offset: number) => () => callWith('', 'poll', { [key]: offset });
    yield* [poll(0), send, send];
    for (const offset of this.#sent.get(String(key)) ?? []) yield poll(offset + 1);
  }

  continues(client: number): boolean {
    return this.#consumer(client).uncommitted !== null;
  }

  ended(client: number, { node, operation: { f, key, value } }: Call, reply: Reply): CallOutcome {
    return outcomeBy(reply, f !== 'send' && f !== 'commit_offsets', (body) => {
      if (f === 'send') {
        this.#acknowledge(key as string, body.offset as number);
        return [body.offset, value];
      }
      if (!f.endsWith('poll')) return body.offsets;
      this.#advance(this.#consumer(f === 'poll' ? client : node), body.msgs as Polled);
      return body.msgs;
    });
  }

  *finalCalls(node: string): Iterable<Call> {
    yield* this.#finalPolls(node);
    // These two are rare under load, and each kind of operation must succeed once.
    const { uncommitted } = this.#consumer(node);
    if (uncommitted === null) return;
    yield callWith(node, 'commit_offsets', uncommitted, 'final_');
    yield listCall(node, Object.keys(uncommitted), 'final_');
  }

  /** Polls every key from its beginning to its last acknowledged message. */
  *#finalPolls(node: string): Iterable<Call> {
    const { positions } = this.#consumer(node);
    positions.clear();
    const logs = [...this.#sent];
    let mostEmptyPolls = MAX_EMPTY_POLLS;
    while (logs.length > 0) {
      const some = logs.splice(0, KEYS_OF_A_FINAL_POLL);
      // The position of a key, once for each message from there on.
      const missing = () =>
        some.flatMap(([key, sent]) => {
          const position = positions.get(key) ?? 0;
          return sent.filter((offset) => offset >= position).map(() => [key, position] as const);
        });
      let emptyPolls = 0;
      for (let open = missing(); open.length > 0 && emptyPolls < mostEmptyPolls; open = missing()) {
        yield callWith(node, 'poll', Object.fromEntries(open), 'final_');
        emptyPolls = missing().length < open.length ? 0 : emptyPolls + 1;
      }
      // This node does not catch up, so its other keys are not waited for.
      if (emptyPolls === mostEmptyPolls) mostEmptyPolls = 1;
    }
  }

  #acknowledge(key: string, offset: number): void {
    this.#sent.getOrInsert(key, []).push(offset);
    this.#unpolled.set(key, Math.max(offset, this.#unpolled.get(key) ?? offset));
  }

  #advance(consumer: Consumer, polled: Polled): void {
    const reached = Object.entries(polled).flatMap(([key, entries]) =>
      entries?.length ? [[key, entries.reduce((most, [offset]) => Math.max(most, offset), 0)] as const] : [],
    );
    for (const [key, offset] of reached) {
      this.#hasResumed ||= Boolean(consumer.positions.get(key));
      consumer.positions.set(key, Math.max(offset + 1, consumer.positions.get(key) ?? 0));
      if (offset >= (this.#unpolled.get(key) ?? 0)) this.#unpolled.delete(key);
    }
    if (reached.length > 0) consumer.uncommitted = Object.fromEntries(reached);
  }

  #consumer(name: number | string): Consumer {
    return this.#consumers.getOrInsertComputed(name, () => ({ positions: new Map(), uncommitted: null }));
  }
}

function listCall(node: string, keys: readonly string[], prefix = ''): Call {
  const type = 'list_committed_offsets';
  return { node, operation: { f: prefix + type, value: keys }, request: { type, keys } };
}

function callWith(node: string, type: string, value: Offsets, prefix = ''): Call {
  return { node, operation: { f: prefix + type, value }, request: { type, offsets: value } };
}
