#!/usr/bin/env bash
# devalue 6.0.4: for a custom type that contains itself, `parse` calls the reviver twice with the same object.
# At the first call, that object lacks the field of the cycle and all later fields. Seen: ["first"], then all three.
# A reviver that builds a new instance at each call gives two instances. src/server/actors/model/values.ts keeps one, and fills it again.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . devalue@6.0.4
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { parse, stringify } from 'devalue';
class Ring {}
const ring = new Ring();
Object.assign(ring, { first: 1, next: ring, last: 2 });
const calls = [];
const copy = parse(stringify(ring, { Ring: (one) => one instanceof Ring && { ...one } }), {
  Ring(fields) {
    calls.push(Object.keys(fields));
    return Object.assign(new Ring(), fields);
  },
});
assert.deepEqual(calls, [['first'], ['first', 'next', 'last']]);
assert.notEqual(copy.next, copy);
assert.equal(copy.next.last, undefined);
JS
echo 'as described'
