import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { AppendResponse, MessageBody, RaftEffect, RaftMessage } from '../../../machines/raft/events.ts';
import { EffectRouter, type ReleasedEffect } from '../../../src/core/replica/raft/raft-core.ts';
import type { DiskFailure } from '../../../src/core/runtime/ports.ts';
import { FULL, LateDisk } from '../../support/late-disk.ts';
import { checkpoint as checkpointAt, entry } from '../../support/messages.ts';

const checkpoint = checkpointAt(7, 2);
const vote: RaftEffect = { type: 'persist', hardState: { term: 2, votedFor: 'b' }, log: null };
const later: RaftEffect = { type: 'persist', hardState: { term: 3, votedFor: null }, log: null };
const entries: RaftEffect = { type: 'persist', hardState: null, log: { from: 4, entries: [entry(2, 1)] } };
const chunk: RaftEffect = { type: 'snapshot.stage', checkpoint, after: null, items: [], next: null };
const install: RaftEffect = { type: 'snapshot.install', checkpoint };
const restore: RaftEffect = { type: 'state.restore', checkpoint };
const timer: RaftEffect = { type: 'timer.set', timer: 'election', ms: 5 };
const WRITES = { 'a vote': vote, entries, 'a chunk of a snapshot': chunk, 'a whole snapshot': install };
type Write = keyof typeof WRITES;

const send = (message: MessageBody): RaftEffect => ({ type: 'send', to: 'b', message });
/** A message whose only content is its term, to distinguish it from others. */
const note = (term: number): RaftEffect => send({ type: 'campaign.request', term });
const acknowledgement = (fields: Partial<AppendResponse> = {}): RaftEffect =>
  send({ type: 'append.response', term: 2, success: true, index: 4, conflict: null, round: 0, ...fields });

function outletOn(disk: LateDisk) {
  const all: ReleasedEffect[] = [];
  const failures: (readonly [DiskFailure, readonly ReleasedEffect[]])[] = [];
  let syncs = 0;
  const outlet = new EffectRouter(disk, {
    release: (effect) => all.push(effect),
    onSync: () => {
      syncs += 1;
    },
    onFailure: (failure, waiting) => failures.push([failure, waiting]),
  });
  /** The effects that the node has executed, without the events for the raft chart. */
  const released = () => all.filter(({ type }) => type !== 'log.durable');
  return { outlet, all, released, failures, syncs: () => syncs };
}

/** Every message of Raft, and the writes that must be durable before it is sent. */
const MESSAGES: {
  readonly [type in RaftMessage['type']]: readonly [message: MessageBody, ...waitsFor: Write[]];
} = {
  'vote.request': [{ type: 'vote.request', term: 2, lastIndex: 4, lastTerm: 2, transfer: false }, 'a vote'],
  'vote.response': [{ type: 'vote.response', term: 2, granted: true }, 'a vote'],
  'prevote.request': [{ type: 'prevote.request', term: 2, lastIndex: 4, lastTerm: 2 }, 'a vote'],
  'prevote.response': [{ type: 'prevote.response', term: 2, granted: true }, 'a vote'],
  'campaign.request': [{ type: 'campaign.request', term: 2 }, 'a vote'],
  'append.request': [
    { type: 'append.request', term: 2, prevIndex: 0, prevTerm: 0, entries: [], commitIndex: 0, round: 0 },
    'a vote',
  ],
  'append.response': [
    { type: 'append.response', term: 2, success: true, index: 4, conflict: null, round: 0 },
    'a vote',
    'entries',
    'a whole snapshot',
  ],
  'snapshot.request': [
    { type: 'snapshot.request', term: 2, checkpoint, after: null, items: [], next: null, round: 0 },
    'a vote',
  ],
  'snapshot.response': [
    { type: 'snapshot.response', term: 2, index: 7, snapshotTerm: 2, next: null, done: true, round: 0 },
    'a vote',
    'entries',
    'a chunk of a snapshot',
    'a whole snapshot',
  ],
};

/** The same for effects that are not messages. */
const OWN_EFFECTS: readonly (readonly [effect: RaftEffect, ...waitsFor: Write[]])[] = [
  [{ type: 'apply', firstIndex: 1, entries: [] }, 'a vote', 'a whole snapshot'],
  [{ type: 'reads.confirmed', index: 1, reads: [] }, 'a vote', 'a whole snapshot'],
  [{ type: 'checkpoint', checkpoint }, 'a vote', 'a whole snapshot'],
  [restore, 'a vote', 'a whole snapshot'],
  [{ type: 'leader.changed', leader: 'b', term: 2 }, 'a vote', 'a whole snapshot'],
];

describe('the writes that an effect waits for', () => {
  const cases = [
    ...Object.values(MESSAGES).map(([message, ...waitsFor]) => [send(message), ...waitsFor] as const),
    ...OWN_EFFECTS,
  ].map(([effect, ...waitsFor]) => {
    const name = effect.type === 'send' ? effect.message.type : effect.type;
    return { name, writes: waitsFor.join(', '), effect, waitsFor };
  });

  it.each(cases)('$name waits for: $writes', ({ effect, waitsFor }) => {
    for (const [name, write] of Object.entries(WRITES)) {
      // A snapshot that is being received never overlaps with an effect on the applied state.
      if (name === 'a chunk of a snapshot' && effect.type !== 'send') continue;
      const disk = new LateDisk();
      const { outlet, all } = outletOn(disk);
      const released = () => all.filter((one) => one === effect);
      outlet.route(write);
      outlet.route(effect);
      outlet.endTurn();
      const waits = waitsFor.includes(name as Write);
      expect([name, released()]).toEqual([name, waits ? [] : [effect]]);
      disk.complete();
      expect(released()).toEqual([effect]);
    }
  });

  it('a rejection does not wait for log writes', () => {
    const { outlet, released } = outletOn(new LateDisk());
    const refusal = acknowledgement({ success: false });
    for (const effect of [entries, refusal]) outlet.route(effect);
    expect(released()).toEqual([refusal]);
  });

  it('only a bounded number of acknowledgements wait for a hung disk, while each read is still confirmed', () => {
    const disk = new LateDisk();
    const { outlet, released } = outletOn(disk);
    const rounds = 10_000;
    for (const effect of [acknowledgement({ index: 3 }), entries]) outlet.route(effect);
    for (let round = 1; round <= rounds; round += 1) {
      outlet.route(acknowledgement({ round }));
      outlet.endTurn();
    }
    expect(released().at(-1)).toEqual(acknowledgement({ index: 3, round: rounds }));
    const sent = released().length;
    disk.complete();
    expect(released().at(-1)).toMatchObject({ message: { index: 4 } });
    expect(released().length - sent).toBeLessThan(rounds / 2);
  });

  it('timers wait for no write, and no effect waits for the truncation of the log', () => {
    const { outlet, released } = outletOn(new LateDisk());
    for (const effect of [vote, timer]) outlet.route(effect);
    expect(released()).toEqual([timer]);
    const other = outletOn(new LateDisk());
    for (const effect of [{ type: 'compact', through: 3, term: 1 } as const, acknowledgement()])
      other.outlet.route(effect);
    expect(other.released()).toEqual([acknowledgement()]);
  });

  it('the chart learns how much of the log is durable before the effects that waited for it', () => {
    const disk = new LateDisk();
    const { outlet, all } = outletOn(disk);
    for (const effect of [acknowledgement({ index: 3 }), entries, acknowledgement()]) outlet.route(effect);
    outlet.endTurn();
    expect(all).toEqual([acknowledgement({ index: 3 })]);
    disk.complete();
    expect(all.slice(1)).toEqual([{ type: 'log.durable', index: 4, term: 2 }, acknowledgement()]);
  });

  it('a new leader is announced while a later term is being written, if an earlier term is on disk', () => {
    const disk = new LateDisk();
    const { outlet, released } = outletOn(disk);
    const changes = [2, 3].map((term): RaftEffect => ({ type: 'leader.changed', leader: 'b', term }));
    for (const effect of [vote, ...changes.slice(0, 1)]) outlet.route(effect);
    outlet.endTurn();
    expect(released()).toEqual([]);
    disk.complete();
    for (const effect of [later, ...changes.slice(1)]) outlet.route(effect);
    expect(released()).toEqual(changes);
  });
});

describe('an acknowledgement that waits for the disk', () => {
  /** A follower that has acknowledged index 4, and is writing more entries. */
  function writing(disk: LateDisk) {
    const made = outletOn(disk);
    made.outlet.route(acknowledgement());
    made.outlet.route(entries);
    return made;
  }

  it('does not delay reads: their round is acknowledged at once, with the last durable index', () => {
    const disk = new LateDisk();
    const { outlet, released } = writing(disk);
    outlet.route(acknowledgement({ index: 5, round: 3 }));
    outlet.endTurn();
    expect(released()).toEqual([acknowledgement(), acknowledgement({ round: 3 })]);
    disk.complete();
    expect(released().slice(2)).toEqual([acknowledgement({ index: 5, round: 3 })]);
  });

  it('does not delay the response to a heartbeat', () => {
    const { outlet, released } = writing(new LateDisk());
    outlet.route(acknowledgement({ index: 5 }));
    outlet.endTurn();
    expect(released()).toEqual([acknowledgement()]);
    outlet.route(acknowledgement({ index: 5 }));
    outlet.endTurn();
    expect(released()).toEqual([acknowledgement(), acknowledgement()]);
  });

  it('is sent once if the write completes within the turn', () => {
    const { outlet, released } = writing(new LateDisk(true));
    outlet.route(acknowledgement({ index: 5, round: 3 }));
    outlet.endTurn();
    expect(released()).toEqual([acknowledgement(), acknowledgement({ index: 5, round: 3 })]);
  });

  it('does not repeat the index of an earlier term, because another leader may have replaced those entries', () => {
    const disk = new LateDisk();
    const { outlet, released } = writing(disk);
    outlet.route(later);
    outlet.route(acknowledgement({ term: 3, index: 5, round: 3 }));
    outlet.endTurn();
    expect(released()).toEqual([acknowledgement()]);
    disk.complete();
    expect(released()[1]).toEqual(acknowledgement({ term: 3, index: 5, round: 3 }));
  });

  it('acknowledges only the leader, and no index, in a new term', () => {
    const disk = new LateDisk();
    const { outlet, released } = writing(disk);
    outlet.route(later);
    outlet.endTurn();
    disk.complete();
    outlet.route(entries);
    outlet.route(acknowledgement({ term: 3, index: 5, round: 3 }));
    outlet.endTurn();
    const follows = acknowledgement({ term: 3, success: false, index: 0, round: 3 });
    expect(released()).toEqual([acknowledgement(), follows]);
    disk.complete();
    expect(released().slice(2)).toEqual([acknowledgement({ term: 3, index: 5, round: 3 })]);
  });
});

describe('the disk', () => {
  it('syncs once for all writes of a turn, and not at all for a turn without one', () => {
    const disk = new LateDisk();
    const { outlet, released, syncs } = outletOn(disk);
    outlet.endTurn();
    expect(disk.syncs).toBe(0);
    for (const effect of [vote, note(1), entries, vote, note(3)]) outlet.route(effect);
    outlet.endTurn();
    expect([disk.syncs, syncs(), outlet.hasNoWaitingEffects]).toEqual([1, 0, false]);
    disk.complete();
    expect(released()).toEqual([note(1), note(3)]);
    // The effects may have started a new turn, which the node ends.
    expect([syncs(), outlet.hasNoWaitingEffects]).toEqual([1, true]);
  });

  it('effects that depend on a pending write still wait when an earlier write is durable', () => {
    const disk = new LateDisk();
    const { outlet, released } = outletOn(disk);
    for (const effect of [vote, note(1)]) outlet.route(effect);
    outlet.endTurn();
    for (const effect of [vote, note(2)]) outlet.route(effect);
    disk.complete();
    expect(released()).toEqual([note(1)]);
    outlet.endTurn();
    disk.complete();
    expect(released()).toEqual([note(1), note(2)]);
  });

  it('after a failed sync no waiting effect is released, nothing is written, and the failure is reported once', () => {
    const disk = new LateDisk();
    const { outlet, all, failures } = outletOn(disk);
    for (const effect of [vote, note(1)]) outlet.route(effect);
    outlet.endTurn();
    for (const effect of [vote, note(2)]) outlet.route(effect);
    outlet.endTurn();
    disk.fail();
    // A second successful sync must not release effects that depend on the first.
    disk.complete();
    for (const effect of [vote, note(3), timer]) outlet.route(effect);
    outlet.endTurn();
    outlet.fail(FULL);
    expect(all).toEqual([]);
    expect(failures).toEqual([[FULL, [note(1), note(2)]]]);
    expect([disk.written, disk.syncs]).toEqual([2, 0]);
  });

  it('a failure during the release of effects fails only those that are not released yet', () => {
    const disk = new LateDisk();
    const failures: (readonly ReleasedEffect[])[] = [];
    const outlet: EffectRouter = new EffectRouter(disk, {
      release: () => outlet.fail(FULL),
      onSync: () => expect.unreachable('nothing is synced after a failure'),
      onFailure: (_failure, waiting) => failures.push(waiting),
    });
    for (const effect of [vote, note(1), note(2)]) outlet.route(effect);
    outlet.endTurn();
    disk.complete();
    expect(failures).toEqual([[note(2)]]);
  });
});

describe('an effect that causes others', () => {
  it.each([false, true])(
    'is followed by earlier waiting effects first, then by those it causes (synchronous disk: %s)',
    async (isInstant) => {
      const step = fc.constantFrom('write', 'send', 'timer', 'turn', 'complete', 'echo');
      await fc.assert(
        fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
          const disk = new LateDisk(isInstant);
          /** The number of later releases that cause another write and another message. */
          let echoes = 0;
          let sends = 0;
          const released: number[] = [];
          const outlet: EffectRouter = new EffectRouter(disk, {
            release: (effect) => {
              if (effect.type !== 'send') return;
              // The term of a message is the number of writes before it.
              expect(disk.durable).toBeGreaterThanOrEqual(effect.message.term);
              released.push(effect.message.term);
              if (echoes === 0) return;
              echoes -= 1;
              outlet.route(vote);
              sends += 1;
              outlet.route(note(disk.written));
            },
            onSync: () => outlet.endTurn(),
            onFailure: () => {},
          });
          for (const one of steps) {
            if (one === 'write') outlet.route(vote);
            if (one === 'timer') outlet.route(timer);
            if (one === 'turn') outlet.endTurn();
            if (one === 'complete') disk.complete();
            if (one === 'echo') echoes += 1;
            if (one === 'send') {
              sends += 1;
              outlet.route(note(disk.written));
            }
          }
          // After all writes are durable, every effect was released once and in order.
          for (let i = 0; i < 200 && !outlet.hasNoWaitingEffects; i += 1) {
            outlet.endTurn();
            disk.complete();
          }
          expect(outlet.hasNoWaitingEffects).toBe(true);
          expect(released).toHaveLength(sends);
          expect(released).toEqual(released.toSorted((a, b) => a - b));
        }),
        { numRuns: 400 },
      );
    },
  );
});
