#!/usr/bin/env bash
# elkjs 0.12.1 can wrap a long layered graph into rows (wrapping.strategy MULTI_EDGE). If the edges have labels, one that
# skips some nodes can then miss its target. Seen: in a chain of 14 nodes, the edge from s0 to s5 ends at y = -323, above
# the whole graph, while s5 is at y = 114. No error is raised. Without labels, the same edge reaches s5.
# src/tools/ui/charts/draw/layout.ts checks each arrow. If one breaks, transitions that skip states are drawn as text.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --prefix . elkjs@0.12.1
node --input-type=module - <<'JS'
import assert from 'node:assert/strict';
import ELK from 'elkjs';
const ids = Array.from({ length: 14 }, (_, position) => `s${position}`);
async function findEnd(hasLabels) {
  const edge = (from, to) => ({
    id: from + to,
    sources: [from],
    targets: [to],
    labels: hasLabels ? [{ text: 'x', width: 40, height: 16 }] : [],
  });
  const { children, edges } = await new ELK().layout({
    id: 'root',
    layoutOptions: { 'elk.algorithm': 'layered', 'elk.layered.wrapping.strategy': 'MULTI_EDGE' },
    children: ids.map((id) => ({ id, width: 90, height: 30 })),
    edges: [...ids.slice(1).map((to, position) => edge(ids[position], to)), edge('s0', 's5')],
  });
  return { endY: edges.at(-1).sections.at(-1).endPoint.y, targetY: children[5].y };
}
assert.deepEqual(await findEnd(true), { endY: -323, targetY: 114 });
const { endY, targetY } = await findEnd(false);
assert.ok(endY >= targetY && endY <= targetY + 30);
JS
echo 'as described'
