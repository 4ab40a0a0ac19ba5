import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, expect, it } from 'vitest';
import { SpillingQueue } from '../../../src/tools/processes/spilling-queue.ts';

const folder = mkdtempSync(join(tmpdir(), 'actorum-queue-'));
const file = join(folder, 'queue');
const LIMITS = { chunk: 20, memory: 50 };
afterAll(() => rmSync(folder, { recursive: true }));

it('returns its items in order, from memory and from the file', async () => {
  const push = fc.record({ item: fc.option(fc.string({ unit: 'binary' })) });
  const commands = fc.array(fc.oneof(push, push, fc.constant('shift' as const)), { size: 'large' });
  await fc.assert(
    fc.property(commands, (all) => {
      const queue = new SpillingQueue<string | null>(file, LIMITS);
      const model: (string | null)[] = [];
      try {
        for (const command of all) {
          if (command !== 'shift') {
            queue.push(command.item, JSON.stringify(command.item).length);
            model.push(command.item);
          } else if (model.length > 0) expect(queue.shift()).toBe(model.shift());
        }
        expect(Array.from({ length: queue.length }, () => queue.shift())).toEqual(model);
      } finally {
        queue.close();
      }
    }),
  );
});

it('writes to the file only what exceeds its memory, and deletes the file', () => {
  const queue = new SpillingQueue<string>(file, LIMITS);
  for (let round = 0; round < 10; round += 1) {
    queue.push('taken', 40);
    queue.shift();
  }
  expect(existsSync(file)).toBe(false);
  for (const item of ['first', 'second', 'third']) queue.push(item, 40);
  expect(readFileSync(file, 'utf8')).toBe('["second"]["third"]');
  queue.close();
  expect(existsSync(file)).toBe(false);
});
