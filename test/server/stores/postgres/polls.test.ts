import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import { Prng } from '../../../../src/core/util/prng.ts';
import { FORMAT } from '../../../../src/core/wire/format.ts';
import type { EmbeddedNode } from '../../../../src/server/index.ts';
import { Database, DatabaseFailure } from '../../../../src/server/stores/postgres/database.ts';
import { StepStreams } from '../../../../src/server/stores/postgres/streams.ts';
import type { Worker } from '../../../../src/server/stores/postgres/worker.ts';
import type { ActorSummary } from '../../../../src/server/wire/actor-changes.ts';
import { soakOnly } from '../../../support/more.ts';
import { hasPgBouncer, hasPostgres, newSchema, startPgBouncer } from '../../../support/postgres.ts';
import { askPlainly } from '../../plain-request.ts';
import { Watcher } from '../../watcher.ts';
import { connected, PATIENT, range, worker } from './workers.ts';

/** How a worker finds the steps that its streams and long polls wait for. */

const count = assign({ flips: ({ context }) => context.flips + 1 });
const door = createMachine({
  context: { flips: 0 },
  initial: 'shut',
  states: {
    shut: { on: { FLIP: { target: 'open', actions: count } } },
    open: { on: { FLIP: { target: 'shut', actions: count } } },
  },
});
const FLIP = { type: 'FLIP' };
const SOON = { timeout: 10_000, interval: 10 };
const IDLE = 200;
/** The ids of two doors with the same `hashName`. */
const COLLIDING = ['15vl8', '1mpd6'];

async function ask({ url }: EmbeddedNode, method: string, path: string, body?: unknown) {
  const answer = await askPlainly(url + path, method, JSON.stringify(body), {});
  expect(answer.status, JSON.stringify(answer.body)).toBeLessThan(300);
  return answer.body;
}

/** Two workers, the first behind PgBouncer. Each has `IDLE` streams of actors that never change. */
async function startCluster() {
  const { server, store, storeSchema } = await newSchema();
  const bouncer = hasPgBouncer ? await startPgBouncer(server) : null;
  onTestFinished(() => bouncer?.end());
  const sql = (text: string) => server.sql(text.replaceAll('$schema', storeSchema));
  const join = (url = store) => worker({ store: url, storeSchema, actors: { door } });
  const awaitShares = (workers: number) =>
    expect
      .poll(
        () => sql('select count(session)::int / 85 as thirds from $schema.partitions group by session'),
        PATIENT,
      )
      .toEqual(range(workers).map(() => ({ thirds: 1 })));
  const nodes = await Promise.all([join(bouncer?.url), join()]);
  await awaitShares(2);
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const body = JSON.stringify({ actors: range(IDLE).map((n) => ({ type: 'door', id: `idle${n}` })) });
  for (const { url } of nodes) {
    const response = await fetch(`${url}/actors`, { method: 'POST', body, signal: abort.signal });
    expect(response.status).toBe(200);
    response.text().catch(() => {});
  }
  /** Watches an actor at both workers. */
  const watch = async (id: string) => {
    const watchers = await Promise.all(
      nodes.map(({ url }) => new Watcher().open(`${url}/actors/door/${id}`)),
    );
    for (const watcher of watchers) onTestFinished(() => watcher.close());
    return watchers;
  };
  return { nodes, sql, join, awaitShares, watch };
}

/** Calls `before` ahead of each SQL function that returns rows, until the end of the test. */
function interceptRows(before: (name: string, values: readonly unknown[]) => unknown): void {
  const { rows } = Database.prototype;
  const spy = vi.spyOn(Database.prototype, 'rows').mockImplementation(async function (
    this: Database,
    ...args
  ) {
    await before(args[0], args[1]);
    return rows.apply(this, args);
  });
  onTestFinished(() => spy.mockRestore());
}

/** Delays commits, so that they overtake each other. Some have only the 19 arguments that a worker of format 24 passes. */
function disturbCommits(random: Prng): void {
  const { callPatiently } = Database.prototype;
  const spy = vi.spyOn(Database.prototype, 'callPatiently').mockImplementation(async function (
    this: Database,
    patience,
    name,
    values,
  ) {
    if (name !== 'commit_changes') return callPatiently.call(this, patience, name, values);
    if (random.chance(0.3)) await sleep(random.below(80));
    return callPatiently.call(this, patience, name, random.chance(0.15) ? values.slice(0, 19) : values);
  });
  onTestFinished(() => spy.mockRestore());
}

/** A long poll or a stream for the actor `door/a`, on timers that the test fires. */
async function startStream(needsOnlyStates: boolean) {
  const { store, storeSchema } = await newSchema();
  const database = connected(store, storeSchema);
  await database.prepare();
  const timers = new Map<string, () => unknown>();
  const streams = new StepStreams(
    database,
    { mayRead: true, sessionId: 'own', read: database.read } as Worker,
    { set: (name, _ms, run) => void timers.set(name, run), clear() {} },
    1,
  );
  const sink = {
    change: vi.fn(() => true),
    progress: vi.fn(() => true),
    on() {},
    end: vi.fn(),
    destroy() {},
  };
  (await streams.prepare('door', 'a', null)).open({ ...sink, needsOnlyStates });
  async function fire(...names: string[]): Promise<void> {
    for (const name of names) await timers.get(`stream ${name}`)!();
  }
  await fire('poll', 'keep-alive');
  return { database, streams, sink, fire };
}

const listFlips = ({ events }: Watcher) =>
  events.map(({ data }) => (data as { context: { flips: number } | null }).context?.flips ?? 'deleted');

describe.skipIf(!hasPostgres)('the poll for steps', () => {
  it.each([1, ...soakOnly(2, 3, 4, 5)])(
    'shows each step to each watcher and waiting caller (seed %i)',
    async (seed) => {
      const random = new Prng(seed);
      const { nodes, sql, join, awaitShares, watch } = await startCluster();
      const doors = await Promise.all(
        range(12).map(async (n) => {
          const id = COLLIDING[n] ?? `d${n}`;
          return {
            id,
            path: `/actors/door/${id}`,
            watchers: await watch(id),
            seen: [] as (number | 'deleted')[],
          };
        }),
      );
      type Door = (typeof doors)[number];
      disturbCommits(random.fork());
      const faults = random.fork();
      let stall: Promise<unknown> | undefined;
      interceptRows(async (name) => {
        if (name !== 'next_steps' && name !== 'changed_actors') return;
        await stall;
        if (faults.chance(0.05)) throw new DatabaseFailure(new Error('planted'), true);
      });
      await ask(nodes[0], 'POST', '/actors/door/original', FLIP);
      const exported = await ask(nodes[0], 'GET', '/actors/door/original/export');

      async function change({ id, path, seen, watchers }: Door, node: EmbeddedNode): Promise<void> {
        const [flips = 'deleted', waitsAt, draw] = [seen.at(-1), random.pick(nodes), random.fraction()];
        if (flips === 'deleted') {
          seen.push(draw < 0.5 ? 0 : 1);
          return ask(node, 'PUT', path, draw < 0.5 ? {} : exported);
        }
        if (draw < 0.15) {
          seen.push('deleted');
          return ask(node, 'DELETE', path);
        }
        seen.push(flips + 1);
        const query = `state=${flips % 2 ? 'shut' : 'open'}&wait=60s&since=${watchers[0]!.events.at(-1)!.id}`;
        waits.push(flips + 1);
        const place = waits.length - 1;
        void ask(waitsAt, 'GET', `${path}?${query}`).then(({ context }) => {
          answers[place] = context.flips;
        });
        await sleep(10);
        if (draw < 0.25) await sql(`select $schema.send('door', '${id}', '{"type": "FLIP"}')`);
        else await ask(node, 'POST', path, FLIP);
      }
      const [waits, answers]: [number[], number[]] = [[], []];
      // No later commit may make up for a missed one, so each round waits for its steps.
      const settle = () =>
        expect
          .poll(() => [doors.map(({ watchers }) => watchers.map(listFlips)), answers], SOON)
          .toEqual([doors.map(({ seen }) => [seen, seen]), waits]);
      async function play(rounds: number, senders: readonly EmbeddedNode[]): Promise<void> {
        for (const _ of range(rounds)) {
          const chosen = random.shuffled(doors).slice(0, 1 + random.below(4));
          await Promise.all(chosen.map((one) => change(one, random.pick(senders))));
          await settle();
        }
      }

      await play(12, nodes);
      const third = await join();
      await Promise.all([awaitShares(3), play(8, [...nodes, third])]);
      await Promise.all([third.stop(), play(6, nodes)]);
      // A worker joins, commits and leaves between two polls.
      stall = join().then(async (visitor) => {
        await awaitShares(3);
        await Promise.all(doors.map((one) => change(one, visitor)));
        await visitor.stop();
      });
      await stall;
      await settle();
    },
  );

  it('searches the steps of no idle actor, while both workers commit', async () => {
    const { nodes, watch } = await startCluster();
    const watchers = await Promise.all(range(8).map((n) => watch(`d${n}`)));
    const searched: string[] = [];
    interceptRows((name, [names]) => name === 'next_steps' && searched.push(...(names as string[])));
    async function flipAll(): Promise<number> {
      searched.length = 0;
      for (const [n, pair] of watchers.entries()) {
        // Writes to many actors touch the partitions of the idle ones.
        await Promise.all(
          range(4).map((other) => ask(nodes[1], 'POST', `/actors/door/x${n}-${other}`, FLIP)),
        );
        const { index } = await ask(nodes[0], 'POST', `/actors/door/d${n}`, FLIP);
        await Promise.all(pair.map((one) => one.until(() => one.events.at(-1)?.id === index)));
      }
      return searched.filter((name) => name.includes('idle')).length;
    }
    // The first poll after a worker has joined searches all.
    await flipAll();
    expect(await flipAll()).toBe(0);
    expect(searched).toContain('door/d0');
  });

  it('leaves a long poll out of the keep-alive, but ends it after a restore', async () => {
    const { database, sink, fire } = await startStream(true);
    const calls: string[] = [];
    interceptRows((name) => calls.push(name));
    await fire('poll', 'keep-alive');
    expect([calls, sink.end.mock.calls]).toEqual([['changed_actors'], []]);
    await database.read('update $schema.store set floor = 9, server = 1');
    await fire('poll', 'keep-alive');
    expect(sink.end).toHaveBeenCalledOnce();
  });

  it('sends each keep-alive to an idle stream, and checks it at one in eight', async () => {
    const { sink, fire } = await startStream(false);
    const calls: string[] = [];
    interceptRows((name) => calls.push(name));
    sink.progress.mockClear();
    for (const _ of range(8)) await fire('keep-alive');
    expect([calls, sink.progress.mock.calls.length]).toEqual([['check_streams'], 8]);
  });

  it('finds an own step that returns to a state which the actor has left on another worker', async () => {
    const { database, streams, sink, fire } = await startStream(true);
    const summary = { value: '"open"', status: 'active' } as ActorSummary;
    streams.wake('door/a', summary);
    await fire('poll');
    await database.read("insert into $schema.steps values (1, 0, 0, 'door/a', '', '{}', '[]')");
    streams.wake('door/a', summary);
    await fire('poll');
    expect(sink.change).toHaveBeenCalledOnce();
  });

  it('keeps only the latest commits of running workers, and notices those that are gone', async () => {
    const { store, storeSchema } = await newSchema();
    const database = connected(store, storeSchema);
    await database.prepare();
    for (const name of ['a', 'b'])
      await database.call('join_cluster', name, name, '', '', '', '[]', 600_000, null, 0, FORMAT, FORMAT);
    const commit = (session: string, previous: number, latest: number, hash: number) =>
      database.call(
        'commit_changes',
        session,
        600_000,
        previous,
        latest,
        [],
        [],
        ...range(13).map(() => null),
        [hash],
      );
    const poll = async (mark: string | null, most = 1e6) =>
      (
        await database.rows<{ mark: string; changed: number[] | null }>('changed_actors', ['', mark, most])
      )[0]!;
    const start = await poll(null);
    await commit('a', 0, 1, 11);
    const early = await poll(start.mark);
    await commit('a', 1, 10_001, 12);
    const late = await poll(early.mark);
    // This commit is later, but has a lower index.
    await commit('b', 0, 1, 21);
    expect([early.changed, late.changed, (await poll(late.mark)).changed]).toEqual([[11], [12], [21]]);
    expect((await poll(early.mark, 10_000)).changed).toBeNull();

    const sweep = async () => {
      await database.call('sweep', [], [], [], 0, 9);
      return database.read('select session, latest from $schema.commits order by session');
    };
    expect(await sweep()).toEqual([
      { session: 'a', latest: 10_001 },
      { session: 'b', latest: 1 },
    ]);
    expect((await poll(start.mark)).changed).toBeNull();
    expect((await poll(early.mark)).changed?.sort()).toEqual([12, 21]);
    await database.call('end_sessions', ['a']);
    expect(await sweep()).toEqual([{ session: 'b', latest: 1 }]);
  });
});
