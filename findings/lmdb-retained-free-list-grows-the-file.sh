#!/usr/bin/env bash
# lmdb 3.5.9: while the list of free pages in memory is longer than `maxFreeSpaceToLoad` and no longer than
# `maxFreeSpaceToRetain`, pages that later commits free are not reused. Overwriting the same 10 MB of large values then
# keeps growing a fragmented file. The defaults have the same ratio of 2 to 3.
# Seen: "retaining 7500: +391 MB, retaining 5000: +15 MB". src/core/storage/files/lmdb-engine.ts sets both to one value.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --ignore-scripts --prefix . lmdb@3.5.9
node - <<'JS'
const assert = require('node:assert/strict');
const { rmSync, statSync } = require('node:fs');
const { open } = require('lmdb');
async function measureGrowth(maxFreeSpaceToRetain) {
  const options = { encoding: 'binary', noSync: true, overlappingSync: false };
  const db = open({ path: 'data', ...options, maxFreeSpaceToLoad: 5000, maxFreeSpaceToRetain });
  const commit = (count, perCommit, change) => {
    for (let first = 0; first < count; first += perCommit) {
      db.transactionSync(() => {
        for (let i = first; i < first + perCommit; i += 1) change(i);
      });
    }
    return statSync('data/data.mdb').size >> 20;
  };
  commit(60_000, 500, (i) => db.putSync(i, Buffer.alloc(3000)));
  const before = commit(30_000, 500, (i) => db.removeSync(2 * i));
  const after = commit(4000, 20, (i) => db.putSync(1e6 + (i % 100), Buffer.alloc(100_000)));
  await db.close();
  rmSync('data', { recursive: true });
  return after - before;
}
(async () => {
  const more = await measureGrowth(7500);
  const same = await measureGrowth(5000);
  console.log(`retaining 7500: +${more} MB, retaining 5000: +${same} MB`);
  assert.ok(more > 300 && same < 30);
})();
JS
