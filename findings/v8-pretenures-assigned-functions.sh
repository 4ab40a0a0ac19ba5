#!/usr/bin/env bash
# In Node 24.16.0, a function literal that is assigned to a property is allocated in the old generation, also with
# --no-allocation-site-pretenuring. All that it has captured then survives minor collections, although nothing refers to the
# function any more. The same function assigned through a constant keeps nothing. Seen for 100 calls that capture 80 kB each:
# "literal: 8 MB promoted, constant: 0 MB promoted". In a worker, one such assignment for each batch of steps doubled the
# promoted bytes. src/server/actors/executor/sandbox.ts and src/server/actors/model/xstate.ts avoid it.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
micromamba create -q -y -p "$folder/node" -c conda-forge nodejs=24.16.0 >/dev/null
"$folder/node/bin/node" --expose-gc --no-allocation-site-pretenuring --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import { getHeapSpaceStatistics } from 'node:v8';
const holder = { run: null };
const oldMb = () => getHeapSpaceStatistics().find((space) => space.space_name === 'old_space').space_used_size / 1e6;
function promotedMb(assign) {
  gc();
  const before = oldMb();
  for (let call = 0; call < 100; call += 1) {
    assign(new Array(10_000).fill(call));
    holder.run = null;
    gc({ type: 'minor' });
  }
  return Math.max(0, Math.round(oldMb() - before));
}
const literal = promotedMb((batch) => {
  holder.run = () => batch;
});
const constant = promotedMb((batch) => {
  const run = () => batch;
  holder.run = run;
});
console.log(`literal: ${literal} MB promoted, constant: ${constant} MB promoted`);
assert.ok(literal >= 7 && constant === 0);
JS
