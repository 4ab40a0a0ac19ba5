import { expect, it } from 'vitest';
import { type AnyEventObject, fromPromise, setup } from 'xstate';
import { ProgressEncoder } from '../../../../src/server/actors/executor/progress.ts';
import { Codec } from '../../../../src/server/actors/model/values.ts';
import { MemoryOwner } from '../memory-owner.ts';

it.each([
  ['events', '', 10_000],
  ['characters', 'x'.repeat(100_000), 10],
])(
  'drops progress beyond the limit of %s for the rest of a second, and logs that once',
  (_, text, fitting) => {
    const problems: string[] = [];
    const encoder = new ProgressEncoder(new Codec(), (problem) => problems.push(problem));
    const sent = Array.from({ length: fitting + 5 }, () => encoder.encode({ type: 'token', text }, 0));
    expect(sent.filter((one) => one !== null)).toHaveLength(fitting);
    expect(problems).toEqual([expect.stringContaining('per second are allowed')]);
    expect(encoder.encode({ type: 'token', text }, 1000)).not.toBeNull();
  },
);

it('drops the progress of an attempt that has timed out, while its retry runs', async () => {
  const emitters: ((event: AnyEventObject) => void)[] = [];
  const answer = fromPromise(({ emit }) => new Promise(() => emitters.push(emit)));
  const meta = { sources: { answer: { timeoutMs: 60_000, retries: 1 } } };
  const chat = setup({ actors: { answer } }).createMachine({ id: 't', meta, invoke: { src: 'answer' } });
  const published: string[] = [];
  const owner = new MemoryOwner([chat], {}, { publishProgress: ({ event }) => published.push(event) });
  await owner.create('t/a');
  await owner.run(90_000);
  for (const [attempt, emit] of emitters.entries()) emit({ type: 'token', attempt });
  await owner.settle();
  expect(published).toEqual(['{"type":"token","attempt":1}']);
});
