#!/usr/bin/env bash
# After collectDefaultMetrics({ register }), prom-client 15.1.3 keeps that registry in memory for the life of the process,
# with all that its other metrics refer to. Its observer of garbage collections cannot be stopped.
# Seen on Node 20.20.2: "plain: freed", "default metrics: kept".
# src/server/routes/metrics.ts collects the default metrics once, in a registry of their own.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . prom-client@15.1.3
cat >main.cjs <<'JS'
const { Registry, collectDefaultMetrics } = require('prom-client');
function create(withDefaults) {
  const register = new Registry();
  if (withDefaults) collectDefaultMetrics({ register });
  return new WeakRef(register);
}
const registries = { plain: create(false), 'default metrics': create(true) };
setTimeout(() => {
  gc();
  for (const [name, ref] of Object.entries(registries)) console.log(`${name}: ${ref.deref() ? 'kept' : 'freed'}`);
}, 100);
JS
[[ $(node --expose-gc main.cjs) == $'plain: freed\ndefault metrics: kept' ]]
echo 'as described'
