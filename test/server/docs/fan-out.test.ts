import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { ownNodes } from '../own-nodes.ts';

const MACHINE = readFileSync('examples/fan-out/batch.ts', 'utf8');
const CLIENT = readFileSync('examples/fan-out/run.ts', 'utf8');
const [, OUTPUT = ''] =
  /^```text\n(a\.png.*?)^```$/ms.exec(readFileSync('examples/fan-out/README.md', 'utf8')) ?? [];

/** Leaves out progress, whose delivery is not guaranteed. */
const listResults = (output: string) =>
  output
    .split('\n')
    .filter((line) => !line.endsWith('%'))
    .toSorted();

it('the fan-out tutorial prints the results that its page shows', async () => {
  const project = mkdtempSync(join(tmpdir(), 'fan-out-'));
  onTestFinished(() => rmSync(project, { recursive: true }));
  for (const name of ['package.json', 'dist', 'node_modules'])
    symlinkSync(resolve(name), join(project, name));
  writeFileSync(join(project, 'batch.ts'), MACHINE);
  const { batch } = await import(join(project, 'batch.ts'));
  const { urls } = await ownNodes({ batch });
  const client = CLIENT.replace("'http://127.0.0.1:7070'", `'${urls[0]}', { deadlineMs: 100_000 }`);
  writeFileSync(join(project, 'run.ts'), client);

  const { stdout } = await promisify(execFile)(process.execPath, ['--import=tsx', 'run.ts'], {
    cwd: project,
  });
  expect(listResults(stdout)).toEqual(listResults(OUTPUT));
});
