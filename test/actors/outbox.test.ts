import { expect, it } from 'vitest';
import type { OutboxMessage } from '../../machines/durable/changes.ts';
import { Outbox } from '../../src/actors/outbox.ts';

it.each([0, 1, 2])(
  'delivers held messages once more if it is resumed after %i of 2 are settled',
  (settled) => {
    const delivered: OutboxMessage[] = [];
    const outbox = new Outbox(
      (message) => delivered.push(message),
      () => false,
    );
    const messages = ['1', '2'].map((id) => ({ id, from: 'a/a', to: 'b/b', event: '{}' }));
    const hold = (some: readonly OutboxMessage[]) => {
      for (const message of some) outbox.settle(message, true);
    };
    outbox.add(messages);
    hold(messages.slice(0, settled));
    outbox.resumeAll();
    hold(messages.slice(settled));
    // Messages that had not run yet have met the new reason.
    if (settled > 0) hold(messages);
    expect(delivered.map(({ id }) => id).join()).toBe(settled > 0 ? '1,2,1,2' : '1,2');
  },
);
