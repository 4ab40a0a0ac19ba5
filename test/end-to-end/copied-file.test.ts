import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { soakOnly } from '../support/more.ts';

const INIT = '{"src":"c1","dest":"n1","body":{"type":"init","msg_id":1,"node_id":"n1","node_ids":["n1"]}}\n';

/** `dist/actorum.js` runs without the other files of the package. */
describe('actorum.js, copied to an empty folder,', () => {
  let folder = '';
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'copied-'));
    copyFileSync('dist/actorum.js', join(folder, 'actorum.js'));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  const run = (...args: readonly string[]) => {
    const { status, stdout, stderr } = spawnSync(process.execPath, [...args], {
      cwd: folder,
      input: INIT,
      encoding: 'utf8',
    });
    return { status, stdout, stderr };
  };

  it.each([
    ['a CommonJS file', 'commonjs'],
    ['an ES module', 'module'],
  ])('runs a node as %s', (_, type) => {
    writeFileSync(join(folder, 'package.json'), JSON.stringify({ type }));
    const { status, stdout, stderr } = run('actorum.js', 'node');
    expect([status, stderr]).toEqual([0, '']);
    expect(JSON.parse(stdout).body.type).toBe('init_ok');
  });

  it('runs our solution of a workload', () => {
    const generate = '{"src":"c1","dest":"n1","body":{"type":"generate","msg_id":2}}\n';
    const args = ['actorum.js', '--workload', 'unique-ids'];
    const { stdout } = spawnSync(process.execPath, args, { cwd: folder, input: INIT + generate });
    expect(String(stdout)).toContain('generate_ok');
  });

  type Need = [command: string, args: string[], missing: string];
  it.each<Need>([
    ['node --data-dir', ['node', '--data-dir', 'data'], 'lmdb'],
    ['sim', ['sim'], 'cli-sim.js'],
    ...soakOnly<Need[]>(
      ['test', ['test'], 'cli-test.js'],
      ['charts', ['charts', 'raft'], 'cli-charts.js'],
      ['lab', ['lab'], 'cli-lab.js'],
      ['inspect', ['inspect', 'run.jsonl'], 'cli-inspect.js'],
    ),
  ])('fails with one line that says what %s needs, and what to do', (_, args, missing) => {
    mkdirSync(join(folder, 'data'));
    const { status, stdout, stderr } = run('actorum.js', ...args);
    expect([status, stdout]).toEqual([2, '']);
    expect(stderr).toMatch(
      /^actorum: \S+ is not installed, and this command needs it; run actorum from its whole package .*\n$/,
    );
    expect(stderr).toContain(missing);
  });

  it('fails with one line when Node is too old', () => {
    const versions = "{ ...process.versions, node: '24.16.0' }";
    const older = `Object.defineProperties(process, { versions: { value: ${versions} }, version: { value: 'v24.16.0' } })`;
    writeFileSync(join(folder, 'older.cjs'), older);
    expect(run('-r', './older.cjs', 'actorum.js', 'node')).toEqual({
      status: 2,
      stdout: '',
      stderr:
        'actorum needs Node.js 26 or later, and this is v24.16.0: install a later one from https://nodejs.org\n',
    });
  });
});
