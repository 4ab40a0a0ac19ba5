#!/usr/bin/env bash
# postgres.js 3.4.12 and 4.4.0: the result of a query is a subclass of Array, whose "count" and "command" no copy keeps.
# Version 3 has them as own fields that are not enumerable, and version 4 as accessors of the prototype.
# Seen for a result of one row: "count" is 1, and undefined after structuredClone. Object.hasOwn is true, and then false.
# src/server/actors/model/rows.ts stores both forms.
set -euo pipefail
folder=$(mktemp -d)
chmod 777 "$folder"
cd "$folder"
# PostgreSQL does not run as root.
as=()
if [ "$(id -u)" = 0 ]; then as=(setpriv --reuid 65534 --regid 65534 --clear-groups); fi
trap '"${as[@]}" env/bin/pg_ctl -D data -s -m immediate stop; rm -rf "$folder"' EXIT
micromamba create -y -q -p "$folder/env" -c conda-forge postgresql=18.6 nodejs=24.16.0 >/dev/null
npm install --silent --prefix . three@npm:postgres@3.4.12 four@npm:postgres@4.4.0
"${as[@]}" env/bin/initdb -D data -U admin -A trust --no-locale --no-sync >/dev/null
"${as[@]}" env/bin/pg_ctl -D data -s -w -l log -o "-h '' -k $folder" start
env/bin/node --input-type=module <<'JS'
import assert from 'node:assert/strict';
for (const [name, isOwn] of [['three', true], ['four', false]]) {
  const { default: postgres } = await import(name);
  const sql = postgres({ host: process.cwd(), user: 'admin', database: 'postgres' });
  const rows = await sql`select 1 as id`;
  await sql.end();
  assert.deepEqual([rows.count, structuredClone(rows).count, Object.keys(rows)], [1, undefined, ['0']]);
  assert.equal(Object.hasOwn(rows, 'count'), isOwn);
}
console.log('as described');
JS
