import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { apply, emptyWorld, worldToJson } from '../../../../../src/core/trace/world.ts';
import { Recording } from '../../../../../src/tools/ui/inspect/page/recording.ts';
import { readEmbedded } from '../../../../../src/tools/ui/inspect/page/source.ts';
import { HEADER, RECORDS } from '../run.ts';

function filled(max?: number): Recording {
  const recording = new Recording(max);
  recording.begin(HEADER);
  for (const record of RECORDS) recording.append(record);
  return recording;
}

function worldAt(moment: number) {
  const world = emptyWorld(HEADER.nodes);
  for (const record of RECORDS.slice(0, moment)) apply(world, record);
  return worldToJson(world);
}

describe('the page reconstructs the state of the cluster', () => {
  it.each([[undefined], [1000]])('at any record, in any order, with at most %s records', async (max) => {
    const recording = filled(max);
    await fc.assert(
      fc.property(
        fc.array(fc.integer({ min: recording.before, max: recording.end }), { maxLength: 12 }),
        (moments) => {
          for (const moment of moments)
            expect(worldToJson(recording.worldAt(moment))).toEqual(worldAt(moment));
        },
      ),
      { numRuns: 20 },
    );
  });

  it('finds the last record at a time', () => {
    const recording = filled();
    for (const moment of [1, 100, 500, RECORDS.length]) {
      const { t } = recording.recordAt(moment)!;
      const found = recording.momentAt(t);
      expect(recording.recordAt(found)?.t).toBe(t);
      expect(recording.recordAt(found + 1)?.t ?? Number.POSITIVE_INFINITY).toBeGreaterThan(t);
    }
    expect(recording.momentAt(-1)).toBe(0);
  });
});

describe('the page', () => {
  it('keeps a limited number of records, and counts the removed ones', () => {
    const recording = new Recording(1000);
    recording.begin(HEADER);
    for (const record of RECORDS) {
      recording.append(record);
      expect(recording.records.length).toBeLessThanOrEqual(1000);
    }
    expect(recording.before).toBeGreaterThan(0);
    expect(recording.end).toBe(RECORDS.length);
    // Messages of removed records are not drawn, except for one that was in transit.
    const first = recording.records[0]?.t ?? 0;
    expect(recording.picture.arrows.every(({ sentMs }) => (sentMs ?? 0) >= first)).toBe(true);
  });

  it('continues from the state that it receives after a gap', () => {
    const recording = new Recording();
    recording.begin(HEADER);
    for (const record of RECORDS.slice(0, 100)) recording.append(record);
    const world = emptyWorld(HEADER.nodes);
    for (const record of RECORDS.slice(0, 900)) apply(world, record);
    recording.rebase(900, 800, world);
    for (const record of RECORDS.slice(900)) recording.append(record);
    expect([recording.before, recording.missed, recording.end]).toEqual([900, 800, RECORDS.length]);
    expect(worldToJson(recording.world)).toEqual(worldAt(RECORDS.length));
    expect(worldToJson(recording.worldAt(1000))).toEqual(worldAt(1000));
  });

  it('reads a trace with corrupt lines, and rejects a file that is not a trace', () => {
    const recording = new Recording();
    readEmbedded(
      [HEADER, RECORDS[0], RECORDS[1]]
        .map((line) => JSON.stringify(line))
        .join('\n')
        .concat('\n{"kind'),
      recording,
    );
    expect([recording.records, recording.problems, recording.ended]).toEqual([
      RECORDS.slice(0, 2),
      ['line 4 is not JSON'],
      true,
    ]);
    readEmbedded(`{"format":"song"}\n${JSON.stringify(RECORDS[2])}`, recording);
    expect(recording.records).toEqual(RECORDS.slice(0, 2));
    expect(recording.problems.at(-1)).toMatch(/^embedded in this page is not a trace/);
  });

  it('draws every message with its outcome, and all leaders', () => {
    const { picture } = filled();
    const sent = RECORDS.filter(({ kind }) => kind === 'send').length;
    expect(picture.arrows).toHaveLength(sent);
    const lost = picture.arrows.filter((arrow) => arrow.lost !== null);
    expect(lost.length).toBeGreaterThan(10);
    expect(picture.arrows.some(({ receivedMs }) => receivedMs.length === 2)).toBe(true);
    for (const { sentMs, receivedMs } of picture.arrows) {
      for (const t of receivedMs) expect(t).toBeGreaterThanOrEqual(sentMs ?? t);
    }
    const roles = new Set([...picture.phases.values()].flat().map(({ role }) => role));
    expect([...roles].sort()).toEqual([
      'candidate',
      'down',
      'follower',
      'leader',
      'other',
      'paused',
      'starting',
    ]);
    expect(picture.bands.length).toBeGreaterThan(0);
    expect(picture.bands.every(({ toMs }) => toMs !== null)).toBe(true);
  });
});
