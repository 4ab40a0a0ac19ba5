import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { createMachine } from 'xstate';
import { ownNodes } from '../own-nodes.ts';

vi.mock(import('../../../src/client/wire/actor-lists.ts'), async (importOriginal) => {
  const table = await importOriginal();
  const newerThan = {
    takes: 'time',
    help: 'in its state for less than this',
    label: 'shorter than',
    matches: (cutoffMs: number) => (sinceMs: number) => sinceMs > cutoffMs,
  };
  const FILTERS = { ...table.FILTERS, newerThan };
  return { ...table, FILTERS, FILTER_NAMES: Object.keys(FILTERS) as never };
});

it('lists, counts and deletes by a time filter that only has an entry in the table', async () => {
  const machine = createMachine({ initial: 'off', states: { off: { on: { GO: 'on' } }, on: {} } });
  const { ask } = await ownNodes({ a: machine });
  for (const id of ['x', 'y']) await ask('POST', `/actors/a/${id}`, { type: 'GO' });
  await sleep(20);
  const list = async (query: string) => (await ask('GET', `/actors/a?${query}`)).body;

  expect((await list('newerThan=1h')).items).toMatchObject([{ id: 'x' }, { id: 'y' }]);
  expect((await list('newerThan=1h&count=true')).count).toBe(2);
  expect((await list('newerThan=0')).items).toEqual([]);
  expect((await list('newerThan=0&count=true')).count).toBe(0);
  expect((await ask('GET', '/actors/a?newerThan=soon')).status).toBe(400);
  expect((await ask('POST', '/actors/a?newerThan=0', { action: 'delete' })).body.changed).toBe(0);
  expect((await ask('POST', '/actors/a?newerThan=1h', { action: 'delete' })).body.changed).toBe(2);
});
