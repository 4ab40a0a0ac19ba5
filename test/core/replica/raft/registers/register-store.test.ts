import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Json } from '../../../../../machines/json.ts';
import type { CasOperation, WriteOperation } from '../../../../../machines/operations.ts';
import type { Entry } from '../../../../../machines/raft/events.ts';
import { nameOfKey } from '../../../../../src/core/replica/raft/registers/key-registers.ts';
import { RegisterStore } from '../../../../../src/core/replica/raft/registers/register-store.ts';
import { ReplicatedState } from '../../../../../src/core/replica/raft/replicated-state.ts';
import type { SnapshotReader } from '../../../../../src/core/runtime/ports.ts';
import { VolatileDisk } from '../../../../../src/core/storage/volatile-disk.ts';
import { isStateItem, REGISTER_ITEMS } from '../../../../../src/core/wire/state-items.ts';
import type { ServedCommand } from '../../../../../src/server/stores/raft/state/recovery-plan.ts';
import { createServerState } from '../../../../server/support/served-state.ts';
import { MORE } from '../../../../support/more.ts';

function apply(state: ReplicatedState, op: ServedCommand | null) {
  const number = state.appliedIndex + 1;
  const origin = op === null || op.type === 'recovery' ? null : { node: 'n1', incarnation: 1, floor: number };
  const entry: Entry = { term: 1, op, origin, number, bytes: 60 };
  return state.apply(number, [entry]);
}

function takeCheckpoint(state: ReplicatedState, disk: VolatileDisk): SnapshotReader {
  const { appliedIndex: index, membership } = state;
  disk.checkpoint({ index, term: 1, membership }, state.takeChanges(), () => {});
  return disk.openSnapshot()!;
}

const KEYS: Json[] = ['a', 'b', 'é', 1, { a: 1 }];
const key = fc.constantFrom(...KEYS);
const value = fc.constantFrom<Json>(null, 1, 'x'.repeat(600), ['y'.repeat(20_000)]);
const step = fc.oneof(
  { weight: 8, arbitrary: fc.record({ type: fc.constant('write' as const), key, value }) },
  {
    weight: 4,
    arbitrary: fc.record({
      type: fc.constant('cas' as const),
      key,
      from: value,
      to: value,
      createIfNotExists: fc.boolean(),
    }),
  },
  key.map((key) => ({ type: 'recovery', action: 'renumberKey', name: nameOfKey(key) }) as const),
  fc.constantFrom(null, { type: 'recovery', action: 'skip', wallMs: 1.8e12, unconfirmed: 0 } as const),
  { weight: 3, arbitrary: fc.constantFrom('checkpoint' as const, 'restart' as const) },
);

it('a register store gives the results and writes the items of a server without a key history', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40, size: 'max' }), (steps) => {
      let state = new ReplicatedState(new RegisterStore());
      const server = createServerState();
      const [disk, serverDisk] = [new VolatileDisk(), new VolatileDisk()];
      for (const step of steps) {
        const op = typeof step === 'string' ? null : step;
        expect(apply(state, op)).toEqual(apply(server, op));
        if (typeof step === 'string') {
          const checkpoint = takeCheckpoint(state, disk);
          const { items } = checkpoint.read(null, Number.POSITIVE_INFINITY);
          expect(items).toEqual(
            takeCheckpoint(server, serverDisk).read(null, Number.POSITIVE_INFINITY).items,
          );
          expect(items.filter((item) => !isStateItem(item, REGISTER_ITEMS))).toEqual([]);
          if (step === 'restart') {
            state = new ReplicatedState(new RegisterStore());
            state.restore(checkpoint);
          }
        }
        state.stateMachine.validate();
        expect(state.stateMachine.revision).toBe(server.stateMachine.revision);
      }
      expect(KEYS.map((key) => state.readLocal(key))).toEqual(KEYS.map((key) => server.readLocal(key)));
    }),
    { numRuns: 100 * MORE },
  );
});

/** Values on both sides of the limit for a page, and one that has a block to itself. Some differ only at their end. */
const anySize = fc.constantFrom<Json>(
  null,
  1,
  'x',
  ...[511, 600].flatMap((length) => ['a', 'b'].map((end) => 'x'.repeat(length) + end)),
  { text: 'y'.repeat(600) },
  'z'.repeat(70_000),
);
const write = fc.record({ type: fc.constant('write' as const), key, value: anySize });
const cas = fc.record({
  type: fc.constant('cas' as const),
  key,
  from: anySize,
  to: anySize,
  createIfNotExists: fc.boolean(),
});

/** The reference shares no code with the stores. Returns the type of the outcome, or its error code. */
function applyToMap(map: Map<Json, Json>, op: WriteOperation | CasOperation): string | number {
  if (op.type === 'cas' && !map.has(op.key) && !op.createIfNotExists) return 20;
  if (op.type === 'cas' && map.has(op.key) && map.get(op.key) !== op.from) return 22;
  map.set(op.key, op.type === 'cas' ? op.to : op.value);
  return `${op.type}_ok`;
}

it.each([
  ['a register store', () => new ReplicatedState(new RegisterStore())],
  ['a server', () => createServerState()],
])(
  '%s gives the results of a plain map, also for large values and after restarts',
  async (_, createState) => {
    const steps = fc.array(fc.oneof(write, cas, cas, fc.constant('restart' as const)), {
      maxLength: 30,
      size: 'max',
    });
    await fc.assert(
      fc.property(steps, (steps) => {
        let state = createState();
        const disk = new VolatileDisk();
        const map = new Map<Json, Json>();
        for (const step of steps) {
          if (step === 'restart') {
            apply(state, null);
            const checkpoint = takeCheckpoint(state, disk);
            state = createState();
            state.restore(checkpoint);
            continue;
          }
          const { outcome } = apply(state, step)[0]!;
          expect(outcome.type === 'error' ? outcome.code : outcome.type).toBe(applyToMap(map, step));
        }
        for (const key of KEYS) expect(state.readLocal(key).value).toEqual(map.get(key) ?? null);
      }),
      { numRuns: 50 * MORE },
    );
  },
);

describe('a register store stops its node, rather than lose data of a server,', () => {
  const COMMANDS: ServedCommand[] = [
    { type: 'lease', action: 'grant', id: '1', ttlMs: 1000 },
    { type: 'write', key: 1, value: 1, idempotencyKey: { clientId: 'c', number: 0, ackedBelow: 0 } },
    { type: 'restore', id: 'r', action: 'load', part: 0, records: [] },
  ];

  function expectRefusal(act: (state: ReplicatedState) => void): void {
    const state = new ReplicatedState(new RegisterStore());
    const failures: string[] = [];
    state.items.onCorruption = ({ text }) => failures.push(text);
    expect(() => act(state)).toThrow('only "actorum serve" can apply');
    expect(failures).toHaveLength(1);
    expect(state.appliedIndex).toBe(0);
  }

  it.each(COMMANDS)('in its log: $type', (command) => {
    expectRefusal((state) => apply(state, command));
  });

  it.each(COMMANDS)('in its checkpoint: $type', (command) => {
    const server = createServerState();
    apply(server, command);
    // The server's items are then between those of registers.
    for (const key of KEYS) apply(server, { type: 'write', key, value: 1 });
    expectRefusal((state) => state.restore(takeCheckpoint(server, new VolatileDisk())));
  });
});
