#!/usr/bin/env bash
# xstate 5.33.4: a spawned child that has finished stays in `snapshot.children`, and a machine that reaches its final
# state runs one `stopChild` action for each such child. Every action copies all remaining children, and the copies are
# then discarded. Seen for 50 finished children: 50 listed before, 50 actions, 50 listed afterwards.
# The work is quadratic, so a durable actor passes its children to XState one at a time when it finishes.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . xstate@5.33.4
node - <<'JS'
const assert = require('node:assert/strict');
const { createActor, createMachine, spawnChild } = require('xstate');
const finished = createMachine({ initial: 'end', states: { end: { type: 'final' } } });
const entry = Array.from({ length: 50 }, (_, n) => spawnChild(finished, { id: `c${n}` }));
const machine = createMachine({ initial: 'open', states: { open: { entry, on: { END: 'end' } }, end: { type: 'final' } } });
let stops = 0;
const actor = createActor(machine, { inspect: ({ action }) => (stops += action?.type === 'xstate.stopChild') }).start();
const countFinished = () => Object.values(actor.getSnapshot().children).filter((one) => one.getSnapshot().status === 'done').length;
const before = countFinished();
actor.send({ type: 'END' });
assert.deepEqual([before, stops, countFinished()], [50, 50, 50]);
JS
echo 'as described'
