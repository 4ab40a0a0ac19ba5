#!/usr/bin/env bash
# In Node 20.20.2, an ES module imports CommonJS that throws. The program catches the rejection of its `import()`.
# Seen: "caught", and then "unhandled" for the same error, which ends a process without a handler. Node 24.16 prints only "caught".
# src/core/host/load-module.ts therefore keeps its handler for one more turn after a module has failed.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . node@20.20.2
echo 'throw new Error("failed");' >inner.cjs
echo 'import "./inner.cjs";' >outer.mjs
cat >main.mjs <<'END'
process.on('unhandledRejection', () => console.log('unhandled'));
await import('./outer.mjs').catch(() => console.log('caught'));
END
test "$(node_modules/.bin/node main.mjs | xargs)" = 'caught unhandled'
echo 'as described'
