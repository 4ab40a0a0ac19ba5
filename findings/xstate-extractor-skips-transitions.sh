#!/usr/bin/env bash
# @xstate/machine-extractor 0.16.0, the parser of Stately's extension for VS Code, silently skips parts of a config.
# It finds no transitions in a constant list of the same file, nor in an object that is followed by `satisfies`.
# Each config in machines/ is one plain literal, which test/project/architecture.test.ts checks.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . @xstate/machine-extractor@0.16.0 xstate@4.38.3
node - <<'JS'
const assert = require('node:assert/strict');
const { extractMachinesFromFile } = require('@xstate/machine-extractor');
const findsTransition = (on) => {
  const source = `const LIST = [{ actions: 'greet' }] as const; createMachine({ id: 'a', on: ${on} });`;
  return JSON.stringify(extractMachinesFromFile(source).machines[0].toConfig()).includes('greet');
};
assert.equal(findsTransition("{ GO: [{ actions: 'greet' }] }"), true);
assert.equal(findsTransition('{ GO: LIST }'), false);
assert.equal(findsTransition("{ GO: [{ actions: 'greet' }] } satisfies object"), false);
JS
echo 'as described'
