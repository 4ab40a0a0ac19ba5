#!/usr/bin/env bash
# xstate 5.31.0, development build: sending an event to a stopped actor throws if JSON.stringify cannot write the event.
# The warning for such sends contains the event. Seen: a TypeError for an event with a BigInt. The production build ignores the event.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . xstate@5.31.0
node --conditions=development --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { createActor, createMachine } from 'xstate';
const actor = createActor(createMachine({})).start();
actor.send({ type: 'PAY', cents: 5n });
actor.stop();
assert.throws(() => actor.send({ type: 'PAY', cents: 5n }), /serialize a BigInt/);
JS
echo 'as described'
