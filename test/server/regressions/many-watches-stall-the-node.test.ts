/** Each write was compared with each watch of a range. A slice counted only the writes, and so could take seconds. */

import { expect, it } from 'vitest';
import type { Entry } from '../../../machines/raft/events.ts';
import { rangeOfPrefix } from '../../../machines/register/values.ts';
import { AppliedState } from '../../../src/core/replica/raft/applied-state.ts';
import { VolatileDisk } from '../../../src/core/storage/volatile-disk.ts';
import { advance } from '../../../src/core/util/sliced.ts';
import { HISTORY_BYTES } from '../../../src/server/stores/raft/keys/history.ts';
import { createServerState } from '../support/served-state.ts';

/** Applies one slice of writes to the key `a`, beside 1,000 watches. */
function applySlice(prefixOf: (user: number) => string) {
  const state = createServerState(HISTORY_BYTES);
  const applied = new AppliedState(state, new VolatileDisk(), {
    onCheckpoint() {},
    endTurn() {},
    onFailure() {},
  });
  const sink = { isReady: () => true, send() {}, onCompacted: expect.unreachable };
  for (let user = 0; user < 1000; user += 1)
    state.stateMachine.keys.watches.open(rangeOfPrefix(prefixOf(user)), 0, sink).resume();
  const origin = { node: 'n1', incarnation: 1, floor: 1 };
  const writes = Array.from(
    { length: 100 },
    (_, i): Entry => ({
      term: 1,
      op: { type: 'write', key: 'a', value: i },
      origin,
      number: i + 1,
      bytes: 1,
    }),
  );

  const { cost } = advance(applied.apply(1, writes), 100);

  const { entries, notificationCost } = applied.takeApplied();
  return { writes: entries.length, ownCost: cost - notificationCost, notificationCost };
}

it('a slice applies fewer writes when many watched ranges contain their key', () => {
  const { writes, ownCost } = applySlice(() => 'a');
  expect(writes).toBeLessThan(10);
  expect(ownCost).toBeLessThan(10);
});

it('watches of other ranges add no cost to a write', () => {
  expect(applySlice((user) => `${user}/`).notificationCost).toBe(0);
});
