import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import { ERROR } from '../error-codes.ts';
import type { ErrorOutcome, RegisterOperation, RegisterOutcome } from '../operations.ts';
import { excerpt, type Json, sameJson } from '../util/json.ts';
import { ABSENT, type Encoding, overwrite, viewOf } from './values.ts';

/**
 * A register is one key of the linearizable store. The Raft log decides the order of the operations, and the register
 * decides what each of them returns and changes. Between operations it exists only as stored data.
 */
export type RegisterContext = {
  /** The value in state `present`; null in state `absent`. */
  readonly value: Json;
  /** How the string `value` encodes a value that was written as bytes; null for any other value. */
  readonly encoding: Encoding | null;
  /** The index of the latest write in the log; 0 in state `absent`. */
  readonly written: number;
  /** The index of the write that created the key; 0 in state `absent`. */
  readonly created: number;
  /** The number of writes since the key was created. */
  readonly version: number;
  /** The id of the lease that the key is attached to. */
  readonly lease: string | null;
  /** The log index of the operation that is being applied. */
  readonly index: number;
};

export type RegisterEvent = RegisterOperation;

/** The register's only effect reports the outcome of an operation. It emits exactly one for each event. */
export type RegisterEffect = { readonly type: 'respond'; readonly outcome: RegisterOutcome | ErrorOutcome };

const { update, effects, guard } = chartActions<RegisterContext, RegisterEvent, RegisterEffect>();

function respond(outcome: RegisterOutcome | ErrorOutcome): readonly RegisterEffect[] {
  return [{ type: 'respond', outcome }];
}

export const linearRegisterMachine = setup({
  types: { context: {} as RegisterContext, events: {} as RegisterEvent, emitted: {} as RegisterEffect },
  actions: {
    storeValue: update('write', (context, write) => overwrite(context, write, context.index)),
    storeTo: update('cas', (context, { to }) => overwrite(context, { value: to }, context.index)),
    respondAbsent: effects(() => respond({ type: 'read_ok', value: null })),
    respondWithValue: effects((context) =>
      respond({ type: 'read_ok', value: viewOf(context), written: context.written }),
    ),
    respondWritten: effects(() => respond({ type: 'write_ok' })),
    respondSwapped: effects(() => respond({ type: 'cas_ok' })),
    respondDeleted: effects(() => respond({ type: 'delete_ok' })),
    clearValue: update(() => ABSENT),
    respondChanged: effects('write', 'delete', ({ written }, { ifIndex }) => {
      const actual = written === 0 ? 'it does not exist' : `it was last written at index ${written}`;
      const expected =
        ifIndex === 0 ? 'the key must not exist' : `the key must be last written at index ${ifIndex}`;
      return respond({ type: 'error', code: ERROR.preconditionFailed, text: `${expected}, but ${actual}` });
    }),
    respondMissing: effects(() =>
      respond({ type: 'error', code: ERROR.keyDoesNotExist, text: 'the key does not exist' }),
    ),
    respondDifferent: effects('cas', (context, { from }) =>
      respond({
        type: 'error',
        code: ERROR.preconditionFailed,
        text: `expected ${excerpt(from, 60)}, but the value is ${excerpt(viewOf(context), 60)}`,
      }),
    ),
  },
  guards: {
    /** The key has changed since the index that the request expects. */
    hasChanged: guard(
      'write',
      'delete',
      ({ written }, { ifIndex }) => ifIndex !== undefined && ifIndex !== written,
    ),
    /** The request creates the key if it does not exist. */
    createsIfMissing: guard('cas', (_context, { createIfNotExists }) => createIfNotExists),
    /** The value is the one that the request expects. */
    holdsFrom: guard('cas', (context, { from }) => sameJson(viewOf(context), from)),
  },
}).createMachine({
  id: 'linear-register',
  description: 'One key: absent until something is written to it, then present with the latest value.',
  context: { ...ABSENT, index: 1 },
  initial: 'absent',
  states: {
    absent: {
      description: 'Never written, or deleted. Reads as null.',
      on: {
        read: { actions: 'respondAbsent' },
        write: [
          { guard: 'hasChanged', actions: 'respondChanged' },
          { target: 'present', actions: ['storeValue', 'respondWritten'] },
        ],
        delete: [{ guard: 'hasChanged', actions: 'respondChanged' }, { actions: 'respondDeleted' }],
        cas: [
          { guard: 'createsIfMissing', target: 'present', actions: ['storeTo', 'respondSwapped'] },
          { actions: 'respondMissing' },
        ],
      },
    },
    present: {
      description: 'Has a value, which may be null.',
      on: {
        read: { actions: 'respondWithValue' },
        write: [
          { guard: 'hasChanged', actions: 'respondChanged' },
          { actions: ['storeValue', 'respondWritten'] },
        ],
        delete: [
          { guard: 'hasChanged', actions: 'respondChanged' },
          { target: 'absent', actions: ['clearValue', 'respondDeleted'] },
        ],
        cas: [
          { guard: 'holdsFrom', actions: ['storeTo', 'respondSwapped'] },
          { actions: 'respondDifferent' },
        ],
      },
    },
  },
});
