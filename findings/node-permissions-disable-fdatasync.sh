#!/usr/bin/env bash
# Node 24.16.0 with --permission refuses fs.fdatasync, even if the process may read and write every file.
# Seen: "fdatasync API is disabled when Permission Model is enabled." A journal needs that call; see docs/durability.md.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
micromamba create -q -y -p "$folder/node" -c conda-forge nodejs=24.16.0 >/dev/null
node/bin/node --permission '--allow-fs-read=*' '--allow-fs-write=*' - <<'JS'
const assert = require('node:assert/strict');
const { fdatasync, openSync, writeSync } = require('node:fs');
const fd = openSync('journal', 'w');
writeSync(fd, 'entry');
fdatasync(fd, (error) => {
  console.log(error?.message);
  assert.match(String(error), /fdatasync API is disabled/);
});
JS
