#!/usr/bin/env bash
# tsx 4.23.15 on Node 20 sometimes calls `onImport` for a file only after the `import()` of that file has resolved.
# The reports come from the loader's thread through a message port, which the main thread reads independently.
# Seen: "late" within a few thousand imports on a busy machine. A list of loaded files can then lack the last one.
# A program that needs the complete list must therefore let the event loop turn twice before it reads it.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . tsx@4.23.15 node@20.20.2
echo 'export const answer: number = 42;' >leaf.mts
cat >main.mjs <<'JS'
import { register } from 'tsx/esm/api';
let reports = 0;
register({ onImport: (url) => (reports += Number(url.includes('leaf.mts'))) });
let verdict = 'never late';
for (let count = 1; count <= 20_000 && verdict !== 'late'; count += 1) {
  await import(`./leaf.mts?${count}`);
  const inTime = reports;
  if (inTime === count) continue;
  await new Promise((resolve) => setTimeout(resolve, 200));
  if (reports === count) verdict = 'late';
}
console.log(verdict);
JS
# Several processes keep the cores busy.
for number in 1 2 3 4; do node_modules/.bin/node main.mjs >"verdict.$number" & done
wait
grep -qx late verdict.*
echo 'as described'
