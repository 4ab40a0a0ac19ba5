import { describe, expect, it } from 'vitest';
import type { Entry } from '../../../../machines/raft/events.ts';
import { membershipOf } from '../../../../machines/raft/membership.ts';
import { RegisterStore } from '../../../../src/core/replica/raft/registers/register-store.ts';
import { ReplicatedState } from '../../../../src/core/replica/raft/replicated-state.ts';
import { Reference } from '../../../../src/tools/simulator/stores/reference.ts';

type From = Pick<Entry, 'origin' | 'number'>;
const origin = (incarnation: number, number: number, floor = 1): From => ({
  origin: { node: 'n1', incarnation, floor },
  number,
});
const next = (incarnation: number, previous: number): From => ({
  origin: { node: 'n1', incarnation, floor: 1, previous },
  number: 1,
});
const write = (value: number, from: From): Entry => ({
  term: 1,
  op: { type: 'write', key: 'x', value },
  ...from,
  bytes: 10,
});
const cas = (was: number, to: number, from: From, createIfNotExists = false): Entry => ({
  term: 1,
  op: { type: 'cas', key: 'x', from: was, to, createIfNotExists },
  ...from,
  bytes: 10,
});
const members = (from: From): Entry => ({
  term: 1,
  op: { type: 'members', membership: membershipOf(['n1']) },
  ...from,
  bytes: 10,
});

describe('the reference and the registers', () => {
  it.each<[string, Entry[], number | undefined]>([
    ['a write', [write(1, origin(1, 1))], 1],
    [
      'a request that stands in the log twice',
      [write(1, origin(1, 1)), cas(1, 2, origin(1, 2)), write(1, origin(1, 1))],
      2,
    ],
    ['a request of an earlier incarnation', [write(1, origin(2, 1)), write(2, origin(1, 9))], 1],
    ['one that its node has settled', [write(1, origin(1, 5, 4)), write(2, origin(1, 3))], 1],
    [
      'a cas that fits, and one that does not',
      [write(1, origin(1, 1)), cas(1, 2, origin(1, 2)), cas(1, 3, origin(1, 3))],
      2,
    ],
    ['a cas of nothing', [cas(1, 2, origin(1, 1))], undefined],
    ['a cas that creates', [cas(1, 2, origin(1, 1), true)], 2],
    ['a later incarnation with a lower number', [write(1, origin(2, 1)), write(2, next(1, 2))], 2],
    [
      'a late request of an incarnation that never came to be',
      [write(1, origin(2, 1)), write(2, next(1, 2)), write(3, next(3, 2))],
      2,
    ],
    [
      'a change of membership, which begins no incarnation',
      [members(origin(2, 1)), write(2, origin(1, 9))],
      2,
    ],
  ])('agree on %s', (_what, entries, value) => {
    const [registers, reference] = [new ReplicatedState(new RegisterStore()), new Reference()];
    registers.apply(1, entries);
    for (const entry of entries) reference.apply(entry);
    expect(registers.readLocal('x').value).toBe(value ?? null);
    reference.checkState('n1', entries.length, registers.stateMachine.keyTable.listValues());
    expect(() => reference.checkState('n1', entries.length, new Map([['key/"x"', 99]]))).toThrow(
      /the state at/,
    );
  });
});
