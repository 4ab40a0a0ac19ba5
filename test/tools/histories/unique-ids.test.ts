import { expect, it } from 'vitest';
import { checkUniqueIds, type Json } from '../../../src/tools/histories/index.ts';
import { Recorder } from './recorder.ts';

it.each<[Json[], string]>([
  [[1, '1', [1], null], 'ok'],
  [[{ a: 1, b: 2 }, 0, { b: 2, a: 1 }], 'illegal'],
  [[], 'unknown'],
])('the ids %j are %s', (ids, verdict) => {
  const recorder = new Recorder().whole(0, 'generate', null, 'fail');
  for (const value of ids) recorder.begin(0, 'generate', null).end(0, 'ok', { value });
  expect(checkUniqueIds(recorder.events).verdict).toBe(verdict);
});
