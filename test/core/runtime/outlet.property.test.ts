import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { MessageBody, RaftEffect } from '../../../machines/raft/events.ts';
import { EffectRouter, type ReleasedEffect } from '../../../src/core/replica/raft/raft-core.ts';
import { LateDisk } from '../../support/late-disk.ts';

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 3, numRuns: 1000 });

const membership = { voters: ['a', 'b'], outgoing: [], learners: [] };
const checkpoint = { index: 9, term: 1, membership };

const WRITES = {
  vote: { type: 'persist', hardState: { term: 1, votedFor: null }, log: null },
  entries: {
    type: 'persist',
    hardState: null,
    log: { from: 1, entries: [{ term: 1, op: null, origin: null, number: 0, bytes: 64 }] },
  },
  chunk: { type: 'snapshot.stage', checkpoint, after: null, items: [], next: null },
  snapshot: { type: 'snapshot.install', checkpoint },
  compaction: { type: 'compact', through: 1, term: 1 },
} as const satisfies { readonly [name: string]: RaftEffect };
type Write = keyof typeof WRITES;
/** A change of leader waits only for the first vote. */
type Awaited = Write | 'firstVote';

/** Messages and other effects, each with a number, and the kinds of writes that they depend on. */
const EFFECTS: {
  readonly [name: string]: { readonly waitsFor: readonly Awaited[]; make(number: number): RaftEffect };
} = {
  acknowledgement: {
    waitsFor: ['vote', 'entries', 'snapshot'],
    make: (index) =>
      send({ type: 'append.response', term: 1, success: true, index, conflict: null, round: 0 }),
  },
  refusal: {
    waitsFor: ['vote'],
    make: (index) =>
      send({ type: 'append.response', term: 1, success: false, index, conflict: null, round: 0 }),
  },
  chunkAnswer: {
    waitsFor: ['vote', 'entries', 'chunk', 'snapshot'],
    make: (index) =>
      send({ type: 'snapshot.response', term: 1, index, snapshotTerm: 1, next: null, done: true, round: 0 }),
  },
  vote: { waitsFor: ['vote'], make: (term) => send({ type: 'vote.response', term, granted: true }) },
  campaign: { waitsFor: ['vote'], make: (term) => send({ type: 'campaign.request', term }) },
  entries: {
    waitsFor: ['vote'],
    make: (commitIndex) =>
      send({
        type: 'append.request',
        term: 1,
        prevIndex: 0,
        prevTerm: 0,
        entries: [],
        commitIndex,
        round: 0,
      }),
  },
  application: {
    waitsFor: ['vote', 'chunk', 'snapshot'],
    make: (firstIndex) => ({ type: 'apply', firstIndex, entries: [] }),
  },
  news: {
    waitsFor: ['firstVote', 'chunk', 'snapshot'],
    make: (term) => ({ type: 'leader.changed', leader: null, term }),
  },
};

function send(message: MessageBody): RaftEffect {
  return { type: 'send', to: 'b', message };
}

const happenings = fc.array(
  fc.constantFrom(
    'turn',
    'turn',
    'synced',
    'synced',
    ...Object.keys(WRITES),
    ...Object.keys(EFFECTS).map((name) => `-${name}`),
  ),
  { maxLength: 40 },
);

describe('the outlet', () => {
  it('releases each effect once, as soon as the writes that it depends on are durable', async () => {
    await fc.assert(
      fc.property(happenings, fc.boolean(), (list, isInstant) => {
        const disk = new LateDisk(isInstant);
        const released = new Map<string, number>();
        const order: string[] = [];
        /** For each effect, the number of writes that must be durable before its release. */
        const taken = new Map<string, number>();
        const latest: { [write in Awaited]?: number } = {};
        const outlet = new EffectRouter(disk, {
          release: (effect: ReleasedEffect) => {
            if (effect.type === 'log.durable') return;
            const text = JSON.stringify(effect);
            // Acknowledgements may be repeated earlier. `outlet.test.ts` covers that.
            if (released.has(text)) return expect(text).toContain('append.response');
            expect(disk.durable, text).toBeGreaterThanOrEqual(taken.get(text) ?? 0);
            released.set(text, disk.durable);
            if (effect.type === 'apply' || effect.type === 'leader.changed') order.push(text);
          },
          onSync: () => {},
          onFailure: () => {},
        });
        const check = () => {
          for (const [text, needed] of taken)
            expect([text, released.has(text)]).toEqual([text, disk.durable >= needed]);
        };
        for (const [number, what] of list.entries()) {
          if (what === 'turn') outlet.endTurn();
          else if (what === 'synced') disk.complete();
          else if (what.startsWith('-')) {
            const { waitsFor, make } = EFFECTS[what.slice(1)]!;
            const effect = make(number + 1);
            taken.set(JSON.stringify(effect), Math.max(0, ...waitsFor.map((write) => latest[write] ?? 0)));
            outlet.route(effect);
          } else {
            outlet.route(WRITES[what as Write]);
            latest[what as Write] = disk.written;
            if (what === 'vote') latest.firstVote ??= disk.written;
          }
          check();
        }
        outlet.endTurn();
        while (disk.syncs > 0) disk.complete();
        check();
        expect(outlet.hasNoWaitingEffects).toBe(true);
        // Entries are applied in order, and changes of leader are reported in order.
        for (const type of ['"apply"', '"leader.changed"']) {
          const isOfType = (text: string) => text.includes(type);
          expect(order.filter(isOfType)).toEqual([...taken.keys()].filter(isOfType));
        }
      }),
    );
  });
});
