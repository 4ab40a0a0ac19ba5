#!/usr/bin/env bash
# pg 8.23.1 with pg-connection-string 2.14.1 reads three URLs of libpq differently, also with uselibpqcompat=true. Seen:
# - "?dbname=shop" is ignored, so the client would use the database that has the name of its user;
# - the path "/a%26b" names the database "a%26b", and not "a&b";
# - "sslrootcert=system" is read as a file, and fails with ENOENT.
# src/server/stores/postgres/url.ts handles all three itself.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . pg@8.23.1 pg-connection-string@2.14.1
env -u PGDATABASE node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import pg from 'pg';
const client = (rest) => new pg.Client(`postgres://ann@localhost${rest}uselibpqcompat=true`);
assert.equal(client('?dbname=shop&').database, 'ann');
assert.equal(client('/a%26b?').database, 'a%26b');
assert.throws(() => client('/shop?sslmode=verify-full&sslrootcert=system&'), { code: 'ENOENT' });
JS
echo 'as described'
