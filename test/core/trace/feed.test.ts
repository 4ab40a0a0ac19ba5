import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { Feed, TraceBuffer } from '../../../src/core/trace/feed.ts';
import type { TraceRecord } from '../../../src/core/trace/format.ts';
import {
  apply,
  emptyWorld,
  type WorldJson,
  worldFromJson,
  worldToJson,
} from '../../../src/core/trace/world.ts';
import { HEADER, RECORDS } from '../../tools/ui/inspect/run.ts';
import { TestViewer } from '../../tools/ui/inspect/streams.ts';

const WHOLE = RECORDS.reduce((world, record) => {
  apply(world, record);
  return world;
}, emptyWorld(HEADER.nodes));

/** The state of the cluster according to the events that a viewer has received. */
function seenBy(viewer: TestViewer) {
  let world = emptyWorld(HEADER.nodes);
  for (const line of viewer.lines) {
    if (line.before !== undefined) world = worldFromJson(line.world as WorldJson);
    if (line.kind !== undefined) apply(world, line as unknown as TraceRecord);
  }
  return worldToJson(world);
}

describe('the ring buffer', () => {
  it.each([[{ records: 100, characters: 1e9 }], [{ records: 1e9, characters: 20_000 }]])(
    'holds at most %o, and its base contains the effect of all removed records',
    (limits) => {
      const ring = new TraceBuffer(HEADER, limits);
      for (const record of RECORDS) {
        ring.push(JSON.stringify(record));
        expect(ring.nextSeq - ring.firstSeq).toBeLessThanOrEqual(limits.records);
        expect(ring.characters).toBeLessThanOrEqual(limits.characters);
      }
      expect(ring.nextSeq).toBe(RECORDS.length + 1);
      expect(ring.firstSeq).toBeGreaterThan(1);
      expect(ring.line(ring.firstSeq - 1)).toBeUndefined();
      expect(ring.line(ring.nextSeq)).toBeUndefined();
      const world = ring.base;
      for (let seq = ring.firstSeq; seq < ring.nextSeq; seq += 1) {
        expect(ring.line(seq)).toBe(JSON.stringify(RECORDS[seq - 1]));
        apply(world, RECORDS[seq - 1]!);
      }
      expect(worldToJson(world)).toEqual(worldToJson(WHOLE));
    },
  );
});

describe('a feed', () => {
  it('sends the same state to early and to late viewers', async () => {
    const feed = new Feed(HEADER);
    const early = new TestViewer(true);
    feed.attach(early);
    for (const record of RECORDS) feed.push(record);
    await nextTurn();
    const late = new TestViewer(true);
    feed.attach(late);
    feed.end();
    for (const viewer of [early, late]) {
      expect(viewer.lines[0]).toEqual({ ...HEADER, isLive: true });
      expect(viewer.records).toEqual(RECORDS);
      expect(viewer.lines.at(-1)).toEqual({ end: true });
    }
  });

  it('buffers little for a viewer that does not read, reports what it missed, and continues from there', async () => {
    const feed = new Feed(HEADER, { records: 500, characters: 1e9 });
    const [slow, quick] = [new TestViewer(false), new TestViewer(true)];
    feed.attach(slow);
    feed.attach(quick);
    // Large records, so that the viewer's buffer is soon full.
    const filler = { kind: 'verdict', t: 0, verdict: 'ok', text: 'x'.repeat(5000) } as const;
    let pushed = 0;
    for (const record of [...Array(2000).fill(filler), ...RECORDS] as TraceRecord[]) {
      feed.push(record);
      pushed += 1;
      if (pushed % 50 === 0) await nextTurn();
    }
    await nextTurn();
    expect(quick.records).toHaveLength(pushed);
    // The limit may be exceeded by at most one batch.
    expect(slow.most).toBeLessThan(1024 * 1024 + 257 * 6000);
    slow.read();
    await nextTurn();
    slow.read();
    const bases = slow.lines.filter(({ before }) => before !== undefined);
    expect(bases).toHaveLength(1);
    const missed = Number(bases[0]?.missed);
    expect(missed).toBeGreaterThan(1000);
    expect(slow.records.length + missed).toBe(pushed);
    expect(seenBy(slow).nodes).toEqual(seenBy(quick).nodes);
  });

  it('sends a late viewer the state before the first available record', () => {
    const feed = new Feed(HEADER, { records: 100, characters: 1e9 });
    for (const record of RECORDS) feed.push(record);
    const viewer = new TestViewer(true);
    feed.attach(viewer);
    expect(viewer.lines[1]).toMatchObject({ before: RECORDS.length - 100, missed: 0 });
    expect(seenBy(viewer)).toEqual(worldToJson(WHOLE));
  });

  it('removes a viewer that has disconnected', async () => {
    const feed = new Feed(HEADER);
    const viewer = new TestViewer(true);
    const detach = feed.attach(viewer);
    expect(feed.viewers).toBe(1);
    detach();
    expect(feed.viewers).toBe(0);
    feed.push(RECORDS[0]!);
    await nextTurn();
    expect(viewer.lines).toHaveLength(1);
  });
});
