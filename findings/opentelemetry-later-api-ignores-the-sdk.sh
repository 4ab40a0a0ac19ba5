#!/usr/bin/env bash
# @opentelemetry/api 1.10.0 does not see a tracer provider that a copy of 1.9.0 has registered, and reports nothing.
# Seen: the provider gets the calls of 1.9.0, and 1.10.0 returns a span that does not record. A library that depends on
# "^1.4.0" can get such a copy, because @opentelemetry/sdk-trace-node 2.12.2 accepts only versions below 1.10.0.
# package.json therefore has the API as a peer dependency.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . earlier@npm:@opentelemetry/api@1.9.0 later@npm:@opentelemetry/api@1.10.0
node - <<'JS'
const assert = require('node:assert/strict');
const [earlier, later] = [require('earlier'), require('later')];
const span = { isRecording: () => true };
earlier.trace.setGlobalTracerProvider({ getTracer: () => ({ startSpan: () => span }) });
assert.equal(earlier.trace.getTracer('a').startSpan('b').isRecording(), true);
assert.equal(later.trace.getTracer('a').startSpan('b').isRecording(), false);
JS
echo 'as described'
