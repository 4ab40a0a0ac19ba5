#!/usr/bin/env bash
# xstate 5.33.4: a delayed event does not replace an earlier one with the same id. Both fire, and cancel reaches only the later one.
# When the earlier one has fired, cancel reaches neither. Seen: ['first'] with an early cancel, ['first', 'second'] with a late one.
# Durable actors do the same (isShadowed in src/server/actors/model/record.ts).
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . xstate@5.33.4
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { cancel, createActor, createMachine, raise, SimulatedClock } from 'xstate';
function fired(cancelAtMs) {
  const seen = [];
  const clock = new SimulatedClock();
  const machine = createMachine({
    entry: [raise({ type: 'first' }, { id: 't', delay: 10 }), raise({ type: 'second' }, { id: 't', delay: 20 })],
    on: { CANCEL: { actions: cancel('t') }, '*': { actions: ({ event }) => seen.push(event.type) } },
  });
  const actor = createActor(machine, { clock }).start();
  clock.increment(cancelAtMs);
  actor.send({ type: 'CANCEL' });
  clock.increment(100);
  return seen;
}
assert.deepEqual(fired(5), ['first']);
assert.deepEqual(fired(15), ['first', 'second']);
JS
echo 'as described'
