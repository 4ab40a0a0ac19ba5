import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Json } from '../../../../../machines/util/json.ts';
import { nameOfKey } from '../../../../../src/core/replica/raft/registers/key-registers.ts';
import { RegisterStore } from '../../../../../src/core/replica/raft/registers/register-store.ts';
import { ReplicatedState } from '../../../../../src/core/replica/raft/replicated-state.ts';
import { VolatileDisk } from '../../../../../src/core/storage/volatile-disk.ts';
import { isStateItem, REGISTER_ITEMS } from '../../../../../src/core/wire/state-items.ts';
import type { ServedCommand } from '../../../../../src/server/stores/raft/state/recovery-plan.ts';
import {
  apply,
  compareWithMap,
  KEYS,
  key,
  takeCheckpoint,
} from '../../../../core/replica/raft/registers/plain-map.ts';
import { MORE } from '../../../../support/more.ts';
import { createServerState } from '../../../support/served-state.ts';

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

it('a server gives the results of a plain map, also for large values and after restarts', () =>
  compareWithMap(createServerState));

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
