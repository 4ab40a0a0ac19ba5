#!/usr/bin/env bash
# edn-data 1.2.2: an integer without the suffix N becomes a double, although EDN expects 64 bits.
# 9007199254740993 is read as 9007199254740992. Clojure prints a long without N, so two different ids can become equal.
# src/tools/histories/records.ts keeps the digits of such integers.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . edn-data@1.2.2
node - <<'JS'
const assert = require('node:assert/strict');
const { parseEDNString } = require('edn-data');
assert.deepEqual(parseEDNString('[9007199254740992 9007199254740993]'), [2 ** 53, 2 ** 53]);
assert.equal(parseEDNString('9007199254740993N'), 9007199254740993n);
JS
echo 'as described'
