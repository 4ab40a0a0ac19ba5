#!/usr/bin/env bash
# pg 8.23.1 does not close its socket when a server asks for SCRAM and the client has no password. pool.connect() rejects
# with "client password must be a string", and pool.end() resolves, but the socket stays open. So the process lives until
# the server hangs up, which PostgreSQL does after authentication_timeout, a minute by default. Seen: "open after end: 1".
# src/server/stores/postgres/database.ts closes such a socket itself.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . pg@8.23.1
env -u PGPASSWORD node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
// The first two answers of a server with scram-sha-256 (PostgreSQL protocol, section "SASL Authentication").
const request = (code, text) => Buffer.from(`R\0\0\0${String.fromCharCode(8 + text.length)}\0\0\0${String.fromCharCode(code)}${text}`);
const open = new Set();
const server = createServer(async (socket) => {
  open.add(socket.on('close', () => open.delete(socket)));
  await once(socket, 'data');
  socket.write(request(10, 'SCRAM-SHA-256\0\0'));
  const [, nonce] = /r=(.*)/.exec(await once(socket, 'data'));
  socket.write(request(11, `r=${nonce}more,s=c2FsdA==,i=4096`));
}).listen(0, '127.0.0.1');
await once(server, 'listening');
const pool = new pg.Pool({ host: '127.0.0.1', port: server.address().port, user: 'ann' });
await assert.rejects(pool.connect(), /client password must be a string/);
await pool.end();
await sleep(2000);
console.log(`open after end: ${open.size}`);
assert.equal(open.size, 1);
process.exit();
JS
