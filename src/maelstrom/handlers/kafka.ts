import * as v from 'valibot';
import { invariant } from '../../../machines/assert.ts';
import {
  type KafkaLogContext,
  type KafkaLogEvent,
  kafkaLogMachine,
} from '../../../machines/handlers/kafka-log.machine.ts';
import { canonical, type Json } from '../../../machines/json.ts';
import { objectOf, TEXT_KEY } from '../../protocol/calls.ts';
import { ANY_JSON } from '../../protocol/messages.ts';
import { isCount } from '../../protocol/values.ts';
import { type Charts, reply, type Values } from '../../replica/handler.ts';
import { defineHandler } from './define.ts';

/** A poll returns at most this many messages of each key. */
const POLL_MESSAGES = 1000;
/** A poll ends with the message that exceeds this many characters of JSON. The consumer polls again for the rest. */
const POLL_LENGTH = 256 * 1024;

const OFFSETS = objectOf<number>('an object of keys, each with an integer from 0', isCount);
const EMPTY: KafkaLogContext = { end: 0, committed: null };

/** The logs of all keys. Each message is a value of its own, so a checkpoint writes only the new ones. */
function logsIn(state: Values, charts: Charts) {
  const messageName = (key: string, offset: number) => `message ${offset} ${canonical(key)}`;

  function step(key: string, event: KafkaLogEvent) {
    const name = `log ${canonical(key)}`;
    const before = (state.get(name) as KafkaLogContext | undefined) ?? EMPTY;
    const chart = charts.resume(
      name,
      kafkaLogMachine,
      before.committed === null ? 'uncommitted' : 'committed',
      before,
    );
    const [effect] = chart.send(event);
    const { end, committed } = chart.snapshot.context;
    if (end !== before.end || committed !== before.committed) state.set(name, { end, committed });
    return effect;
  }

  return {
    send(key: string, message: Json): number {
      const effect = step(key, { type: 'send' });
      invariant(effect?.type === 'append', 'a log appends every message');
      state.set(messageName(key, effect.offset), message);
      return effect.offset;
    },
    *poll(offsets: { readonly [key: string]: number }): Iterable<[key: string, messages: Json]> {
      let room = POLL_LENGTH;
      for (const [key, offset] of Object.entries(offsets)) {
        if (room <= 0) return;
        const effect = step(key, { type: 'poll', offset, limit: POLL_MESSAGES });
        if (effect?.type !== 'deliver') continue;
        const messages: Json[] = [];
        for (let at = effect.from; at < effect.until && room > 0; at += 1) {
          messages.push([at, state.get(messageName(key, at)) as Json]);
          room -= JSON.stringify(messages.at(-1)).length;
        }
        room -= canonical(key).length;
        yield [key, messages];
      }
    },
    commit(offsets: { readonly [key: string]: number }): void {
      for (const [key, offset] of Object.entries(offsets)) step(key, { type: 'commit', offset });
    },
    *committed(keys: readonly string[]): Iterable<[key: string, offset: number]> {
      for (const key of keys) {
        const effect = step(key, { type: 'list' });
        if (effect?.type === 'report') yield [key, effect.offset];
      }
    },
  };
}

/** Append-only logs with committed offsets. All four requests are linearizable. */
export const kafka = defineHandler(
  {
    send: { key: TEXT_KEY, msg: ANY_JSON },
    poll: { offsets: OFFSETS },
    commit_offsets: { offsets: OFFSETS },
    list_committed_offsets: { keys: v.array(TEXT_KEY, 'a list of strings') },
  },
  {
    replication: 'log',
    apply(request, state, charts) {
      const logs = logsIn(state, charts);
      switch (request.type) {
        case 'send':
          return reply({ type: 'send_ok', offset: logs.send(request.key, request.msg) });
        case 'poll':
          return reply({ type: 'poll_ok', msgs: Object.fromEntries(logs.poll(request.offsets)) });
        case 'commit_offsets':
          logs.commit(request.offsets);
          return reply({ type: 'commit_offsets_ok' });
        case 'list_committed_offsets':
          return reply({
            type: 'list_committed_offsets_ok',
            offsets: Object.fromEntries(logs.committed(request.keys)),
          });
      }
    },
  },
);
