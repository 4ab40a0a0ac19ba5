import { expect, it } from 'vitest';
import { ProgressEncoder } from '../../../src/actors/executor/progress.ts';
import { Codec } from '../../../src/actors/model/values.ts';

it.each([
  ['events', '', 10_000],
  ['characters', 'x'.repeat(100_000), 10],
])('drops progress beyond the limit of %s for the rest of a second, and says so once', (_, text, fitting) => {
  const problems: string[] = [];
  const encoder = new ProgressEncoder(new Codec(), (problem) => problems.push(problem));
  const sent = Array.from({ length: fitting + 5 }, () => encoder.encode({ type: 'token', text }, 0));
  expect(sent.filter((one) => one !== null)).toHaveLength(fitting);
  expect(problems).toEqual([expect.stringContaining('per second are allowed')]);
  expect(encoder.encode({ type: 'token', text }, 1000)).not.toBeNull();
});
