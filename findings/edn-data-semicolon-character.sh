#!/usr/bin/env bash
# edn-data 1.2.2: the character literal for a semicolon begins a comment.
# The vector of that character, 1, a line break and 2 is read as the one character "2". Clojure prints characters so.
# src/tools/histories/records.ts rewrites a literal of one character as a string.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . edn-data@1.2.2
node - <<'JS'
const assert = require('node:assert/strict');
const { parseEDNString } = require('edn-data');
assert.deepEqual(parseEDNString('[\\; 1\n2]'), [{ char: '2' }]);
assert.deepEqual(parseEDNString('[\\a 1\n2]'), [{ char: 'a' }, 1, 2]);
JS
echo 'as described'
