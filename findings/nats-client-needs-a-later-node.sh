#!/usr/bin/env bash
# @nats-io/transport-node 3.4.0 declares Node 18 or later, but pins @nats-io/nuid 3.0.0, which declares Node 22.
# Seen: ">= 18.0.0" and ">= 22.x". So npm warns on Node 20, and refuses to install it with --engine-strict.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . @nats-io/transport-node@3.4.0
node - <<'JS'
const assert = require('node:assert/strict');
const { readFileSync } = require('node:fs');
const engineOf = (name) => JSON.parse(readFileSync(`node_modules/@nats-io/${name}/package.json`)).engines.node;
assert.equal(engineOf('transport-node'), '>= 18.0.0');
assert.equal(engineOf('nuid'), '>= 22.x');
JS
echo 'as described'
