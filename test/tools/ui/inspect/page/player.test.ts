import { describe, expect, it } from 'vitest';
import type { TraceRecord } from '../../../../../src/core/trace/format.ts';
import { flightsAt } from '../../../../../src/tools/ui/inspect/page/arrows.ts';
import { Player, SPEEDS } from '../../../../../src/tools/ui/inspect/page/player.ts';
import { Recording } from '../../../../../src/tools/ui/inspect/page/recording.ts';
import { HEADER, RECORDS } from '../run.ts';

const END_MS = RECORDS.at(-1)?.t ?? 0;

/** The recording and the player of a page. The test triggers their animation frames. */
function open(isLive: boolean, openAtMs?: number) {
  const recording = new Recording();
  const player = new Player(recording, openAtMs);
  let nowMs = 0;
  /** Runs this number of frames, with 20 ms between them. */
  const pass = (count: number) => {
    for (let frame = 0; frame < count; frame += 1) {
      nowMs += 20;
      player.tick(nowMs);
    }
  };
  const add = (records: readonly TraceRecord[]) => {
    for (const record of records) recording.append(record);
    pass(6);
  };
  recording.begin({ ...HEADER, time: isLive ? 'real' : 'virtual', isLive });
  return { recording, player, pass, add };
}

describe('a recorded run', () => {
  it('opens paused at the election of its first leader, with messages in flight', () => {
    const { recording, player, add } = open(false);
    add(RECORDS);
    recording.finish();
    const elected = recording.picture.news.find(({ isElection }) => isElection)?.t ?? 0;
    expect(player.mode).toBe('paused');
    expect(player.ms).toBeGreaterThan(elected);
    expect(player.ms).toBeLessThan(elected + 200);
    expect(flightsAt(recording.picture, player.ms, 0).length).toBeGreaterThan(0);
  });

  it('without leaders opens at the time when all nodes run', () => {
    const { player, add } = open(false);
    const starts = ['n1', 'n2', 'n3'].map((node, index): TraceRecord => {
      const started = { actor: 'gossip', chart: 'gossip', event: { type: 'started' }, state: 'waiting' };
      return { kind: 'step', t: 100 * (index + 1), node, ...started };
    });
    const send: TraceRecord = { kind: 'send', t: 1, id: 1, from: 'c1', to: 'n1', body: { type: 'init' } };
    const read: TraceRecord = { ...send, t: 310, id: 2 };
    add([
      send,
      ...starts,
      read,
      { ...send, t: 500, id: 3, from: 'n1', to: 'n2' },
      { ...read, t: 900, id: 4 },
    ]);
    expect(player.ms).toBeGreaterThanOrEqual(500);
  });

  it('opens at the time in its URL, which does not apply to the next run', () => {
    const { recording, player, add } = open(false, 1234);
    add(RECORDS);
    expect(player.ms).toBe(1234);
    recording.begin({ ...HEADER });
    add(RECORDS);
    expect(player.ms).toBeLessThan(1000);
  });

  it('keeps a move that comes before its first frame', () => {
    const moves = {
      seek: (player: Player) => player.seek(1234),
      show: (player: Player) => player.show(77),
      follow: (player: Player) => player.follow(),
      jump: (player: Player) => player.jump(1),
      toggle: (player: Player) => player.toggle(),
      setSpeed: (player: Player) => player.setSpeed(5),
    };
    for (const [name, move] of Object.entries(moves)) {
      const [early, late] = [0, 6].map((frames) => {
        const { recording, player, pass } = open(false);
        pass(6);
        recording.begin({ ...HEADER });
        for (const record of RECORDS) recording.append(record);
        recording.finish();
        pass(frames);
        move(player);
        pass(6);
        return [player.mode, player.speed, player.moment];
      });
      expect(early, name).toEqual(late);
    }
  });

  it('stays at its end while the rest of the file is read, until the next move', () => {
    const { player, add } = open(false);
    add(RECORDS.slice(0, 500));
    player.follow();
    add(RECORDS.slice(500, 1000));
    expect([player.mode, player.moment]).toEqual(['paused', 1000]);
    player.show(700);
    add(RECORDS.slice(1000));
    expect(player.moment).toBe(700);
    const untouched = open(false);
    untouched.add(RECORDS);
    expect(player.speed).toBe(untouched.player.speed);
  });

  it('plays in half a minute to a minute and a half, however long it is', () => {
    for (const factor of [0.3, 1, 20]) {
      const { recording, player, add } = open(false);
      add(RECORDS.map((record) => ({ ...record, t: record.t * factor })));
      recording.finish();
      const playedMs = (END_MS * factor) / player.speed;
      expect(playedMs).toBeGreaterThan(25_000);
      expect(playedMs).toBeLessThan(90_000);
    }
  });

  it('plays at any speed, stops at its end, and starts again', () => {
    const { recording, player, pass, add } = open(false);
    add(RECORDS);
    recording.finish();
    for (const speed of SPEEDS) {
      player.seek(100);
      player.setSpeed(speed);
      player.play();
      pass(10);
      expect(player.ms).toBeCloseTo(100 + 200 * speed);
      expect(player.moment).toBe(recording.momentAt(player.ms));
      player.pause();
      pass(10);
      expect(player.ms).toBeCloseTo(100 + 200 * speed);
    }
    player.seek(END_MS - 1);
    player.play();
    pass(10);
    expect([player.mode, player.ms, player.moment]).toEqual(['paused', END_MS, RECORDS.length]);
    player.toggle();
    pass(1);
    expect(player.mode).toBe('playing');
    expect(player.ms).toBeLessThan(200);
  });

  it('jumps between elections and faults, and to its start and end', () => {
    const { recording, player, add } = open(false);
    add(RECORDS);
    recording.finish();
    // Lossy links begin at 0, where the jumps start.
    const times = [...new Set(recording.picture.news.map(({ t }) => t))].filter((t) => t > 0);
    player.seek(0);
    const visited = times.map(() => {
      player.jump(1);
      return player.ms;
    });
    expect(visited).toEqual(times);
    player.jump(1);
    expect(player.ms).toBe(END_MS);
    player.jump(-1);
    expect(player.ms).toBe(times.at(-1));
  });
});

describe('a live run', () => {
  it('is shown smoothly, with a small delay', () => {
    const { player, pass, add } = open(true);
    add(RECORDS.slice(0, 500));
    const shown = Array.from({ length: 30 }, () => {
      pass(1);
      return player.ms;
    });
    expect(player.mode).toBe('live');
    expect(shown.at(-1)).toBe(RECORDS[499]?.t);
    expect(shown.every((ms, at) => at === 0 || ms - (shown[at - 1] ?? 0) <= 20.001)).toBe(true);
  });

  it('can be paused, played from there, and followed live again', () => {
    const { recording, player, pass, add } = open(true);
    add(RECORDS.slice(0, 500));
    pass(30);
    player.toggle();
    const pausedMs = player.ms;
    add(RECORDS.slice(500, 1500));
    expect(player.ms).toBe(pausedMs);
    player.toggle();
    pass(2);
    expect(player.ms).toBeCloseTo(pausedMs + 40);
    player.follow();
    expect([player.mode, player.moment]).toEqual(['live', recording.end]);
    recording.finish();
    pass(6);
    expect([player.mode, player.moment]).toEqual(['paused', recording.end]);
  });
});

it('a few of many messages are shown, and the same ones while the time advances', () => {
  const { recording, add } = open(false);
  const send = (id: number): TraceRecord => ({
    ...{ kind: 'send', t: id / 100, id, from: 'n1', to: 'n2', body: { type: 'vote.request' } },
  });
  add(Array.from({ length: 10_000 }, (_, at) => send(at + 1)));
  add(Array.from({ length: 10_000 }, (_, at): TraceRecord => ({ kind: 'receive', t: 150, id: at + 1 })));
  const [before, after] = [100, 101].map((ms) =>
    flightsAt(recording.picture, ms, 0).map(({ arrow }) => arrow.id),
  );
  expect(before?.length).toBeGreaterThan(10);
  expect(before?.length).toBeLessThan(100);
  expect(after).toEqual(before);
});
