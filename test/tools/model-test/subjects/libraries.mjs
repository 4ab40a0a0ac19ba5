// A query builder, and libraries for retries, queues and debouncing.
import { DatabaseSync } from 'node:sqlite';
import { testModel } from 'actorum/testing';
import { lt, sql } from 'drizzle-orm';
import { integer, sqliteTable } from 'drizzle-orm/sqlite-core';
import { drizzle } from 'drizzle-orm/sqlite-proxy';
import debounce from 'lodash-es/debounce.js';
import PQueue from 'p-queue';
import pRetry from 'p-retry';
import { assign, createMachine, fromPromise, setup } from 'xstate';
import { printVerdicts } from './verdicts.mjs';

const add = (field, step = 1) => assign({ [field]: ({ context }) => context[field] + step });
const actors = { work: fromPromise(async () => {}) };
const posts = sqliteTable('posts', { likes: integer() });

/** A query of Drizzle runs at each call of its `then`. */
const testQueries = (hasBug) =>
  testModel({
    machine: createMachine({
      context: { likes: 0 },
      on: { like: { guard: ({ context }) => context.likes < 3, actions: add('likes') } },
    }),
    start() {
      const sqlite = new DatabaseSync(':memory:');
      sqlite.exec('create table posts (likes); insert into posts values (0)');
      const query = async (text, values) => ({
        rows: sqlite
          .prepare(text)
          .all(...values)
          .map(Object.values),
      });
      return { sqlite, db: drizzle(query) };
    },
    send: ({ db }) =>
      db
        .update(posts)
        .set({ likes: sql`${posts.likes} + 1` })
        .where(lt(posts.likes, hasBug ? 4 : 3)),
    read: ({ db }) => db.select().from(posts),
    expected: ({ context }) => [context],
    stop: ({ sqlite }) => sqlite.close(),
  });

const testRetries = (hasBug) =>
  testModel({
    machine: setup({
      actors,
      delays: { backoff: ({ context }) => 1000 * 2 ** (context.attempts - 1) },
    }).createMachine({
      context: { attempts: 0 },
      initial: 'busy',
      states: {
        busy: {
          entry: add('attempts'),
          invoke: {
            src: 'work',
            onDone: 'done',
            onError: [{ guard: ({ context }) => context.attempts < 3, target: 'waiting' }, 'failed'],
          },
        },
        waiting: { after: { backoff: 'busy' } },
        done: {},
        failed: {},
      },
    }),
    start({ stubs }) {
      const job = { status: 'busy' };
      pRetry(() => stubs.work(), { retries: 2, factor: hasBug ? 3 : 2 }).then(
        () => (job.status = 'done'),
        () => (job.status = 'failed'),
      );
      return job;
    },
    read: ({ status }) => status,
    expected: ({ value }) => (value === 'waiting' ? 'busy' : value),
  });

const next = [
  { guard: ({ context }) => context.size > 0, target: 'busy', reenter: true, actions: add('size', -1) },
  'idle',
];

const testQueue = (hasBug) =>
  testModel({
    machine: setup({ actors }).createMachine({
      context: { size: 0 },
      initial: 'idle',
      states: {
        idle: { on: { add: 'busy' } },
        busy: {
          invoke: { src: 'work', onDone: next, onError: next },
          on: { add: { guard: ({ context }) => context.size < 2, actions: add('size') } },
        },
      },
    }),
    start: ({ stubs }) => ({ queue: new PQueue({ concurrency: hasBug ? 2 : 1 }), stubs }),
    send: ({ queue, stubs }) => queue.size < 2 && queue.add(() => stubs.work()),
    read: ({ queue }) => queue.size,
    expected: ({ context }) => context.size,
  });

const testDebounce = (hasBug) =>
  testModel({
    machine: createMachine({
      context: { fired: 0 },
      initial: 'idle',
      states: {
        idle: { on: { type: 'pending' } },
        pending: {
          after: { 300: { target: 'idle', actions: add('fired') } },
          on: { type: { target: 'pending', reenter: true }, cancel: 'idle' },
        },
      },
    }),
    maxValues: { fired: 3 },
    start() {
      const search = { fired: 0 };
      search.type = debounce(() => (search.fired += 1), 300, hasBug ? { maxWait: 300 } : {});
      search.cancel = search.type.cancel;
      return search;
    },
    send: (search, { type }) => search[type](),
    read: ({ fired }) => fired,
    expected: ({ context }) => context.fired,
  });

await printVerdicts({
  Drizzle: testQueries,
  'p-retry': testRetries,
  'p-queue': testQueue,
  'debounce of lodash': testDebounce,
});
