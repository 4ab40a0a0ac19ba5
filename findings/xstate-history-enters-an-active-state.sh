#!/usr/bin/env bash
# xstate 5.33.4: a state that targets its parent's history, which resolves to that state, is entered again without an exit.
# Its timer fires twice, and its first invocation is never stopped. Seen: start 1, entry, entry, start 2, timer, timer, exit, stop 2.
# With reenter: true, exits and entries alternate. Durable actors do the same (docs/actors/machines.md).
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . xstate@5.33.4
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { createActor, createMachine, fromCallback, SimulatedClock } from 'xstate';
function run(reenter) {
  const seen = [];
  let started = 0;
  const note = (text) => () => seen.push(text);
  const src = fromCallback(() => {
    seen.push(`start ${++started}`);
    return note(`stop ${started}`);
  });
  const working = {
    entry: note('entry'),
    exit: note('exit'),
    invoke: { src },
    after: { 10: { actions: note('timer') } },
    on: { AGAIN: { target: 'last', reenter } },
  };
  const machine = createMachine({
    initial: 'open',
    states: {
      open: { initial: 'working', on: { CLOSE: 'closed' }, states: { working, last: { type: 'history' } } },
      closed: {},
    },
  });
  const clock = new SimulatedClock();
  const actor = createActor(machine, { clock }).start();
  actor.send({ type: 'AGAIN' });
  clock.increment(100);
  actor.send({ type: 'CLOSE' });
  return seen.join(', ');
}
assert.equal(run(false), 'start 1, entry, entry, start 2, timer, timer, exit, stop 2');
assert.equal(run(true), 'start 1, entry, exit, entry, stop 1, start 2, timer, exit, stop 2');
JS
echo 'as described'
