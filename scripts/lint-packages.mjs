// npm run lint:packages: checks the manifests and the types of both packages, as they would be published.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** npx fetches these on demand, which keeps them out of `npm ci`. */
const CHECKS = [
  ['publint@0.3.25', 'run', '--strict'],
  ['@arethetypeswrong/cli@0.18.5', '--profile=esm-only'],
];

const folder = mkdtempSync(join(tmpdir(), 'actorum-packages-'));
process.once('exit', () => rmSync(folder, { recursive: true }));

// Packing the first one builds both.
for (const source of ['.', './dist/actorum-client']) {
  const name = execFileSync('npm', ['pack', source, '--silent', '--pack-destination', folder], {
    encoding: 'utf8',
  });
  for (const check of CHECKS) {
    const { status } = spawnSync('npx', ['--yes', ...check, join(folder, name.trim())], { stdio: 'inherit' });
    if (status !== 0) process.exitCode = 1;
  }
}
