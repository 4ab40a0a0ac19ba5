#!/usr/bin/env bash
# xstate 5.33.4: a state caches its transitions for each type of event as long as the machine exists. The type of a done
# event contains the child's id, so each finished child leaves about 130 bytes behind, even after `stopChild`.
# A protocol's node bypasses that cache for the events of children.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . xstate@5.33.4
node --expose-gc - <<'JS'
const assert = require('node:assert/strict');
const { createActor, createMachine, spawnChild, stopChild } = require('xstate');
const child = createMachine({ initial: 'done', states: { done: { type: 'final' } } });
const on = {
  GO: { actions: spawnChild(child, { id: ({ event }) => event.id }) },
  'xstate.done.actor.*': { actions: stopChild(({ event }) => event.actorId) },
};
const actor = createActor(createMachine({ on })).start();
function measure(idOf) {
  for (let i = 0; i < 10_000; i += 1) actor.send({ type: 'GO', id: idOf(i) });
  gc();
  return process.memoryUsage().heapUsed;
}
const [warm, same, distinct] = [() => 'a', () => 'a', (i) => `a${i}`].map(measure);
assert.deepEqual(actor.getSnapshot().children, {});
assert(same - warm < 400_000 && distinct - same > 800_000);
JS
echo 'as described'
