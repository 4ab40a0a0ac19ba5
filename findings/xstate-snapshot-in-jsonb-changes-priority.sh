#!/usr/bin/env bash
# xstate 5.33.4 with PostgreSQL (PGlite 0.6.4): a persisted snapshot that has been in a jsonb column behaves differently.
# jsonb sorts keys by their length, and XState takes the order of parallel regions from the keys of the restored state value,
# not from the machine. Seen: before, the actions run as ["payment", "ui"], and the region "payment" wins a conflict; after,
# they run as ["ui", "payment"], and "ui" wins. Actorum stores snapshots as text, and orders a value that `replace` gets.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . xstate@5.33.4 @electric-sql/pglite@0.6.4
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { PGlite } from '@electric-sql/pglite';
import { createActor, createMachine } from 'xstate';
const ran = [];
const region = (name, end) => ({ on: { PING: { actions: () => ran.push(name) }, END: end } });
const open = { type: 'parallel', states: { payment: region('payment', '#m.refunded'), ui: region('ui', '#m.closed') } };
const machine = createMachine({ id: 'm', initial: 'open', states: { open, refunded: {}, closed: {} } });
const text = JSON.stringify(createActor(machine).start().getPersistedSnapshot());
const database = new PGlite();
const behaviour = async (type) => {
  const { rows } = await database.query(`select $1::text::${type} as snapshot`, [text]);
  const actor = createActor(machine, { snapshot: rows[0].snapshot }).start();
  actor.send({ type: 'PING' });
  actor.send({ type: 'END' });
  return [ran.splice(0), actor.getSnapshot().value];
};
assert.deepEqual(await behaviour('json'), [['payment', 'ui'], 'refunded']);
assert.deepEqual(await behaviour('jsonb'), [['ui', 'payment'], 'closed']);
await database.close();
JS
echo 'as described'
