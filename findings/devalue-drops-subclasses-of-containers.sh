#!/usr/bin/env bash
# devalue 6.0.4 refuses instances of unknown classes, but not those that extend Map, Set, Date or Array.
# It stores them as the base class, and drops their fields. Seen: a Map without the subclass and without its field.
# src/server/actors/model/values.ts refuses such values with their path.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . devalue@6.0.4
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { parse, stringify } from 'devalue';
assert.throws(() => stringify(new (class Point {})()), /non-POJOs/);
class Cache extends Map {
  capacity = 2;
}
const copy = parse(stringify(new Cache([['a', 1]])));
assert.equal(Object.getPrototypeOf(copy), Map.prototype);
assert.equal(copy.capacity, undefined);
assert.equal(copy.get('a'), 1);
for (const Base of [Set, Date, Array]) assert.equal(parse(stringify(new (class extends Base {})())).constructor, Base);
JS
echo 'as described'
