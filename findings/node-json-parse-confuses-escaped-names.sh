#!/usr/bin/env bash
# Node 24.16.0 and 26.10.0: JSON.parse can give an object the field name of an object that it has parsed earlier.
# Seen: after {"a":0,"\\":0}, the text {"a":0,"\n":0} has a backslash as its second name. Node 20.20 is right.
# The earlier name must equal the start of the later one's source text. `fromJson` in machines/json.ts avoids this.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
for version in 24.16.0 26.10.0; do
  micromamba create -q -y -p "$folder/$version" -c conda-forge "nodejs=$version" >/dev/null
  "$version/bin/node" - <<'JS'
const assert = require('node:assert/strict');
const earlier = JSON.parse(String.raw`{"a":0,"\\":0}`);
assert.deepEqual(Object.keys(JSON.parse(String.raw`{"a":0,"\n":0}`)), Object.keys(earlier));
JS
done
echo 'as described'
