import { expect, it } from 'vitest';
import type { Entry } from '../../../../../machines/raft/events.ts';
import { AppliedState } from '../../../../../src/core/replica/raft/applied-state.ts';
import { ReplicatedState } from '../../../../../src/core/replica/raft/replicated-state.ts';
import { VolatileDisk } from '../../../../../src/core/storage/volatile-disk.ts';
import { runToEnd, type Sliced } from '../../../../../src/core/util/sliced.ts';
import { ServedState } from '../../../../../src/server/stores/raft/state/served-state.ts';

class PausingState extends ReplicatedState {
  override *applyEntry(index: number, entry: Entry): Sliced<null> {
    yield* super.applyEntry(index, entry);
    yield 1;
    return null;
  }
}

it.each([
  { type: 'write', key: 'a', value: 1 },
  { type: 'expire_keys', minute: 1 },
] as const)('an entry that pauses after its writes violates an invariant: $type', (op) => {
  const deps = { onCheckpoint() {}, endTurn() {}, onFailure() {} };
  const applied = new AppliedState(new PausingState(new ServedState()), new VolatileDisk(), deps);
  const entry = { term: 1, op, origin: { node: 'n1', incarnation: 1, floor: 1 }, number: 1, bytes: 1 };
  expect(() => runToEnd(applied.apply(1, [entry]))).toThrow('never pauses once its writes are visible');
});
