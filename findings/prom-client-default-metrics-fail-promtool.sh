#!/usr/bin/env bash
# The default metrics of prom-client 15.1.3 do not pass `promtool check metrics` (Prometheus 2.42.0, which must be installed).
# Three gauges have the suffix of counters. Seen: exit status 3, and for nodejs_active_handles_total,
# nodejs_active_requests_total and nodejs_active_resources_total: non-counter metrics should not have "_total" suffix.
# src/server/routes/metrics.ts removes them.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . prom-client@15.1.3
node -e "const p = require('prom-client'); p.collectDefaultMetrics(); p.register.metrics().then(console.log)" >metrics.txt
status=0
promtool check metrics <metrics.txt 2>problems.txt || status=$?
[[ $status -eq 3 ]]
[[ $(grep -c '^nodejs_active_.*_total non-counter metrics should not have "_total" suffix' problems.txt) -eq 3 ]]
echo 'as described'
