import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { Json } from '../util/json.ts';
import { compareEntries, type LwwEntry } from './lww-entry.ts';

/**
 * This register is one key of the conflict store under last-writer-wins. It keeps only the entry that wins over all
 * others (`compareEntries`). Between events it exists only as that stored entry.
 */
export type LwwContext = {
  /** The winning entry; null in state `absent`. */
  readonly entry: LwwEntry | null;
};

export type LwwEvent =
  /**
   * A client has written or deleted the key at this node. If the stored entry wins over the new one, nothing changes,
   * but the client still gets a success with its timestamp. So last-writer-wins can lose writes without an error.
   */
  | { readonly type: 'entry.put'; readonly entry: LwwEntry }
  /** Another node has sent its entry for the key. It replaces the stored one only if it wins. */
  | { readonly type: 'entry.merged'; readonly entry: LwwEntry }
  | { readonly type: 'entry.read' };

/** The outcome of a write, deletion or read. */
export type LwwOutcome =
  | { readonly type: 'stamped'; readonly ts: number }
  | { readonly type: 'entry'; readonly value: Json; readonly ts: number }
  | { readonly type: 'missing' };

export type LwwEffect =
  /** Respond to the client. Each `entry.put` and `entry.read` causes exactly one response, and `entry.merged` none. */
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
