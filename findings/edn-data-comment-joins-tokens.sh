#!/usr/bin/env bash
# edn-data 1.2.2: a comment that directly follows a token does not end that token.
# The vector of 1, a comment, a line break and 2 is read as [12]. By the EDN specification it is [1, 2].
# src/tools/histories/records.ts replaces each comment by a space.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . edn-data@1.2.2
node - <<'JS'
const assert = require('node:assert/strict');
const { parseEDNString } = require('edn-data');
assert.deepEqual(parseEDNString('[1; one\n2]'), [12]);
assert.deepEqual(parseEDNString('[1 ; one\n2]'), [1, 2]);
JS
echo 'as described'
