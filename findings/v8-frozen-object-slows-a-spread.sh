#!/usr/bin/env bash
# In Node 20.20.2, a spread that has once copied a frozen object with integer keys stays slow for all later objects, also
# for those that are not frozen. Seen for 20,000 copies of up to 1,250 keys: 9 ms without freezing, and 1,299 ms
# if the first 100 are frozen.
# src/tools/monitor/change-detector.ts compares contexts for that reason, and does not freeze them.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
micromamba create -q -y -p "$folder/node" -c conda-forge nodejs=20.20.2 >/dev/null
"$folder/node/bin/node" --input-type=module - <<'JS'
import assert from 'node:assert/strict';
function cpuMs(copy, frozenCopies) {
  const before = process.cpuUsage();
  let registers = {};
  for (let step = 0; step < 20_000; step += 1) {
    registers = copy(step < frozenCopies ? Object.freeze(registers) : registers);
    registers[step >> 4] = { step };
  }
  return Math.round(process.cpuUsage(before).user / 1000);
}
const never = cpuMs((object) => ({ ...object }), 0);
const atFirst = cpuMs((object) => ({ ...object }), 100);
console.log(`never frozen: ${never} ms, the first 100 frozen: ${atFirst} ms`);
assert.ok(atFirst > 5 * never);
JS
