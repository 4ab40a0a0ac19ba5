#!/usr/bin/env bash
# lmdb 3.5.9: if a disk fills up in the middle of a write, the commit fails with EIO instead of ENOSPC. The caller cannot
# tell that from a failing device. Seen: "code 5: Input/output error, with 0 bytes available". The script needs Linux,
# and mounts a small tmpfs in a user namespace. src/core/storage/files/lmdb-engine.ts checks the free space after this error.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --ignore-scripts --prefix . lmdb@3.5.9
mkdir small
unshare --map-root-user --mount sh -c 'mount -t tmpfs -o size=1m tmpfs small && node -' <<'JS'
const assert = require('node:assert/strict');
const { statfsSync } = require('node:fs');
const { open } = require('lmdb');
const db = open({ path: 'small/data', encoding: 'binary', overlappingSync: false });
assert.throws(
  () => db.putSync('key', Buffer.alloc(2_000_000)),
  ({ code, message }) => {
    const { bavail, bsize } = statfsSync('small');
    console.log(`code ${code}: ${message}, with ${bavail * bsize} bytes available`);
    return code === 5 && bavail === 0;
  },
);
JS
