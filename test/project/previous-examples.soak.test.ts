import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

/** The examples of the previous release are programs that follow its documentation. They run on today's build. */

const { commit } = JSON.parse(readFileSync('test/server/formats/releases.json', 'utf8')).at(-1);
const listed = spawnSync('git', ['ls-tree', '-r', '--name-only', commit, 'examples'], { encoding: 'utf8' });
const FILES = listed.status === 0 ? listed.stdout.trim().split('\n') : [];
const [, NEWEST_CHANGES = ''] = readFileSync('CHANGELOG.md', 'utf8').split(/^## /m);

/** An example may break if the changelog's newest section names its file, in an upgrade step. */
const withoutStep = (files: readonly string[]) => files.filter((file) => !NEWEST_CHANGES.includes(file));

describe.skipIf(FILES.length === 0)('the examples of the previous release', () => {
  let folder: string;
  const run = (program: string, ...args: string[]) =>
    spawnSync(resolve(program), args, { cwd: folder, encoding: 'utf8' });

  beforeAll(() => {
    // Inside the package, their imports of `actorum` resolve to it.
    mkdirSync('store', { recursive: true });
    folder = resolve(mkdtempSync('store/examples-'));
    const archive = execFileSync('git', ['archive', commit, 'examples'], { maxBuffer: 2 ** 26 });
    execFileSync('tar', ['-x', '-C', folder], { input: archive });
    execFileSync(process.execPath, ['scripts/install-agent.mjs']);
    symlinkSync(resolve('examples/agent/node_modules'), join(folder, 'examples/agent/node_modules'));
  });
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  it.each([
    ['tsconfig.json', ['examples'], ['examples/agent', 'examples/app', 'examples/next/app']],
    ['scripts/tsconfig.pages.json', ['examples/agent'], ['examples/agent/node_modules']],
  ])('compile with the options of %s', (base, include, exclude) => {
    // tsc maps the package's own exports to its sources only for a project beside package.json.
    const config = `${folder.split('/').at(-1)}.tsconfig.json`;
    const within = (paths: string[]) => paths.map((path) => join(folder, path));
    writeFileSync(
      config,
      JSON.stringify({ extends: `./${base}`, include: within(include), exclude: within(exclude) }),
    );
    try {
      const { status, stdout } = run('node_modules/.bin/tsc', '-p', resolve(config));
      const broken = stdout.split('\n').filter((line) => /error TS/.test(line));
      expect(status === 0).toBe(broken.length === 0);
      expect(withoutStep(broken.map((line) => line.split('(')[0]!)), stdout).toEqual([]);
    } finally {
      rmSync(config);
    }
  });

  it.each(withoutStep(FILES.filter((file) => file.endsWith('.test.ts'))))('pass %s', (file) => {
    writeFileSync(join(folder, 'vitest.config.mjs'), 'export default { test: { testTimeout: 300_000 } };\n');
    const { status, stdout, stderr } = run('node_modules/.bin/vitest', 'run', file);
    expect(status, stdout + stderr).toBe(0);
  });

  it.each(withoutStep(FILES.filter((file) => /^examples\/protocols\/[\w-]+\.ts$/.test(file))))(
    'pass the simulator: %s',
    (file) => {
      const { status, stdout, stderr } = run(
        'dist/actorum.js',
        'sim',
        file,
        '--seed=1',
        '--test-count=10',
        '--jobs=1',
      );
      expect(status, stdout + stderr).toBe(0);
    },
  );
});
