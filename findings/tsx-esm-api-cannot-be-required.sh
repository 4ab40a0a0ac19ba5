#!/usr/bin/env bash
# tsx 4.23.15 exports `tsx/esm/api` for `require`, too. On Node 20, the `register()` of that build looks for its hooks
# relative to the wrong file.
# Seen: ERR_MODULE_NOT_FOUND for tsx/dist/esm/api/esm/index.mjs. The same call works after `import`.
# A program that embeds tsx must therefore import the API, although `require` would load it faster.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . tsx@4.23.15 node@20.20.2
node_modules/.bin/node -e 'import("tsx/esm/api").then(({ register }) => void register())'
if node_modules/.bin/node -e 'require("tsx/esm/api").register()' 2>error; then exit 1; fi
grep -q 'Cannot find module .*esm/api/esm/index.mjs' error
echo 'as described'
