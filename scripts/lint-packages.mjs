// npm run lint:packages: checks the manifests and the types of both packages, as they would be published.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';

/** npx fetches these on demand, which keeps them out of `npm ci`. */
const PUBLINT = ['--yes', 'publint@0.3.25', 'run', '--strict', '--level=warning'];
const ATTW = ['--yes', '@arethetypeswrong/cli@0.18.5', '--profile=esm-only'];
/** publint guesses the module format from the text. The executable is valid in both formats: see build.mjs. */
const FALSE_POSITIVE = 'pkg.bin.actorum is dist/actorum.js and is written in CJS';

const folder = mkdtempSync(join(tmpdir(), 'actorum-packages-'));
process.once('exit', () => rmSync(folder, { recursive: true }));

// Packing the first one builds both.
for (const source of ['.', './dist/actorum-client']) {
  const name = execFileSync('npm', ['pack', source, '--silent', '--pack-destination', folder], {
    encoding: 'utf8',
  });
  const tarball = join(folder, name.trim());
  if (!passesPublint(tarball)) process.exitCode = 1;
  if (spawnSync('npx', [...ATTW, tarball], { stdio: 'inherit' }).status !== 0) process.exitCode = 1;
}

function passesPublint(tarball) {
  const { status, stdout, stderr } = spawnSync('npx', [...PUBLINT, tarball], { encoding: 'utf8' });
  const findings = stripVTControlCharacters(stdout).match(/^\d+\. .*/gm) ?? [];
  const isExcused = findings.length === 1 && findings[0].includes(FALSE_POSITIVE);
  process.stdout.write(
    isExcused ? `publint reports only a known false positive: ${FALSE_POSITIVE}\n` : stdout + stderr,
  );
  return status === 0 || isExcused;
}
