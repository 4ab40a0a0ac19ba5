import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';

/** Each function builds a package in a new folder, and returns the path of the tarball. */

const COPIED = ['package.json', 'tsconfig.json', 'src', 'machines', 'scripts', 'docs', 'examples'];

/** Packs a copy of this source tree, because `npm pack` would replace `dist/` while it may be in use. */
export function packSourceTree(folder: string): string {
  for (const name of COPIED)
    cpSync(name, join(folder, name), { recursive: true, filter: (path) => !path.endsWith('node_modules') });
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'));
  return buildAndPack(folder);
}

/** Whether this copy of the sources has the commit. A shallow clone may lack it. */
export function hasCommit(commit: string): boolean {
  return spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`]).status === 0;
}

/** Packs a commit, built with the packages of its own lock file. */
export function packCommit(commit: string, folder: string): string {
  mkdirSync(folder);
  execFileSync('git', ['archive', `--output=${folder}.tar`, commit]);
  execFileSync('tar', ['-xf', `${folder}.tar`, '-C', folder]);
  execFileSync('npm', ['ci', '--ignore-scripts', '--no-audit', '--prefer-offline'], { cwd: folder });
  return buildAndPack(folder);
}

function buildAndPack(folder: string): string {
  const run = (command: string, ...args: string[]) =>
    execFileSync(command, args, { cwd: folder, encoding: 'utf8' });
  // The script `prepare` would also build the types, which take most of the time.
  run('npm', 'pkg', 'delete', 'scripts');
  run(process.execPath, 'scripts/build.mjs', '--no-types');
  return join(folder, run('npm', 'pack', '--silent').trim());
}
