import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { Json } from '../json.ts';
import { compareEntries, type LwwEntry } from './lww-entry.ts';

/**
 * One key of the conflict store in mode lww: it keeps the entry that wins over all others (`compareEntries`). It is a
 * virtual actor: between events it is only this entry.
 */
export type LwwContext = {
  /** The winning entry; null in state `absent`. */
  readonly entry: LwwEntry | null;
};

export type LwwEvent =
  /**
   * A write or deletion of this node. If the key has a winning entry already, it has no effect, but the client still
   * gets its timestamp. Last-writer-wins can lose writes without an error.
   */
  | { readonly type: 'entry.put'; readonly entry: LwwEntry }
  /** An entry of another node. */
  | { readonly type: 'entry.merged'; readonly entry: LwwEntry }
  | { readonly type: 'entry.read' };

/** The outcome of a write, deletion or read. */
export type LwwOutcome =
  | { readonly type: 'stamped'; readonly ts: number }
  | { readonly type: 'entry'; readonly value: Json; readonly ts: number }
  | { readonly type: 'missing' };

export type LwwEffect =
  /** Exactly one for `entry.put` and `entry.read`, none for `entry.merged`. */
  | { readonly type: 'respond'; readonly outcome: LwwOutcome }
  /** The key's entry has changed, and must be replicated to the other nodes. */
  | { readonly type: 'entry.changed'; readonly entry: LwwEntry };

const { update, effects, guard } = chartActions<LwwContext, LwwEvent, LwwEffect>();

export const lwwRegisterMachine = setup({
  types: { context: {} as LwwContext, events: {} as LwwEvent, emitted: {} as LwwEffect },
  actions: {
    keepEntry: update('entry.put', 'entry.merged', (_context, { entry }) => ({ entry })),
    announceEntry: effects('entry.put', 'entry.merged', (_context, { entry }) => [
      { type: 'entry.changed', entry },
    ]),
    respondStamped: effects('entry.put', (_context, { entry }) => [
      { type: 'respond', outcome: { type: 'stamped', ts: entry.ts } },
    ]),
    respondWithEntry: effects('entry.read', ({ entry }) => [
      { type: 'respond', outcome: toReadOutcome(entry) },
    ]),
    respondMissing: effects('entry.read', () => [{ type: 'respond', outcome: { type: 'missing' } }]),
  },
  guards: {
    outranks: guard(
      'entry.put',
      'entry.merged',
      (context, { entry }) => context.entry === null || compareEntries(entry, context.entry) > 0,
    ),
    isDeletion: guard(({ entry }) => entry?.deleted === true),
  },
}).createMachine({
  id: 'lww-register',
  description: 'One key, which keeps its latest write or deletion.',
  context: { entry: null },
  initial: 'absent',
  on: {
    'entry.put': [
      { guard: 'outranks', target: '.weighing', actions: ['keepEntry', 'respondStamped', 'announceEntry'] },
      { actions: 'respondStamped' },
    ],
    'entry.merged': { guard: 'outranks', target: '.weighing', actions: ['keepEntry', 'announceEntry'] },
  },
  states: {
    absent: {
      description: 'This node has no entry for the key.',
      on: { 'entry.read': { actions: 'respondMissing' } },
    },
    weighing: {
      description: 'A transient state: a new entry has won, and its kind determines the next state.',
      always: [{ guard: 'isDeletion', target: 'deleted' }, { target: 'live' }],
    },
    live: {
      description: 'The latest entry is a write.',
      on: { 'entry.read': { actions: 'respondWithEntry' } },
    },
    deleted: {
      description: 'The latest entry is a deletion (a tombstone), which rejects earlier writes.',
      on: { 'entry.read': { actions: 'respondMissing' } },
    },
  },
});

function toReadOutcome(entry: LwwEntry | null): LwwOutcome {
  return entry === null ? { type: 'missing' } : { type: 'entry', value: entry.value, ts: entry.ts };
}
