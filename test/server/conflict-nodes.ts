import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { type EmbeddedNode, type NodeOptions, startNode } from '../../src/server/index.ts';
import { makeFastFolder } from '../support/fast-folder.ts';

/** A folder that is removed after the test. */
export function makeFolder(): string {
  const folder = makeFastFolder('actorum-conflict-');
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Starts a node of the conflict store in mode vv inside this process, and stops it after the test. */
export async function startConflictNode(options: NodeOptions = {}): Promise<EmbeddedNode> {
  const usual = { workload: 'lww-kv', mode: 'vv', http: '127.0.0.1:0', logLevel: 'error' } as const;
  const node = await startNode({ ...usual, dataDir: join(makeFolder(), 'data'), ...options });
  let stopped: Promise<void> | undefined;
  const stop = () => (stopped ??= node.stop());
  onTestFinished(stop);
  return { ...node, stop };
}
