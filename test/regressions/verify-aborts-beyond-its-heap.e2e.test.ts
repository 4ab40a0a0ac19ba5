// `verify` keeps a history in memory, and did not watch its heap. V8 ended the process with a dump.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';

function verify(writes: number) {
  const folder = mkdtempSync(join(tmpdir(), 'verify-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'history.jsonl');
  const line = (type: string, i: number) =>
    `${JSON.stringify({ type, f: 'write', process: 0, value: [i % 10, [i, ...Array(100).fill([])]] })}\n`;
  writeFileSync(file, Array.from({ length: writes }, (_, i) => line('invoke', i) + line('ok', i)).join(''));
  const args = ['--max-old-space-size=64', 'dist/actorum.js', 'verify', '-w', 'lin-kv', file];
  return spawnSync(process.execPath, args, { encoding: 'utf8' });
}

it('refuses a history that does not fit into the heap, and checks one that does', () => {
  expect(verify(10_000)).toMatchObject({
    status: 2,
    stderr: expect.stringMatching(/heap limit of 64 MiB.*--max-old-space-size=256/),
  });
  expect(verify(500).status).toBe(0);
});
