import { describe, expect, it } from 'vitest';
import type { Versions } from '../../../../machines/register/versions.ts';
import {
  checkContextLimit,
  checkWriteLimits,
  MAX_ACTORS,
  MAX_SIBLINGS,
  VERSIONS_LIMIT_BYTES,
} from '../../../../src/core/replica/gossip/siblings-limit.ts';
import { STORE_OPERATION_LIMIT_BYTES } from '../../../../src/core/wire/receiver.ts';

const MIB = 1024 * 1024;
const NODES = 3;

/** This number of versions, each with a value of this many bytes. */
const siblings = (count: number, bytes: number): Versions =>
  Array.from({ length: count }, (_, index) => {
    const actor = `n1@a/${index + 2}`;
    return { actor, count: 1, version: { value: 'x'.repeat(bytes), vc: [[actor, 1]] } };
  });
const covering = (versions: Versions) => versions.map(({ actor, count }) => [actor, count] as const);

describe('the size of a key', () => {
  it.each([1, NODES])('is limited to a number of versions, in a cluster of %i', (nodes) => {
    expect(checkWriteLimits(siblings(MAX_SIBLINGS - 1, 1), 100, [], nodes)).toBeNull();
    const full = siblings(MAX_SIBLINGS, 1);
    const refusal = checkWriteLimits(full, 100, [['n2@b', 1]], nodes);
    expect(refusal).toMatchObject({ code: 11 });
    expect(refusal?.text).toMatch(/^the key has 100 versions .*; the limit is 100; read the key, and write/);
    // The write replaces a version, so the number does not grow.
    expect(checkWriteLimits(full, 100, covering(full.slice(0, 1)), nodes)).toBeNull();
    const replaced = full.map((slot) => ({ ...slot, version: null }));
    expect(checkWriteLimits([...replaced, ...siblings(1, 1)], 100, [], nodes)).toBeNull();
  });

  it('cannot grow without bound through contexts that name unknown events', () => {
    const known = siblings(10, 1);
    const unknown = (count: number) =>
      Array.from({ length: count }, (_, index) => [`n2@b/${index + 2}`, 1] as const);
    const most = [...covering(known), ...unknown(MAX_ACTORS - 10)];
    expect(checkContextLimit(known, most, NODES)).toBeNull();
    const refusal = checkContextLimit(known, [...covering(known), ...unknown(MAX_ACTORS - 9)], NODES);
    expect(refusal).toMatchObject({ code: 11 });
    expect(refusal?.text).toMatch(
      /^"context" names 991 actors that this node does not know, and the key has 10;/,
    );
    // After a long partition a key may have more. A client that has read it can resolve the conflict.
    const many = siblings(MAX_ACTORS + 1, 1);
    expect(checkContextLimit(many, covering(many), NODES)).toBeNull();
    expect(checkWriteLimits(many, 100, covering(many), NODES)).toBeNull();
  });

  it('never exceeds one message between nodes', () => {
    expect(VERSIONS_LIMIT_BYTES).toBeLessThanOrEqual(STORE_OPERATION_LIMIT_BYTES);
  });

  it('is not measured while it is small, or in a cluster of one', () => {
    expect(checkWriteLimits(siblings(64, 10), 1000, [], NODES)).toBeNull();
    expect(checkWriteLimits(siblings(3, 10 * MIB), 10 * MIB, [], 1)).toBeNull();
  });

  it('is limited to an equal share of a message for each node', () => {
    expect(checkWriteLimits([], 5 * MIB, [], NODES)).toBeNull();
    expect(checkWriteLimits([], 6 * MIB, [], NODES)).toMatchObject({ code: 12 });
    expect(checkWriteLimits(siblings(1, 3 * MIB), 2 * MIB, [], NODES)).toBeNull();
    const refusal = checkWriteLimits(siblings(1, 4 * MIB), 2 * MIB, [], NODES);
    expect(refusal).toMatchObject({ code: 11 });
    expect(refusal?.text).toMatch(
      /^the key keeps 1 versions .* of 41943\d\d bytes; .* exceed the limit of 5570560;/,
    );
  });

  it('does not count versions that a write replaces', () => {
    const full = siblings(200, MIB / 20);
    expect(checkWriteLimits(full, 100, [], NODES)).toMatchObject({ code: 11 });
    expect(checkWriteLimits(full, 100, covering(full), NODES)).toBeNull();
    expect(checkWriteLimits(full, 100, covering(full.slice(0, 150)), NODES)).toBeNull();
  });

  it('is counted in bytes of UTF-8', () => {
    const versions: Versions = [{ actor: 'n1@a', count: 1, version: { value: 'ż'.repeat(2 * MIB), vc: [] } }];
    expect(checkWriteLimits(versions, 2 * MIB, [], NODES)).toMatchObject({ code: 11 });
  });
});
