// npx passes SIGTERM to the shell in which it runs a command. dash exits without passing it on, and the node ran on.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { BUNDLE } from '../../end-to-end/node-process.ts';

it('a node stops gracefully when the shell of npx has ended', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'actorum-npx-'));
  const command = [process.execPath, BUNDLE, 'serve', '--http=127.0.0.1:0', '--log-level=info'];
  const env = { ...process.env, npm_lifecycle_script: 'actorum' };
  const shell = spawn('sh', ['-c', '"$@"; true', 'sh', ...command], { cwd, env, detached: true });
  onTestFinished(() => {
    if (!shell.stderr.readableEnded) process.kill(-shell.pid!, 'SIGKILL');
    rmSync(cwd, { recursive: true });
  });
  const log = text(shell.stderr);
  await once(shell.stdout, 'data');
  shell.kill('SIGTERM');
  expect(await log).toContain('stopped');
});
