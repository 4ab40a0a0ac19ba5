#!/usr/bin/env bash
# XState 5.33.4 tries the `always` transitions of parallel regions in the order in which it entered their states. A
# persisted snapshot lacks that order, even if nothing serializes it. Seen: the running actor ends in "second", and the
# restored one in "first". src/server/actors/model/xstate.ts stores the order where it matters.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . xstate@5.33.4
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { assign, createActor, createMachine } from 'xstate';
const region = (name, initial) => ({
  initial,
  states: {
    idle: { on: { WAKE: 'ready' } },
    ready: { always: { guard: ({ context }) => context.isGo, target: `#race.${name}` } },
  },
});
const machine = createMachine({
  id: 'race',
  context: { isGo: false },
  initial: 'open',
  states: {
    open: {
      type: 'parallel',
      on: { GO: { actions: assign({ isGo: true }) } },
      states: { a: region('first', 'idle'), b: region('second', 'ready') },
    },
    first: {},
    second: {},
  },
});
const running = createActor(machine).start();
running.send({ type: 'WAKE' });
const restored = createActor(machine, { snapshot: running.getPersistedSnapshot() }).start();
for (const actor of [running, restored]) actor.send({ type: 'GO' });
assert.deepEqual([running.getSnapshot().value, restored.getSnapshot().value], ['second', 'first']);
JS
echo 'as described'
