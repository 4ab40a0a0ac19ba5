import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { transformSync } from 'esbuild';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

/** An example in the guide, which readers are told to copy. The others are for vitest. */
function exampleInTheGuide(subject = 'turnstile'): string {
  const guide = readFileSync(join(ROOT, 'docs/reference/paths.md'), 'utf8');
  const codes = [...guide.matchAll(/^```ts\n([\s\S]*?)^```$/gm)].map(([, code]) => code);
  const example = codes.find((code) => code?.includes("from 'node:test'") && code.includes(subject));
  if (example === undefined) throw new Error('docs/reference/paths.md should have an example for node:test');
  return example;
}

describe('the example in docs/reference/paths.md', () => {
  let project: string;

  beforeEach(() => {
    // A separate project that has installed only the package, xstate and fast-check.
    project = mkdtempSync(join(tmpdir(), 'actorum-example-'));
    mkdirSync(join(project, 'node_modules'));
    symlinkSync(ROOT, join(project, 'node_modules', 'actorum'));
    for (const name of ['xstate', 'fast-check']) {
      symlinkSync(join(ROOT, 'node_modules', name), join(project, 'node_modules', name));
    }
  });

  afterEach(() => rmSync(project, { recursive: true }));

  function run(source: string) {
    const { code } = transformSync(source, { loader: 'ts' });
    writeFileSync(join(project, 'turnstile.test.mjs'), code);
    return spawnSync(process.execPath, ['turnstile.test.mjs'], { cwd: project, encoding: 'utf8' });
  }

  it('passes unchanged with the built package', () => {
    const { status, stdout } = run(exampleInTheGuide());
    expect(stdout).toContain('turnstile | 3 of 3 | 3 of 3 | 0 of 0');
    expect(status, stdout).toBe(0);
  });

  it('tests the node of a protocol, and finds a wrong reply', () => {
    const source = readFileSync(join(ROOT, 'examples/protocols/two-phase-commit.ts'), 'utf8');
    const write = (name: string, text: string) =>
      writeFileSync(join(project, `${name}.mjs`), transformSync(text, { loader: 'ts' }).code);
    const runWith = (mine: string) => {
      write('two-phase-commit', source);
      write('my-commit', mine);
      return run(exampleInTheGuide('twoPhaseCommit').replaceAll("-commit.ts';", "-commit.mjs';"));
    };
    const correct = runWith(source);
    expect(correct.status, correct.stdout).toBe(0);
    const { status, stdout } = runWith(
      source.replace("reply({ type: 'abort' })", "reply({ type: 'commit' })"),
    );
    expect(status).toBe(1);
    expect(stdout).toMatch(/inquire \{"src":"n\d"\}.*their messages at \[0\]\.body\.type/s);
  });

  it('fails if its chart is wrong, and prints the events before the failure', () => {
    const { status, stdout } = run(exampleInTheGuide().replace("push: 'locked', ", "push: 'unlocked', "));
    expect(status).toBe(1);
    expect(stdout).toContain('{"type":"coin"}');
    expect(stdout).toContain('{"type":"push"}');
  });
});
