import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, expect, it } from 'vitest';
import { COMPILER_FLAGS } from '../../src/core/platform/compilers.ts';
import { encode } from '../../src/core/wire/codec.ts';
import { BUNDLE } from './node-process.ts';

// What only a node's own process shows: its file descriptors, and its flags of V8.

const root = mkdtempSync(join(tmpdir(), 'actorum-stdio-'));
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** Their lines span the chunks of a pipe, and their replies exceed what the node buffers. */
const ECHOES = Array.from({ length: 60 }, (_, index) => `${index}é`.repeat(20_000));
const INPUT = [
  { type: 'init', node_id: 'n1', node_ids: ['n1'] },
  ...ECHOES.map((echo) => ({ type: 'echo', echo })),
]
  .map((body, index) => encode('c1', 'n1', { ...body, msg_id: index }))
  .join('\n');

function expectAllEchoes(output: string): void {
  const echoes = output
    .trimEnd()
    .split('\n')
    .slice(1)
    .map((line) => JSON.parse(line).body.echo);
  // A difference would take too long to print.
  expect(echoes.join() === ECHOES.join()).toBe(true);
}

it('a node reads a file', () => {
  writeFileSync(join(root, 'input'), INPUT);
  const file = openSync(join(root, 'input'), 'r');
  const { stdout, status } = spawnSync(process.execPath, [BUNDLE], { stdio: [file], maxBuffer: 2 ** 30 });
  closeSync(file);
  expectAllEchoes(stdout.toString());
  expect(status).toBe(0);
});

it('a node loses nothing from a pipe while it waits for a slow reader', async () => {
  const child = spawn(process.execPath, [BUNDLE]);
  const closed = once(child, 'close');
  child.stdin.end(INPUT);
  await once(child.stdout, 'readable');
  await new Promise((resolve) => setTimeout(resolve, 300));
  expect(child.stdin.writableFinished, 'the node has stopped reading').toBe(false);
  expectAllEchoes(await text(child.stdout));
  expect(await closed).toEqual([0, null]);
});

it('a node ends quietly when its reader closes the pipe', async () => {
  const child = spawn(process.execPath, [BUNDLE]);
  const closed = once(child, 'close');
  child.stdin.on('error', () => {}).write(INPUT);
  await once(child.stdout, 'readable');
  child.stdout.destroy();
  expect(await text(child.stderr)).toBe('');
  expect(await closed).toEqual([0, null]);
});

it('V8 knows the flags for its compilers', () => {
  const known = execFileSync(process.execPath, ['--v8-options'], { encoding: 'utf8' });
  for (const flag of COMPILER_FLAGS) expect(known).toContain(`  ${flag.split('=')[0]} (`);
});
