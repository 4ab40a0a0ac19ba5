import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  checkLostWrites,
  type HistoryEvent,
  type Json,
  type LostWritesResult,
} from '../../../src/tools/histories/index.ts';
import { MORE } from '../../support/more.ts';

/** Records the history of a conflict store. Each operation ends before the next one begins. */
class Story {
  readonly events: HistoryEvent[] = [];
  #process = 0;

  wrote(
    value: Json,
    saw: readonly Json[] = [],
    end: Partial<HistoryEvent> = {},
    f = 'write',
    key: Json = 'x',
  ): this {
    return this.#whole({ f, key, value, saw, node: 'n1' }, end);
  }

  deleted(name: Json, saw: readonly Json[], end: Partial<HistoryEvent> = {}): this {
    return this.wrote(name, saw, end, 'delete');
  }

  read(...values: readonly Json[]): this {
    return this.#whole({ f: 'read', key: 'x', node: 'n1' }, { value: values });
  }

  finally(node: string, ...values: readonly Json[]): this {
    return this.#whole({ f: 'final_read', key: 'x', node }, { value: values });
  }

  forgot(...values: readonly Json[]): this {
    return this.#add({ process: 'nemesis', type: 'info', f: 'forget', value: values });
  }

  #whole(about: Pick<HistoryEvent, 'f' | 'key'> & Partial<HistoryEvent>, end: Partial<HistoryEvent>): this {
    // A process cannot continue after an `info`, so each operation has a new one.
    const process = this.#process;
    this.#process += 1;
    const { f, key } = about;
    return this.#add({ process, type: 'invoke', ...about }).#add({
      process,
      type: 'ok',
      f,
      ...(key === undefined ? {} : { key }),
      ...end,
    });
  }

  #add(event: Omit<HistoryEvent, 'index' | 'timeMs'>): this {
    const index = this.events.length;
    this.events.push({ index, timeMs: index, ...event });
    return this;
  }
}

const vv = (story: Story): LostWritesResult => checkLostWrites(story.events, { mode: 'vv' });
const lww = (story: Story): LostWritesResult => checkLostWrites(story.events, { mode: 'lww' });

describe('an acknowledged write is accounted for if it is', () => {
  it('still stored, also beside concurrent ones', () => {
    expect(vv(new Story().wrote(1).wrote(2).finally('n1', 1, 2).finally('n2', 2, 1))).toEqual({
      verdict: 'ok',
      reason: '2 acknowledged writes are accounted for',
      acknowledged: 2,
      held: 2,
      covered: 0,
      forgotten: 0,
      lost: 0,
      converged: true,
      violations: [],
      violationCount: 0,
      losses: [],
      lostTo: { clock: 0, partition: 0, unread: 0, unknown: 0 },
    });
  });

  it('replaced by a write or a delete whose client had read it', () => {
    const story = new Story().wrote(1).wrote(2, [1]).wrote(3).deleted('d', [3]).finally('n1', 2);
    expect(vv(story)).toMatchObject({ verdict: 'ok', held: 1, covered: 2 });
  });

  it('replaced by a write with an unknown outcome that another client has read', () => {
    const story = new Story().wrote(1).wrote(2, [1], { type: 'info' }).read(2).wrote(3, [2]).finally('n1', 3);
    expect(vv(story)).toMatchObject({ verdict: 'ok', acknowledged: 2, covered: 1 });
  });

  it('replaced by a delete with an unknown outcome', () => {
    const story = new Story().wrote(1).deleted('d', [1], { type: 'info' }).finally('n1');
    expect(vv(story)).toMatchObject({ verdict: 'ok', covered: 1 });
  });

  it('lost with the memory of the only node that had it, which is counted separately', () => {
    const story = new Story().wrote(1).wrote(2).forgot(1).finally('n1', 2);
    expect(vv(story)).toMatchObject({ verdict: 'ok', held: 1, forgotten: 1, lost: 0 });
  });
});

describe('the verdict for vv is "illegal" when', () => {
  it('a write is not stored and was not replaced', () => {
    const result = vv(new Story().wrote(1).wrote(2).finally('n1', 2));
    expect(result).toMatchObject({ verdict: 'illegal', lost: 1, held: 1 });
    expect(result.reason).toBe(
      'the write of 1 to key "x" at n1 is lost: n1 replaced it with the write of 2 to key "x" at n1 (2.0 ms), whose client had not read it',
    );
  });

  it('a write is gone, and nothing is in its place', () => {
    expect(vv(new Story().wrote(1).finally('n1')).reason).toBe(
      'the write of 1 to key "x" at n1 is lost: no node holds it, and no client replaced it after reading it',
    );
  });

  it('a write was replaced only by a failed write', () => {
    const failed = new Story().wrote(1).wrote(2, [1], { type: 'fail' }).finally('n1');
    expect(vv(failed)).toMatchObject({ verdict: 'illegal', lost: 1 });
    const unknown = new Story().wrote(1).wrote(2, [1], { type: 'info' }).finally('n1');
    expect(vv(unknown)).toMatchObject({ verdict: 'illegal', lost: 1 });
  });

  it('a value exists that a delete had replaced, directly or indirectly', () => {
    const story = new Story().wrote(1).wrote(2, [1], { type: 'info' }).deleted('d', [2]).finally('n1', 1);
    expect(vv(story)).toMatchObject({ verdict: 'illegal', held: 1 });
    expect(vv(story).reason).toBe(
      '1 is held, though the delete "d" of key "x" at n1 (4.0 ms) had replaced it',
    );
  });

  it('but not when that delete was lost with the memory of its node', () => {
    const story = new Story().wrote(1).deleted('d', [1]).forgot('d').finally('n1', 1);
    expect(vv(story)).toMatchObject({ verdict: 'ok', held: 1 });
  });

  it('two nodes have different values', () => {
    const result = vv(new Story().wrote(1).wrote(2).finally('n1', 1, 2).finally('n2', 1));
    expect(result).toMatchObject({ verdict: 'illegal', converged: false });
    expect(result.reason).toBe('key "x" did not converge: n1 holds [1,2], n2 holds [1]');
  });

  it.each([
    ['not-converged', new Story().wrote(1).finally('n1', 1).finally('n2')],
    ['unwritten-value', new Story().wrote(1).read(7).finally('n1', 1)],
    ['lost-write', new Story().wrote(1).finally('n1')],
    ['stale-value', new Story().wrote(1).wrote(2, [1]).finally('n1', 1, 2)],
  ])('there is a violation of the type %s', (type, story) => {
    expect(vv(story)).toMatchObject({ verdict: 'illegal', violations: [{ type }] });
  });

  it('a read returns the value of a refused write', () => {
    const story = new Story().wrote(7, [], { type: 'fail', error: 'code 11' }).finally('n2', 7);
    expect(vv(story).reason).toMatch(
      /^7 was read at n2, but its write at n1 got a definite error \(code 11;/,
    );
  });

  it('a read returns a value that was never written', () => {
    expect(vv(new Story().wrote(1).read(7).finally('n1', 1)).reason).toBe(
      '7 was read at n1, but no client had written it',
    );
  });
});

describe('lww', () => {
  it('may lose writes, which are counted', () => {
    const story = new Story().wrote(1, [], { ts: 5 }).wrote(2, [], { ts: 6 }).finally('n1', 2);
    expect(lww(story)).toMatchObject({ verdict: 'ok', held: 1, lost: 1 });
    expect(lww(story).losses).toEqual([
      "n1's write of 1 lost to the write of 2, which n1 took 2 ms later: its client had not read 1.",
    ]);
  });

  it('has the verdict "illegal" if the remaining value is not the latest', () => {
    const story = new Story().wrote(1, [], { ts: 5 }).wrote(2, [], { ts: 6 }).finally('n1', 1);
    expect(lww(story).reason).toBe(
      '1 is held with ts 5, though the write of 2 to key "x" at n1 (2.0 ms) has ts 6',
    );
  });

  it('ignores a later timestamp that was lost with the memory of its node', () => {
    const story = new Story().wrote(1, [], { ts: 5 }).wrote(2, [], { ts: 6 }).forgot(2).finally('n1', 1);
    expect(lww(story)).toMatchObject({ verdict: 'ok', forgotten: 1 });
  });
});

describe('the verdict is "unknown" when', () => {
  it('no write was acknowledged', () => {
    expect(vv(new Story().finally('n1')).verdict).toBe('unknown');
  });

  it('a key was not read at the end', () => {
    expect(vv(new Story().wrote(1).wrote(2, [], {}, 'write', 'y').finally('n1', 1))).toMatchObject({
      verdict: 'unknown',
      reason: 'key "y" was read nowhere at the end (1 such keys)',
      acknowledged: 1,
    });
    expect(vv(new Story().wrote(1).deleted('d', [1])).verdict).toBe('unknown');
  });
});

it('two writes of the same value are refused, because reads cannot distinguish them', () => {
  expect(() => vv(new Story().wrote(1).wrote(1))).toThrow('the same as in another write');
});

describe('the number of lost writes in the mode lww', () => {
  it('includes those that a store drops because their timestamps fall or stand still', () => {
    for (const step of [-1, 0]) {
      const story = new Story().wrote(1, [], { ts: 100 });
      for (let value = 2; value <= 10; value += 1)
        story.wrote(value, [value - 1], { ts: 100 + step * value });
      expect(lww(story.finally('n1', 1))).toMatchObject({ held: 1, covered: 0, lost: 9 });
    }
  });

  it('is that of a plain reference on generated histories', () => {
    const operation = fc.record({ client: fc.nat(2), isRead: fc.boolean(), ts: fc.nat(6) });
    void fc.assert(
      fc.property(fc.array(operation, { maxLength: 30, size: 'max' }), (operations) => {
        // One register, in which the stored value wins a tie. Each client remembers all that it has ever seen.
        const story = new Story();
        const writes: { value: number; ts: number; past: number[]; wasRead: boolean }[] = [];
        const clients = [0, 1, 2].map(() => ({ saw: [] as number[], past: [] as number[] }));
        let stored: (typeof writes)[number] | undefined;
        for (const { client, isRead, ts } of operations) {
          const own = clients[client]!;
          if (isRead && stored) {
            story.read(stored.value);
            stored.wasRead = true;
            own.saw = [...own.saw, stored.value];
            own.past = [...own.past, stored.value, ...stored.past];
            continue;
          }
          const write = { value: writes.length + 1, ts, past: own.past, wasRead: false };
          writes.push(write);
          story.wrote(write.value, own.saw, { ts });
          clients[client] = { saw: [write.value], past: [...own.past, write.value] };
          if (!stored || ts > stored.ts) stored = write;
        }
        if (!stored) return;
        stored.wasRead = true;
        const isReplaced = ({ value, ts }: (typeof writes)[number]) =>
          writes.some((one) => one.past.includes(value) && (one.ts > ts || (one.ts === ts && one.wasRead)));
        const lost = writes.filter((write) => write !== stored && !isReplaced(write));
        expect(lww(story.finally('n1', stored.value))).toMatchObject({ verdict: 'ok', lost: lost.length });
      }),
      { numRuns: 300 * MORE },
    );
  });
});
