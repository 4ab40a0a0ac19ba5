import { expect, it } from 'vitest';
import { check } from '../../../src/tools/model-check/check.ts';
import type { Model, Property } from '../../../src/tools/model-check/model.ts';
import { combineResults, type FinishedSearch, formatReport } from '../../../src/tools/model-check/report.ts';
import { PLANTED } from './planted.ts';

/** A search of one actor that counts to `limit`. */
function countTo(limit: number, ...properties: Property[]): FinishedSearch {
  const model: Model = {
    actors: ['counter'],
    symmetries: [new Map()],
    shared: null,
    start: () => ({ local: 0, sent: [], note: null }),
    step: (_actor, count) => [{ local: Number(count) + 1, sent: [], note: null }],
    timeouts: (_actor, count) => (count === limit ? [] : [{ type: 'tick' }]),
    externalEvents: () => [],
    record: () => null,
    view: (count) => count,
    show: String,
    isRepeatable: () => false,
    properties,
  };
  return { model, bounds: '', result: check(model) };
}

const NOT_THREE: Property = {
  kind: 'always',
  name: 'the count stays below 3',
  holds: ({ actors }) => actors.counter !== 3,
  witness: { name: 'a count of 2', holds: ({ actors }) => actors.counter === 2 },
};

it('a property is exercised if one of its searches reaches its witness', () => {
  expect(combineResults([countTo(1, NOT_THREE), countTo(2, NOT_THREE)]).unexercised).toEqual([]);
});

it('a search does not exercise a property that it does not check', () => {
  expect(combineResults([countTo(1, NOT_THREE), countTo(2)]).unexercised).toEqual([NOT_THREE.name]);
});

it('a counterexample takes precedence over a goal that an earlier search has missed', () => {
  const missed = countTo(1, { kind: 'sometimes', name: 'impossible', holds: () => false });
  expect(combineResults([missed, countTo(3, NOT_THREE)]).property).toBe(NOT_THREE.name);
});

it('a Raft counterexample shows its setup, its steps and the final logs as plain text', () => {
  const model = PLANTED.find(({ name }) => name.includes('earlier term'))!.model();
  const text = formatReport('raft', [{ model, bounds: '', result: check(model) }], 0);
  expect(text).toContain('n1 gets a write, and reaches no other node.');
  expect(text).toContain('n2  gets the vote of n3 in term 4');
  expect(text).toMatch(/In the end:\n.*log \[t1 t1 t3\], commit 2\n +n2 +leader.*log \[t1 t2 t4\]/);
  expect(text).not.toContain('{');
});
