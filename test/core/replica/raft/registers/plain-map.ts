import * as fc from 'fast-check';
import { expect } from 'vitest';
import type { CasOperation, WriteOperation } from '../../../../../machines/operations.ts';
import type { Entry } from '../../../../../machines/raft/events.ts';
import type { Json } from '../../../../../machines/util/json.ts';
import type { ReplicatedState } from '../../../../../src/core/replica/raft/replicated-state.ts';
import type { SnapshotReader } from '../../../../../src/core/runtime/ports.ts';
import { VolatileDisk } from '../../../../../src/core/storage/volatile-disk.ts';
import { MORE } from '../../../../support/more.ts';

export function apply(state: ReplicatedState, op: Entry['op']) {
  const number = state.appliedIndex + 1;
  const origin = op === null || op.type === 'recovery' ? null : { node: 'n1', incarnation: 1, floor: number };
  const entry: Entry = { term: 1, op, origin, number, bytes: 60 };
  return state.apply(number, [entry]);
}

export function takeCheckpoint(state: ReplicatedState, disk: VolatileDisk): SnapshotReader {
  const { appliedIndex: index, membership } = state;
  disk.checkpoint({ index, term: 1, membership }, state.takeChanges(), () => {});
  return disk.openSnapshot()!;
}

export const KEYS: Json[] = ['a', 'b', 'é', 1, { a: 1 }];
export const key = fc.constantFrom(...KEYS);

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

/** Applies random writes and restarts to a state machine, and expects the results of a plain map. */
export async function compareWithMap(createState: () => ReplicatedState): Promise<void> {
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
}
