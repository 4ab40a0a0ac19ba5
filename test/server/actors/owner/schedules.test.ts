import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { transformSync } from 'esbuild';
import { expect, it } from 'vitest';
import * as xstate from 'xstate';
import { type AnyStateMachine, fromPromise } from 'xstate';
import { MemoryOwner } from '../memory-owner.ts';

/** Runs the example of the section "Repeat a job" in docs/actors/schedules.md. */
const [, EXAMPLE = ''] =
  /## Repeat a job.*?```ts\n(.*?)```/s.exec(readFileSync('docs/actors/schedules.md', 'utf8')) ?? [];
const require = createRequire(import.meta.url);

async function start(source: string) {
  const billed: string[] = [];
  const bill = fromPromise<void, number>(
    async ({ input }) => void billed.push(new Date(input).toISOString()),
  );
  const module = { exports: {} as { monthly: AnyStateMachine } };
  const { code } = transformSync(source, { loader: 'ts', format: 'cjs' });
  const load = (name: string) => (name === 'xstate' ? xstate : require(name));
  new Function('require', 'module', 'bill', code)(load, module, bill);
  const owner = new MemoryOwner([module.exports.monthly]);
  owner.wallMs = Date.parse('2030-02-15T00:00Z');
  await owner.create('monthly/a');
  const advanceTo = (time: string) => owner.advance(Date.parse(time) - owner.wallMs);
  return { billed, advanceTo };
}

it('a schedule follows its time zone, and runs each occurrence that an outage has missed', async () => {
  const { billed, advanceTo } = await start(EXAMPLE);
  await advanceTo('2030-03-01T07:59:59.999Z');
  expect(billed).toEqual([]);
  await advanceTo('2030-03-01T08:00Z');
  expect(billed.splice(0)).toEqual(['2030-03-01T08:00:00.000Z']);
  await advanceTo('2030-06-15T00:00Z');
  expect(billed).toEqual(['04', '05', '06'].map((month) => `2030-${month}-01T07:00:00.000Z`));
});

it('a schedule that is computed from the current time runs the first missed occurrence, and skips the others', async () => {
  const { billed, advanceTo } = await start(
    EXAMPLE.replace('nextAfter(context.dueMs)', 'nextAfter(Date.now())'),
  );
  await advanceTo('2030-05-15T00:00Z');
  await advanceTo('2030-06-01T07:00Z');
  expect(billed).toEqual(['2030-03-01T08:00:00.000Z', '2030-06-01T07:00:00.000Z']);
});
