#!/usr/bin/env bash
# createWebSocketInspector of @statelyai/inspect 0.7.2 reconnects 5 s after an error, but not after a close.
# So a receiver that restarts gets nothing more, and no error says so. Seen: one connection within 7 s of the close.
# src/tools/ui/inspect/stately.ts gives the library's createInspector a socket of its own, which reconnects.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . @statelyai/inspect@0.7.2 xstate@5.33.4 ws@8.23.4
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { createWebSocketInspector } from '@statelyai/inspect';
import { WebSocketServer } from 'ws';
const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
await once(server, 'listening');
let connections = 0;
server.on('connection', () => (connections += 1));
const inspector = createWebSocketInspector({ url: `ws://127.0.0.1:${server.address().port}` });
const [socket] = await once(server, 'connection');
inspector.actor('light');
await once(socket, 'message');
socket.close(1001);
await once(socket, 'close');
inspector.event('light', 'TIMER');
await setTimeout(7000);
assert.equal(connections, 1);
inspector.stop();
server.close();
JS
echo 'as described'
