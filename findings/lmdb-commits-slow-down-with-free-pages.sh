#!/usr/bin/env bash
# lmdb 3.5.9: after many scattered deletions, ordinary commits take more than twice as much CPU time as with a lower
# `maxFreeSpaceToLoad`, an option that the README does not mention. The time goes into insertions in the sorted list of
# free pages. Seen: "default: 48 ms a commit, limited: 20 ms". The script needs 1 GB of disk space.
# src/core/storage/files/lmdb-engine.ts sets the option.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --ignore-scripts --prefix . lmdb@3.5.9
node - <<'JS'
const assert = require('node:assert/strict');
const { rmSync } = require('node:fs');
const { open } = require('lmdb');
const KEYS = 200_000;
async function measure(options) {
  const db = open({ path: 'data', encoding: 'binary', noSync: true, overlappingSync: false, ...options });
  const commit = (commits, change) => {
    for (let number = 0; number < commits; number += 1) {
      db.transactionSync(() => {
        db.put(`log ${number % 10}`, Buffer.alloc(200_000));
        for (let i = 0; i < 1000; i += 1) change();
      });
    }
  };
  let [added, removed] = [0, 0];
  const add = () => db.put(added++, Buffer.alloc(2100));
  const remove = () => db.remove((removed++ * 7919) % KEYS);
  commit(KEYS / 1000, add);
  commit(70, remove);
  const start = process.cpuUsage();
  commit(40, () => [remove(), add()]);
  const ms = Math.round(process.cpuUsage(start).user / 40_000);
  await db.close();
  rmSync('data', { recursive: true });
  return ms;
}
(async () => {
  const usual = await measure({});
  const limited = await measure({ maxFreeSpaceToLoad: 5000, maxFreeSpaceToRetain: 7500 });
  console.log(`default: ${usual} ms a commit, limited: ${limited} ms`);
  assert.ok(usual > 1.5 * limited);
})();
JS
