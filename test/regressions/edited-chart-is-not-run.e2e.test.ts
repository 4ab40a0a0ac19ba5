// In a clone, commands ran the old dist/ after an edit of the sources, and so passed a broken chart.
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, expect, it } from 'vitest';

const clone = mkdtempSync(join(tmpdir(), 'actorum-clone-'));
afterAll(() => rmSync(clone, { recursive: true, force: true }));

function actorum(line: string) {
  const args = ['dist/actorum.js', ...line.split(' ')];
  return spawnSync(process.execPath, args, { cwd: clone, encoding: 'utf8', input: '' });
}

it('a node warns about an edited chart, and the simulator rebuilds it', () => {
  const sources = [
    'machines',
    'src',
    'examples/protocols',
    'scripts',
    'docs/charts',
    'package.json',
    'tsconfig.json',
  ];
  for (const path of [...sources, 'dist/actorum.js', 'dist/sources.json'])
    cpSync(path, join(clone, path), { recursive: true });
  symlinkSync(resolve('node_modules'), join(clone, 'node_modules'));
  // The copies have new times, but the same contents.
  expect(actorum('node').stderr).not.toContain('out of date');

  const chart = join(clone, 'machines/raft/raft.machine.ts');
  writeFileSync(
    chart,
    readFileSync(chart, 'utf8').replace("'recordVote', 'persistHardState',", "'recordVote',"),
  );
  const node = actorum('node');
  expect(node.stderr).toMatch(/raft\.machine\.ts has changed.*npm run build/);
  expect(node.stdout).toBe('');

  const sim = actorum('sim --seed 1 --nodes 3 --nemesis none --time-limit 2 --no-shrink');
  expect(sim.stdout).toMatch(/^FAILED: .*durable\. n\d sends n\d its vote\.response .* no vote/m);
  expect(actorum('node').stderr).not.toContain('out of date');
});
