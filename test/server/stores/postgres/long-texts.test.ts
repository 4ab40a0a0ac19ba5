import { randomBytes } from 'node:crypto';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { assign, createMachine, fromPromise } from 'xstate';
import { backupStore } from '../../../../src/server/stores/postgres/backup.ts';
import {
  type LongText,
  loadLongText,
  writeLongText,
} from '../../../../src/server/stores/postgres/long-texts.ts';
import { diffTexts } from '../../../../src/server/wire/delta.ts';
import { MORE } from '../../../support/more.ts';
import { hasPostgres, sweep } from '../../../support/postgres.ts';
import { connected, PATIENT, range, warmWorker } from './workers.ts';

const createLine = (length: number) => `é😀"${randomBytes(length / 2).toString('hex')}`;

/** Follows the texts as the tables do, checks each one, and returns the bytes that each has written. */
function store(texts: readonly string[], reloads: (position: number) => boolean = () => false): number[] {
  let stored: LongText | undefined;
  let base = Buffer.alloc(0);
  return texts.map((after, index) => {
    const before = texts[index - 1] ?? '';
    if (stored && reloads(index)) stored = loadLongText([stored.base, base.length, stored.column]);
    const written = writeLongText(
      stored,
      { field: 'view', before, after, delta: diffTexts(before, after) },
      index,
    );
    stored = written?.text;
    if (written === undefined) return after.length;
    const { text, appended } = written;
    base = Buffer.concat([text.base === index ? Buffer.alloc(0) : base, Buffer.from(appended)]);
    const pieces: (string | [number, number])[] = JSON.parse(text.column.slice(8));
    const parts = pieces.map((one) => (typeof one === 'string' ? one : base.toString('utf8', ...one)));
    expect([parts.join('') === after, text.baseBytes]).toEqual([true, base.length]);
    expect(base.length).toBeLessThanOrEqual(2 * Buffer.byteLength(after));
    return appended.length + text.column.length;
  });
}

it('any sequence of edits is rebuilt from its base, with and without reloads', async () => {
  const line = (seed: number, length: number) =>
    range(length)
      .map((at) => `${(seed * 7919 + at * 104_729).toString(36)}${at % 3 ? 'ä' : '😀'}`)
      .join('');
  const edit = fc.record({ at: fc.nat(), removed: fc.nat(4), words: fc.nat(400), reloads: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(edit, { maxLength: 40, size: 'max' }), (edits) => {
      const lines = range(30).map((seed) => line(seed, 100));
      const texts = edits.map(({ at, removed, words }) => {
        lines.splice(at % (lines.length + 1), removed, line(at, words));
        return JSON.stringify(lines);
      });
      store(texts, (position) => edits[position]?.reloads === true);
    }),
    { seed: 1, numRuns: 15 * MORE },
  );
});

it.each([40, 1000])(
  'a list that grows by %i characters writes less than 1 kB more than that for each step',
  (length) => {
    const lines = range(50).map(() => createLine(1000));
    const texts = range(100).map((count) => {
      lines.push(createLine(length));
      return JSON.stringify({ count, lines });
    });
    const total = store(texts).reduce((sum, bytes) => sum + bytes);
    expect(total).toBeLessThan(51_000 + 100 * (length + 1000));
  },
);

it('a delta from another text starts a new base', () => {
  const [before, other] = [createLine(9000), createLine(9000)];
  const stored = writeLongText(undefined, { field: 'view', before: '', after: before, delta: null }, 1)?.text;
  const change = { field: 'view', before, after: `${other}!`, delta: diffTexts(other, `${other}!`) } as const;
  expect(writeLongText(stored, change, 2)).toMatchObject({ text: { base: 2 }, appended: change.after });
});

const notes = createMachine({
  types: {} as { events: { type: string; lines: string[] } },
  context: { lines: [] as string[] },
  meta: { history: 4, indexes: { count: ({ context }: { context: { lines: [] } }) => context.lines.length } },
  initial: 'idle',
  states: {
    idle: { on: { CALL: 'calling' } },
    calling: {
      invoke: { src: fromPromise(() => new Promise(() => {})), input: ({ event }) => event.lines },
      on: { CANCEL: 'idle' },
    },
  },
  on: {
    ADD: { actions: assign({ lines: ({ context, event }) => [...context.lines, ...event.lines] }) },
    SET: { actions: assign({ lines: ({ event }) => event.lines }) },
  },
});

async function serveNotes() {
  const nodes = await warmWorker({ notes });
  const send = async (type: string, lines: readonly string[] = [], id = 'a', headers = {}) =>
    nodes.ask('POST', `/actors/notes/${id}`, { type, lines }, headers);
  const backUp = async () => {
    const [session] = await nodes.sql('select session as id from $schema.sessions where ended_at is null');
    const backups = backupStore(connected(nodes.store, nodes.storeSchema), {
      requireLease: async () => session,
    });
    const lines: string[] = [];
    await backups.backup(async (_header, pages) => {
      for await (const page of pages) lines.push(...page);
    });
    return lines.map((line) => JSON.parse(line));
  };
  return { ...nodes, send, backUp };
}

describe.skipIf(!hasPostgres)('long texts on PostgreSQL', () => {
  it('are whole in reads, lists, histories, streams, repeated requests, SQL views and backups', async () => {
    const { send, ask, sql, backUp, restart, storeSchema } = await serveNotes();
    const input = createLine(9000);
    const lines = [createLine(20_000)];
    await send('SET', lines);
    await send('CALL', [input]);
    const contexts = [];
    for (const step of range(9)) {
      if (step === 6) await restart();
      lines.push(createLine(step % 2 ? 1500 : 20));
      await send('ADD', lines.slice(-1), 'a', { 'idempotency-key': `k${step}` });
      contexts.push({ context: { lines: [...lines] } });
    }
    await sweep(storeSchema);
    const kept = contexts.slice(-4);
    expect(await sql('select count(distinct (field, base))::int from $schema.long_texts')).toEqual([
      { count: 2 },
    ]);
    expect((await ask('GET', '/actors/notes/a')).body.context).toEqual({ lines });
    const { items } = (await ask('GET', '/actors/notes/a/history')).body;
    expect(items).toMatchObject(kept);
    const streamed = await sql(`select view from $schema.next_steps('{notes/a}', '{${items[0].index - 1}}')`);
    expect(streamed.map(({ view }) => JSON.parse(view))).toMatchObject(kept);
    const repeated = await send('ADD', lines.slice(-2, -1), 'a', { 'idempotency-key': 'k7' });
    expect(repeated.body.context).toEqual(kept[2]?.context);
    expect(await sql('select context from $schema.history order by index')).toEqual(kept);
    expect(await sql('select state, context from $schema.actors')).toEqual([
      { state: 'calling', context: { lines } },
    ]);
    const asReader = `grant usage on schema $schema to pg_monitor; grant select on $schema.actors, $schema.history to pg_monitor;
      set local role pg_monitor; perform context from $schema.actors union all select context from $schema.history;
      raise 'it has read them'`;
    await expect(sql(`do $$ begin ${asReader}; end $$`)).rejects.toThrow('it has read them');
    const records = await backUp();
    const [view, details] = records.find(({ actor }) => actor).row;
    expect([JSON.parse(view).context, details]).toEqual([{ lines }, expect.stringContaining(input.slice(4))]);
    for (const filter of ['state=calling', 'where.count=10']) {
      const [{ stored }] = (await ask('GET', `/actors/notes?stored=true&${filter}`)).body.items;
      expect(stored.slice(0, 2)).toEqual([view, details]);
    }
    const steps = records.filter(({ step }) => step).sort((a, b) => a.number - b.number);
    expect(steps.map(({ step }) => JSON.parse(step[1]))).toMatchObject(kept);
  });

  it('show plain JSON in the SQL views, as do short texts', async () => {
    const line = {
      at: new Date(0),
      ids: new Map([['~', new Set([1n])]]),
      error: new Error('é\t'),
      unset: undefined,
    };
    const create = (length: number) => range(length).map(() => structuredClone(line));
    const { ask, sql } = await warmWorker({
      short: createMachine({ context: { lines: [{ ...line, error: null }] } }),
      long: createMachine({ context: { lines: create(50) } }),
    });
    const contexts = [];
    for (const type of ['long', 'short'])
      contexts.push({ context: (await ask('PUT', `/actors/${type}/a`, {})).body.context });
    expect(contexts[1]?.context.lines).toEqual([{ at: line.at.toJSON(), ids: [['~', ['1']]], error: null }]);
    for (const view of ['actors', 'history'])
      expect(await sql(`select context from $schema.${view} order by type`)).toEqual(contexts);
  });

  it('are deleted once neither the actor nor a step needs them', async () => {
    const { send, ask, sql, storeSchema } = await serveNotes();
    const listFields = async () => {
      await sweep(storeSchema);
      const bases = await sql('select distinct field, base from $schema.long_texts order by 1');
      return bases.map(({ field }) => field);
    };
    await send('SET', [createLine(9000)]);
    await send('SET', [createLine(9000)]);
    await send('CALL', [createLine(9000)]);
    expect(await listFields()).toEqual(['details', 'view', 'view']);
    await send('CANCEL');
    expect(await listFields()).toEqual(['view', 'view']);
    await send('CALL', [createLine(9000)]);
    expect(await listFields()).toEqual(['details', 'view']);
    await ask('DELETE', '/actors/notes/a');
    const lines = [createLine(9000)];
    await send('SET', lines);
    expect(await listFields()).toEqual(['view']);
    expect((await ask('GET', '/actors/notes/a')).body.context).toEqual({ lines });
    for (const _ of range(4)) await send('SET');
    expect(await listFields()).toEqual([]);
  });

  it('keep their base while the actor has no history', async () => {
    const { ask, storeSchema } = await warmWorker({
      notes: createMachine({ ...(notes.config as object), meta: { history: 0 } }),
    });
    const lines = [createLine(9000), createLine(2000)];
    for (const line of lines) {
      await ask('POST', '/actors/notes/a', { type: 'ADD', lines: [line] });
      await sweep(storeSchema);
    }
    expect((await ask('GET', '/actors/notes/a')).body.context).toEqual({ lines });
  });

  it('harm no other actor if they are damaged, and never become an answer', async () => {
    const { send, ask, sql, backUp, restart } = await serveNotes();
    for (const id of ['bad', 'good']) await send('SET', [createLine(9000), createLine(2000)], id);
    await sql("update $schema.long_texts set part = replace(part, 'é', 'è') where name = 'notes/bad'");
    await restart();
    const [bad, good] = await Promise.all([send('ADD', ['x'], 'bad'), send('ADD', ['x'], 'good')]);
    expect([bad.body.text, good.status]).toEqual([expect.stringContaining('wrong checksum'), 200]);
    expect((await ask('GET', '/actors/notes/bad')).body).toMatchObject({
      status: 'error',
      context: null,
      output: expect.stringContaining('wrong checksum'),
    });
    expect((await ask('GET', '/actors/notes/bad/export')).body.text).toContain('wrong checksum');
    await expect(sql('select context from $schema.actors')).rejects.toThrow('wrong checksum');
    await expect(backUp()).rejects.toThrow('wrong checksum');
    await ask('DELETE', '/actors/notes/bad');
    await expect.poll(() => sql('select id from $schema.actors'), PATIENT).toEqual([{ id: 'good' }]);
  });

  it('stay as they are while they are damaged, so that a repair brings the actor back', async () => {
    const { send, ask, sql, restart, storeSchema } = await serveNotes();
    const lines = [createLine(9000)];
    await send('SET', lines);
    await send('CALL', [createLine(9000)]);
    const readStored = () =>
      sql(`select view, view_base, details, details_base, due_ms, needs_recovery, next_step
        from $schema.actor_rows`);
    const replaceInView = (from: string, to: string) =>
      sql(`update $schema.long_texts set part = replace(part, '${from}', '${to}') where field = 'view'`);
    await replaceInView('é', 'è');
    await restart();
    const stored = await readStored();
    for (const repair of ['pause', 'discard', 'migrate']) {
      const { status, body } = await ask('POST', `/actors/notes/a/${repair}`, {});
      expect([repair, status, body.text]).toEqual([repair, 409, expect.stringContaining('wrong checksum')]);
    }
    const indexes = { size: ({ context }: { context: { lines: [] } }) => context.lines.length };
    await restart({ notes: createMachine({ ...(notes.config as object), meta: { indexes } }) });
    await expect.poll(async () => (await ask('GET', '/actors/notes?where.size=1')).status, PATIENT).toBe(200);
    await sweep(storeSchema);
    expect(await readStored()).toEqual(stored);
    await replaceInView('è', 'é');
    await restart();
    expect((await send('ADD', ['x'])).body).toMatchObject({
      value: 'calling',
      context: { lines: [...lines, 'x'] },
    });
  });
});
