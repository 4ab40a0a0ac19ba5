// Installs the packages of a folder that has its own package.json, unless they are up to date.
// Usage: node scripts/install-folder.mjs FOLDER
import { execSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, statSync, symlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));

const modifiedMs = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;

/** @param {string} path from the root of the repository */
export function installFolder(path) {
  const folder = join(ROOT, path);
  const installedMs = modifiedMs(join(folder, 'node_modules/.package-lock.json'));
  if (installedMs < modifiedMs(join(folder, 'package-lock.json')))
    execSync('npm ci --no-audit --loglevel=error', { cwd: folder, stdio: 'inherit' });

  // Other folders import `actorum` through the root package.json, which this one's hides. A link to the root itself
  // would be a cycle for every program that lists files.
  const actorum = join(folder, 'node_modules/actorum');
  if (!existsSync(actorum)) {
    mkdirSync(actorum);
    symlinkSync(relative(actorum, join(ROOT, 'dist')), join(actorum, 'dist'), 'junction');
  }
  copyFileSync(join(ROOT, 'package.json'), join(actorum, 'package.json'));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) installFolder(process.argv[2]);
