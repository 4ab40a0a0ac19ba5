// The node encoded an event before it asked the hook, and the encoding repeated a long field name for every value below
// it. So 80 kB from a client without credentials became 400 MB.
import { expect, it, onTestFinished, vi } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import { z } from 'zod';
import { MAX_NUMERIC_KEYS, RICH_JSON, revive } from '../../../src/client/wire/rich-json.ts';
import { reviveBody } from '../../../src/server/actors/model/bodies.ts';
import { Codec } from '../../../src/server/actors/model/values.ts';
import type { Authorize } from '../../../src/server/index.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { bearer, startGuardedNode } from '../http/guarded-node.ts';
import { askPlainly } from '../plain-request.ts';

ignoreStalls();

const NAME = 'k'.repeat(30_000);
/** JSON would change each of these. */
const ZEROS = `[${Array(30_000).fill('-0')}]`;
const FIELDS = `"${NAME}":${ZEROS}`;

const note = createMachine({
  id: 'note',
  context: {},
  on: {
    NOTE: { actions: () => {} },
    DATES: {
      actions: assign(({ event }) => ({
        map: new Map([[1, { [event.name]: event.list.map(() => new Date(0)) }]]),
      })),
    },
  },
});
const form = setup({
  schemas: { events: { NOTE: z.record(z.string(), z.array(z.string())) } },
}).createMachine({ id: 'form', on: { NOTE: {} } });
const authorize: Authorize = ({ headers }) =>
  headers.authorization !== undefined || { deny: 'sign in first', status: 401 };

async function start() {
  const { url } = await startGuardedNode({ machines: [note, form], authorize });
  return (user: string | null, line: string, body: string) => {
    const [method = '', path] = line.split(' ');
    return askPlainly(url + path, method, body, { ...bearer(user), 'content-type': RICH_JSON });
  };
}

it.each([
  ['POST /actors/note/a', `{"type":"NOTE",${FIELDS}}`],
  ['PUT /actors/note/a', `{"input":{${FIELDS}}}`],
  ['PUT /actors/note/a', `{"snapshot":{${FIELDS}}}`],
  ['POST /actors/note/a/replace', `{"context":{${FIELDS}}}`],
])('%s encodes nothing before the hook allows it, and then a short text', async (line, body) => {
  const ask = await start();
  const encode = vi.spyOn(Codec.prototype, 'encode');
  onTestFinished(() => encode.mockRestore());
  expect((await ask(null, line, body)).status).toBe(401);
  expect(encode).not.toHaveBeenCalled();
  await ask('ann', line, body);
  expect(encode.mock.results[0]?.value.length).toBeLessThan(2 * body.length);
});

it('stops at the limit if `$types` would repeat the name for the values that the machine builds', async () => {
  const ask = await start();
  const body = `{"type":"DATES","name":"${NAME}","list":${ZEROS}}`;
  expect((await ask('ann', 'POST /actors/note/a', body)).body.text).toContain('shorter field names');
});

it('does not repeat a long name for every violation of a schema', async () => {
  const ask = await start();
  const { status, body } = await ask('ann', 'POST /actors/form/a', `{"type":"NOTE",${FIELDS}}`);
  expect([status, body.issues.length]).toEqual([400, 20]);
});

it.each(['Set', 'Map'])('limits the numbers among the keys of a %s, but not the strings', async (kind) => {
  const ask = await start();
  const send = async (length: number, toKey: (position: number) => unknown) => {
    const all = Array.from({ length }, (_, at) => (kind === 'Map' ? [toKey(at), at] : toKey(at)));
    const body = JSON.stringify({ type: 'NOTE', all, $types: [[kind, 'all']] });
    return (await ask('ann', 'POST /actors/note/a', body)).status;
  };
  expect(await send(MAX_NUMERIC_KEYS, Number)).toBe(200);
  expect(await send(MAX_NUMERIC_KEYS + 1, Number)).toBe(400);
  expect(await send(5 * MAX_NUMERIC_KEYS, String)).toBe(200);
});

it('captures no stack for the errors of a request', () => {
  const { error } = reviveBody({ error: { message: 'no' }, $types: [['Error', 'error']] }, false) as {
    error: Error;
  };
  expect([error.message, error.stack, new Error().stack]).toEqual([
    'no',
    expect.not.stringContaining(' at '),
    expect.stringContaining(' at '),
  ]);
});

it('examines a value once, however often `$types` names it', () => {
  const parse = vi.spyOn(Date, 'parse');
  onTestFinished(() => parse.mockRestore());
  const $types = [
    ['Date', 'list', '0'],
    ['Date', 'list', 0],
    ['Date', ['list'], '0'],
  ];
  revive({ list: ['2026-01-01T25:00'], $types }, { onFault: () => {} });
  expect(parse).toHaveBeenCalledOnce();
});
