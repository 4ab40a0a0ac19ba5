import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect } from 'actorum/client';
import { startNode } from 'actorum/node';
import { onTestFinished } from 'vitest';
import type { AnyStateMachine } from 'xstate';

/** Starts a node that lasts until the end of the test, and returns a client of it. */
export async function testNode(actors: { readonly [type: string]: AnyStateMachine }) {
  const dataDir = mkdtempSync(join(tmpdir(), 'actorum-example-'));
  const node = await startNode({ dataDir, http: '127.0.0.1:0', actors });
  const cluster = connect([node.url], { deadlineMs: 60_000 });
  onTestFinished(async () => {
    await cluster.close();
    await node.stop();
    rmSync(dataDir, { recursive: true });
  });
  return cluster;
}
