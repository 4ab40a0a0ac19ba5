#!/usr/bin/env bash
# xstate 5.33.4: spawnChild without an id lists each child under the key "undefined". A second child replaces the first there.
# The first still runs, but the persisted snapshot lacks it. Seen: two starts, and the keys ['undefined'].
# Durable actors store both children (slot in src/server/actors/model/record.ts).
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . xstate@5.33.4
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { createActor, fromCallback, setup, spawnChild } from 'xstate';
let running = 0;
const worker = fromCallback(() => {
  running += 1;
  return () => (running -= 1);
});
const machine = setup({ actors: { worker } }).createMachine({ entry: [spawnChild('worker'), spawnChild('worker')] });
const actor = createActor(machine).start();
assert.equal(running, 2);
assert.deepEqual(Object.keys(actor.getSnapshot().children), ['undefined']);
assert.deepEqual(Object.keys(actor.getPersistedSnapshot().children), ['undefined']);
actor.stop();
assert.equal(running, 1);
JS
echo 'as described'
