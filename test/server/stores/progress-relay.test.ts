import { expect, it, onTestFinished, vi } from 'vitest';
import { toJson } from '../../../machines/util/json-text.ts';
import type { Line } from '../../../src/core/platform/lines.ts';
import { ProgressRelay } from '../../../src/server/stores/progress-relay.ts';

function createRelay() {
  const relay = new ProgressRelay(() => null);
  let index = 0;
  return {
    publish(name: string, { key = 'k', attempt = 1, characters = 0 } = {}) {
      index += 1;
      const mark = { attemptId: `${key}-${attempt}`, attempt, position: 0 };
      relay.publish({ name, index, key, mark, event: toJson('x'.repeat(characters)) });
    },
    /** Returns the numbers of the recent events, which count the calls of `publish`. The list grows with later ones. */
    watch(name: string): number[] {
      const numbers: number[] = [];
      relay.watch(name, (progress) => numbers.push(progress.index));
      return numbers;
    },
  };
}

it("drops a deposed owner's events once the next attempt has emitted one", () => {
  const { publish, watch } = createRelay();
  const live = watch('chat/a');
  publish('chat/a', { attempt: 1 });
  publish('chat/a', { attempt: 2 });
  publish('chat/a', { key: 'other', attempt: 1 });
  publish('chat/a', { attempt: 1 });
  publish('chat/a', { attempt: 2 });
  expect(live).toEqual([1, 2, 3, 5]);
  expect(watch('chat/a')).toEqual(live);
});

it('keeps the latest events of each actor, and forgets the silent actors first', () => {
  const { publish, watch } = createRelay();
  publish('chat/slow');
  publish('chat/silent');
  for (const name of ['chat/a', 'chat/b', 'chat/c', 'chat/d', 'chat/e']) {
    publish('chat/slow');
    for (let count = 0; count < 7; count += 1) publish(name, { characters: 900_000 });
  }
  expect(watch('chat/e')).toEqual([38, 39, 40, 41, 42]);
  expect(watch('chat/slow')).toEqual([1, 3, 11, 19, 27, 35]);
  expect([watch('chat/silent'), watch('chat/a')]).toEqual([[], []]);
});

it('keeps the events of a long attempt until its actor has been silent for five minutes', () => {
  const { publish, watch } = createRelay();
  const clock = vi.spyOn(performance, 'now');
  onTestFinished(() => clock.mockRestore());
  for (const minute of [0, 4, 8]) {
    clock.mockReturnValue(minute * 60_000);
    publish('chat/a');
  }
  expect(watch('chat/a')).toEqual([1, 2, 3]);
  clock.mockReturnValue(13 * 60_000);
  expect(watch('chat/a')).toEqual([]);
});

it("continues the serials of the previous owner, even if that owner's clock was ahead", () => {
  const relay = new ProgressRelay(() => null);
  const mark = { attemptId: 'k-1', attempt: 1, position: 0 };
  const emitted = { name: 'chat/a', index: 1, key: 'k', mark, event: toJson({}) };
  const serial = 1000 * (Date.now() + 3_600_000);
  const serials: number[] = [];
  relay.watch('chat/a', (progress) => serials.push(progress.serial));
  relay.take([{ text: toJson({ progress: { ...emitted, serial } }) } as Line]);
  relay.publish({ ...emitted, mark: { ...mark, attempt: 2 } });
  expect(serials).toEqual([serial, serial + 1]);
});
