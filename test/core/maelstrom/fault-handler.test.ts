import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { FaultHandler, withSyncDelay } from '../../../src/core/maelstrom/fault-handler.ts';
import type { Disk, DiskFailure } from '../../../src/core/runtime/ports.ts';

describe('the handler of inject requests', () => {
  const open = () => {
    const said: object[] = [];
    const handler = new FaultHandler(40, (src, dest, body) => said.push({ src, dest, body }));
    const tell = (body: object, src: unknown = 'c9') =>
      handler.filterLines([{ text: JSON.stringify({ src, dest: 'n1', body }) }]);
    return { handler, said, tell };
  };

  test('sets the given values, keeps the others, and restores the initial value for null', () => {
    const { handler, said, tell } = open();
    expect([handler.clockOffsetMs, handler.syncDelayMs]).toEqual([40, 0]);
    expect(tell({ type: 'inject', msg_id: 4, clock_offset_ms: -500 })).toEqual([]);
    expect([handler.clockOffsetMs, handler.syncDelayMs]).toEqual([-500, 0]);
    tell({ type: 'inject', msg_id: 5, sync_delay_ms: 70 });
    tell({ type: 'inject', clock_offset_ms: null });
    expect([handler.clockOffsetMs, handler.syncDelayMs]).toEqual([40, 70]);
    // The last request had no `msg_id`, so it got no reply.
    expect(said).toEqual([
      { src: 'n1', dest: 'c9', body: { type: 'inject_ok', in_reply_to: 4 } },
      { src: 'n1', dest: 'c9', body: { type: 'inject_ok', in_reply_to: 5 } },
    ]);
  });

  test.each([
    [{ clock_offset_ms: 'soon' }, '"clock_offset_ms"'],
    [{ clock_offset_ms: 1, sync_delay_ms: -1 }, '"sync_delay_ms"'],
    [{ sync_delay_ms: 1e9 }, 'a number from 0 to 60000'],
  ])('refuses %j, and changes nothing', (fields, text) => {
    const { handler, said, tell } = open();
    expect(tell({ type: 'inject', msg_id: 1, ...fields })).toEqual([]);
    expect(said).toMatchObject([{ body: { type: 'error', code: 12, in_reply_to: 1 } }]);
    expect(JSON.stringify(said)).toContain(text.replaceAll('"', ''));
    expect([handler.clockOffsetMs, handler.syncDelayMs]).toEqual([40, 0]);
  });

  test('passes on all other lines unchanged and in order', () => {
    const { handler, said } = open();
    const lines = [
      '{"src":"c1","dest":"n1","body":{"type":"write","key":"inject","value":1,"msg_id":1}}',
      '"inject"',
      '{"inject"',
      '{"src":"c1","dest":"n1","body":{"type":"inject","msg_id":2}}',
      '{"src":3,"dest":"n1","body":{"type":"inject","msg_id":2}}',
      '{"src":"n2","dest":"n1","body":{"type":"append.request"}}',
    ].map((text) => ({ text }));
    expect(handler.filterLines(lines)).toEqual(lines.filter((_, index) => index !== 3));
    expect(said).toHaveLength(1);
  });
});

describe('a slow disk', () => {
  beforeEach(() => {
    vi.useFakeTimers();
  });
  afterEach(() => {
    vi.useRealTimers();
  });

  const start = (failure: DiskFailure | null = null) => {
    let delayMs = 0;
    let syncs = 0;
    const log: string[] = [];
    const inner: Disk = {
      write: ({ type }) => log.push(type),
      sync: (done) => {
        syncs += 1;
        done(failure);
      },
      checkpoint: (_, __, done) => done(null),
      openSnapshot: () => null,
    };
    const disk = withSyncDelay(
      inner,
      () => delayMs,
      (ms, fire) => setTimeout(fire, ms),
    );
    const startMs = performance.now();
    return {
      slow: (ms: number) => {
        delayMs = ms;
      },
      sync: (name: string) =>
        disk.sync((how) =>
          log.push(`${name} at ${Math.round(performance.now() - startMs)} ${how?.kind ?? ''}`),
        ),
      log,
      syncs: () => syncs,
    };
  };

  test('syncs immediately if the delay is 0', () => {
    const { sync, log } = start();
    sync('a');
    expect(log).toEqual(['a at 0 ']);
  });

  test('delays each sync, and the next one covers all writes that waited', async () => {
    const { sync, slow, log, syncs } = start();
    slow(50);
    sync('a');
    await vi.advanceTimersByTimeAsync(20);
    sync('b');
    sync('c');
    await vi.advanceTimersByTimeAsync(200);
    expect(log).toEqual(['a at 50 ', 'b at 100 ', 'c at 100 ']);
    expect(syncs()).toBe(2);
  });

  test('completes its syncs in order when the delay is removed', async () => {
    const { sync, slow, log } = start();
    slow(50);
    sync('a');
    slow(0);
    sync('b');
    await vi.advanceTimersByTimeAsync(60);
    sync('c');
    expect(log.map((line) => line[0])).toEqual(['a', 'b', 'c']);
  });

  test('passes on a failure', async () => {
    const { sync, slow, log } = start({ kind: 'sync', text: 'gone' });
    slow(5);
    sync('a');
    await vi.advanceTimersByTimeAsync(10);
    expect(log).toEqual(['a at 5 sync']);
  });
});
