// XState skips an action that has no implementation, and nothing compared the names when a node loaded its machines.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { startTestNode, type TestNode } from '../../../src/main/testing.ts';
import { startNode } from '../../../src/server/index.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { STEP_TIMEOUT_MS } from '../in-process.ts';
import { misspelt } from '../support/misspelt.ts';

ignoreStalls();

function startWith(actors: { misspelt: typeof misspelt } | URL) {
  const dataDir = mkdtempSync(join(tmpdir(), 'actorum-names-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  return startNode({ actors, dataDir, http: '127.0.0.1:0', stepTimeoutMs: STEP_TIMEOUT_MS } as never);
}

it.each([
  ['an embedded node', () => startWith({ misspelt })],
  ['a node with an executor', () => startWith(new URL('../support/misspelt.ts', import.meta.url))],
  ['a test node', () => startTestNode({ actors: { misspelt } })],
])('%s warns about an action without an implementation, and runs the machine', async (_name, start) => {
  const written = vi.spyOn(process.stderr, 'write').mockImplementation(() => true);
  onTestFinished(() => written.mockRestore());
  const node = (await start()) as TestNode<{ misspelt: typeof misspelt }>;
  try {
    expect(written.mock.calls.join()).toMatch(/"open".*the action "showTost".*"showToast"/);
    expect(await node.send('misspelt', 'a', { type: 'PAY' })).toMatchObject({ value: 'paid' });
  } finally {
    await node.stop();
  }
});
