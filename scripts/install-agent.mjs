// Installs the packages of examples/agent, unless they are up to date. That example has its own package.json, because
// nothing else needs the AI SDK.
// Usage: node scripts/install-agent.mjs. Vitest runs the default export before the tests that need the example.
import { execSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const EXAMPLE = join(ROOT, 'examples/agent');
const ACTORUM = join(EXAMPLE, 'node_modules/actorum');

const modifiedMs = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;

export default function installAgent() {
  const installedMs = modifiedMs(join(EXAMPLE, 'node_modules/.package-lock.json'));
  if (installedMs < modifiedMs(join(EXAMPLE, 'package-lock.json')))
    execSync('npm ci --no-audit --loglevel=error', { cwd: EXAMPLE, stdio: 'inherit' });

  // Other examples import `actorum` through the root package.json, which this one's hides. A link to the root itself
  // would be a cycle for every program that lists the files of examples/.
  if (!existsSync(ACTORUM)) {
    mkdirSync(ACTORUM);
    symlinkSync('../../../../dist', join(ACTORUM, 'dist'), 'junction');
  }
  copyFileSync(join(ROOT, 'package.json'), join(ACTORUM, 'package.json'));
}

if (process.argv[1] === fileURLToPath(import.meta.url)) installAgent();
