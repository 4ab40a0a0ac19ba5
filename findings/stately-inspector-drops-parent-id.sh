#!/usr/bin/env bash
# inspector.actor(name, snapshot, { parentId }) of @statelyai/inspect 0.7.2 sends no parentId, although its types offer it.
# The source has `info?.parentId ?? typeof actorRef === 'string' ? undefined : …`, and `??` binds more tightly than `?`.
# src/tools/ui/inspect/stately.ts adds the parent in `serialize`.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . @statelyai/inspect@0.7.2 xstate@5.33.4 ws@8.23.4
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { createInspector } from '@statelyai/inspect';
const event = await new Promise((send) => createInspector({ send }).actor('child', undefined, { parentId: 'parent' }));
assert.equal(event.sessionId, 'child');
assert.equal(event.parentId, undefined);
JS
echo 'as described'
