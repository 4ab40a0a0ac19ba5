#!/usr/bin/env bash
# msgpackr 1.12.1: two kinds of JSON values come back changed, without an error.
# A lone surrogate becomes U+FFFD, and a member named "__proto__" is renamed to "__proto_".
# src/core/wire/packing.ts therefore keeps the structure in JSON, and passes only long strings as bytes.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --ignore-scripts --prefix . msgpackr@1.12.1
node - <<'JS'
const assert = require('node:assert/strict');
const { pack, unpack } = require('msgpackr');
const padding = 'x'.repeat(100);
assert.equal(unpack(pack(`${padding}\udc80`)), `${padding}\ufffd`);
assert.equal(JSON.stringify(unpack(pack(JSON.parse('{"__proto__":1}')))), '{"__proto_":1}');
JS
echo 'as described'
