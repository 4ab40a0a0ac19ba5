import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const BENCHMARK = join(import.meta.dirname, '../../bench/mutants.ts');

/** A build whose `sim` exits with 2 for both mutants: with the verdict UNKNOWN for one, and with an error for the other. */
const CHECKOUT = {
  'examples/protocols/tiny.ts':
    'const next = (count: number) => count + 1;\nexport default protocol({ next });\n',
  'dist/testing.js': '',
  'dist/actorum.js': `
    const file = process.argv[3];
    if (file === 'tiny-0.mjs') console.log('{"valid":"unknown","failure":"it has never held"}');
    if (file === 'tiny-1.mjs') console.error('the build is out of date');
    process.exitCode = file === 'tiny.mjs' ? 0 : 2;`,
};

it('bench mutants does not count an error of sim as a noticed mutant', async () => {
  using checkout = mkdtempDisposableSync(join(tmpdir(), 'checkout-'));
  for (const [name, text] of Object.entries(CHECKOUT)) {
    mkdirSync(dirname(join(checkout.path, name)), { recursive: true });
    writeFileSync(join(checkout.path, name), text);
  }
  const options = ['--tools', 'sim', '--only', 'tiny:0,tiny:1', '--checkout', checkout.path];
  const { stdout } = await promisify(execFile)(process.execPath, [BENCHMARK, ...options]);

  expect(stdout).toMatch(/^\| sim \| tiny \| 1 \| 2 \| [\d.]+ \| {2}\| tiny:1 \|$/m);
});
