#!/usr/bin/env bash
# xstate 5.33.4: `sendBack` of a callback still reaches the parent while the cleanup function runs, but not afterwards.
# The parent gets the event in the state that it has entered meanwhile. Seen: ["from cleanup"] in the state "after".
# A durable actor ignores that event, because the cleanup runs after the commit of the step that ends the callback.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . xstate@5.33.4
node - <<'JS'
const assert = require('node:assert/strict');
const { createActor, createMachine, fromCallback } = require('xstate');
const heard = [];
let send;
const src = fromCallback(({ sendBack }) => {
  send = (text) => sendBack({ type: 'NOTE', text });
  return () => send('from cleanup');
});
const states = {
  before: { invoke: { src }, on: { LEAVE: 'after' } },
  after: { on: { NOTE: { actions: ({ event }) => heard.push(event.text) } } },
};
createActor(createMachine({ initial: 'before', states })).start().send({ type: 'LEAVE' });
send('later');
assert.deepEqual(heard, ['from cleanup']);
JS
echo 'as described'
