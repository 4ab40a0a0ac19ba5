import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { NodeProcess } from '../../end-to-end/node-process.ts';
import { freePorts } from '../../support/ports.ts';

// A page of any site can send a POST to a port of this machine. Such a request once removed a member.

const PATIENCE = { timeout: 60_000 };

function start(...args: readonly string[]): NodeProcess {
  const program = new NodeProcess(args);
  onTestFinished(async () => {
    program.child.kill('SIGKILL');
    await program.exit();
  });
  return program;
}

/** @returns null if the server closes the connection without a response */
async function statusOf(url: string | URL, request: RequestInit = {}): Promise<number | null> {
  const response = await fetch(url, request).catch(() => null);
  await response?.body?.cancel();
  return response?.status ?? null;
}

it('serve and inspect refuse pages of other sites, and the live view needs its secret', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-pages-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [http, peers] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const node = start('serve', `--http=${http}`, `--listen=${peers}`, '--data-dir', directory);
  await expect.poll(() => statusOf(`http://${http}/ready`), PATIENCE).toBe(200);
  const headers = { origin: 'http://elsewhere.example' };
  const post = { method: 'POST', headers, body: '\n{"learners":["n2"]}\n' };
  expect(await statusOf(`http://${http}/members`, post)).toBe(403);
  expect(await statusOf(`http://${peers}/`, post)).toBeNull();
  await expect.poll(() => node.log, PATIENCE).toContain('it sent "POST / HTTP/1.1');

  const inspect = start('inspect', `http://${http}`);
  await expect.poll(() => inspect.log, PATIENCE).toContain(' shows ');
  const [view] = /http\S+/.exec(inspect.log) ?? [];
  expect(await statusOf(`${view}events`)).toBe(200);
  expect(await statusOf(`${view}events`, { headers })).toBe(403);
  // The events contain all values. The node itself shows them only to administrators.
  expect(await statusOf(new URL('/events', view))).toBe(404);
});
