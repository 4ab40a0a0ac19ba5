import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createMachine, fromPromise } from 'xstate';
import { type OnError, startNode } from '../../../../src/server/index.ts';
import { startTestNode } from '../../../../src/server/testing/test-node/index.ts';

const bug = new RangeError('no such parcel');
function fail(): never {
  throw bug;
}

const src = fromPromise(async () => fail());
const parcel = createMachine({
  initial: 'new',
  states: {
    new: { on: { WEIGH: { actions: fail }, HOLD: 'held', SHIP: 'shipping', TRY: 'trying', SPLIT: 'split' } },
    held: { after: { 5: { actions: fail } } },
    shipping: { invoke: { src } },
    split: { invoke: { src: createMachine({ after: { 5: { actions: fail } } }) } },
    trying: { invoke: { src, onError: 'new' } },
  },
});

it.each<[string, OnError]>([
  ['returns', () => {}],
  ['throws', fail],
  ['rejects', async () => fail()],
])('a hook that %s gets each unhandled error once, as it was thrown', async (_, hook) => {
  const onError = vi.fn(hook);
  const node = await startTestNode({ actors: { parcel }, onError, logLevel: 'error' });
  onTestFinished(() => node.stop());
  for (const type of ['WEIGH', 'HOLD', 'SHIP', 'SPLIT', 'TRY', 'UNKNOWN']) {
    await node.send('parcel', type, { type }).catch(() => {});
    await node.advance(10);
  }
  expect(onError.mock.calls.map(([error, where]) => ({ ...where, isSame: error === bug }))).toMatchObject([
    { type: 'parcel', id: 'WEIGH', event: 'WEIGH', suspended: false, isSame: true },
    ...['HOLD', 'SHIP', 'SPLIT'].map((id) => ({ id, suspended: true, isSame: true })),
  ]);
  expect((await node.send('parcel', 'WEIGH', { type: 'HOLD' })).status).toBe('active');
});

const MODULE = `import { appendFileSync } from 'node:fs';
import { createMachine, fromPromise } from 'xstate';
class Lost extends Error { code = 7; }
export function onError(error, { id }) {
  appendFileSync(new URL('seen', import.meta.url), id + ' ' + error.constructor.name + ';');
  process.exit(1);
}
export const parcel = createMachine({ initial: 'new', states: {
  new: { on: { WEIGH: { actions() { throw new Lost('lost'); } }, SHIP: 'shipping' } },
  shipping: { invoke: { src: fromPromise(async () => process.exit(3)) } },
} });`;

it('an exported onError hook gets the original error, and the onError option a copy, also for an executor crash', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-hook-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  symlinkSync(resolve('node_modules'), join(directory, 'node_modules'));
  const actors = join(directory, 'parcel.mjs');
  writeFileSync(actors, MODULE);
  const onError = vi.fn(fail);
  const patient = { stepTimeoutMs: 60_000, executorTimeoutMs: 120_000 };
  const node = await startNode({
    actors,
    onError,
    dataDir: join(directory, 'data'),
    http: '127.0.0.1:0',
    logLevel: 'error',
    ...patient,
  });
  onTestFinished(() => node.stop());
  const seen = () => expect.poll(() => readFileSync(join(directory, 'seen'), 'utf8'), { timeout: 60_000 });

  await expect(node.send('parcel', 'a', { type: 'WEIGH' })).rejects.toThrow('lost');
  await seen().toBe('a Lost;');
  await node.send('parcel', 'b', { type: 'SHIP' });
  await seen().toBe('a Lost;b Error;');
  await expect
    .poll(() => onError.mock.calls, { timeout: 60_000 })
    .toMatchObject([
      [
        { message: 'lost', code: 7, stack: expect.stringContaining('parcel.mjs') },
        { id: 'a', suspended: false },
      ],
      [{ message: expect.stringContaining('process.exit(3)') }, { id: 'b', suspended: true }],
    ]);
});
