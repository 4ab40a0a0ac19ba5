import { expect, it } from 'vitest';
import { findReplacedFile } from '../../../../src/server/actors/executor/code-version.ts';

const FIRST = { '/1/order': 'a', '/1/tax': 'b' };

it.each([
  ['an edited import', { ...FIRST, '/1/tax': 'c' }, '/1/tax'],
  ['two files that have swapped their contents', { '/1/order': 'b', '/1/tax': 'a' }, '/1/order'],
  ['a link to a changed release', { '/2/order': 'a', '/2/tax': 'c' }, '/1/tax'],
  ['a link to an equal release', { '/2/order': 'a', '/2/tax': 'b' }, undefined],
  ['a background import that has finished sooner', { ...FIRST, '/1/lazy': 'c' }, undefined],
  ['a background import that has not finished', { '/1/order': 'a' }, undefined],
])('finds the replaced file, if any, between two loads of the code: %s', (_, later, replaced) => {
  expect(findReplacedFile(new Map(Object.entries(FIRST)), new Map(Object.entries(later)))).toBe(replaced);
});
