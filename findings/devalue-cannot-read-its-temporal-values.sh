#!/usr/bin/env bash
# devalue 6.0.4 writes the values of temporal-polyfill 1.0.9, because it goes by their Symbol.toStringTag. It reads them
# only through a global Temporal. Seen: stringify succeeds, and parse throws "ReferenceError: Temporal is not defined".
# src/server/actors/model/temporal.ts stores a value only if it can find its class again.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . devalue@6.0.4 temporal-polyfill@1.0.9
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { parse, stringify } from 'devalue';
import { Temporal } from 'temporal-polyfill';
// Later versions of Node have the global.
delete globalThis.Temporal;
const text = stringify(Temporal.PlainDate.from('2027-01-31'));
assert.equal(text, '[["Temporal.PlainDate","2027-01-31"]]');
assert.throws(() => parse(text), { name: 'ReferenceError', message: 'Temporal is not defined' });
JS
echo 'as described'
