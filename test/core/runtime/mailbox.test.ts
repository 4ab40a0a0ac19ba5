import { describe, expect, it } from 'vitest';
import { Mailbox } from '../../../src/core/runtime/chart-actor.ts';

describe('A mailbox', () => {
  it('handles items in order, also those posted by the handler: each starts after the previous one is complete', () => {
    const log: string[] = [];
    const mailbox: Mailbox<number> = new Mailbox((item) => {
      log.push(`begin ${item}`);
      if (item < 10) {
        mailbox.post(item * 10);
        mailbox.post(item * 10 + 1);
      }
      log.push(`end ${item}`);
    });
    mailbox.post(1);
    mailbox.post(2);
    const order = [1, 10, 11, 2, 20, 21];
    expect(log).toEqual(order.flatMap((item) => [`begin ${item}`, `end ${item}`]));
  });

  it('keeps the order when each item posts more items', () => {
    const handled: number[] = [];
    const mailbox: Mailbox<number> = new Mailbox((item) => {
      handled.push(item);
      if (item < 5_000) mailbox.post(item * 2 + 1);
      if (item < 5_000) mailbox.post(item * 2 + 2);
    });
    mailbox.post(0);
    expect(handled).toEqual(Array.from({ length: handled.length }, (_, i) => i));
    expect(handled.length).toBe(10_001);
  });

  it('throws an error of the handler to the caller of `post`, and handles nothing afterwards', () => {
    const handled: number[] = [];
    const mailbox: Mailbox<number> = new Mailbox((item) => {
      handled.push(item);
      if (item === 1) {
        mailbox.post(2);
        throw new Error('broken');
      }
    });
    expect(() => mailbox.post(1)).toThrow('broken');
    mailbox.post(3);
    expect(handled).toEqual([1]);
  });
});
