#!/usr/bin/env bash
# xstate 5.33.4: a persisted snapshot keeps only the id of a ref in the context, and a restore looks that id up among the children.
# A ref to any other actor becomes undefined, or a child that has the same id. Seen: both, without an error.
# Durable actors store the address of each ref (src/server/actors/step/save.ts).
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . xstate@5.33.4
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { createActor, createMachine, setup } from 'xstate';
const machine = setup({ actors: { local: createMachine({}) } }).createMachine({
  context: ({ input }) => ({ peer: input }),
  invoke: { id: 'logger', src: 'local' },
});
function restored(id) {
  const outsider = createActor(createMachine({}), { id }).start();
  const snapshot = JSON.parse(JSON.stringify(createActor(machine, { input: outsider }).start().getPersistedSnapshot()));
  return createActor(machine, { snapshot }).start().getSnapshot();
}
assert.equal(restored('other').context.peer, undefined);
const { context, children } = restored('logger');
assert.equal(context.peer, children.logger);
JS
echo 'as described'
