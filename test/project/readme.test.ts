import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { NodeProcess } from '../end-to-end/node-process.ts';
import { SOAK } from '../support/more.ts';
import { freePorts } from '../support/served-cluster.ts';

/** Runs all commands and programs of the README. Only `npm run soak` runs the long ones at full length. */

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const README = readFileSync(join(ROOT, 'README.md'), 'utf8');

/** The code blocks of a language. Commands are in blocks without one. */
function blocks(language: string): string[] {
  return [...README.matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)]
    .filter(([, name]) => name === language)
    .map(([, , text]) => text as string);
}

/** Runs a shell command to its end. A command that shows a page until Ctrl-C gets a SIGINT. */
function type(command: string, cwd: string): Promise<{ code: number | null; output: string }> {
  return new Promise((resolve, reject) => {
    const shell = spawn('bash', ['-c', command], { cwd, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
    let output = '';
    let interrupted = false;
    const onText = (text: string) => {
      output += text;
      if (interrupted || !output.includes('Ctrl-C')) return;
      interrupted = true;
      process.kill(-(shell.pid as number), 'SIGINT');
    };
    shell.stdout.setEncoding('utf8').on('data', onText);
    shell.stderr.setEncoding('utf8').on('data', onText);
    shell.on('error', reject).on('close', (code, signal) => {
      // The signal also ends the shell, which then has no exit code.
      resolve({ code: interrupted && signal === 'SIGINT' ? 0 : code, output });
    });
  });
}

/**
 * The command with fewer runs, and without the half second that npx needs. Its time limit stays: in two seconds with a
 * killed leader, too few operations may succeed for a verdict.
 */
function shortened(command: string): string {
  return command
    .replace(/--test-count \d+/, '--test-count 2 --jobs 1')
    .replace(/^npx actorum/, 'dist/actorum.js');
}

describe.concurrent('the README', () => {
  // A copy of the repository made of links, so that the commands write nothing into the real one.
  let clone = '';
  beforeAll(async () => {
    clone = mkdtempSync(join(tmpdir(), 'readme-'));
    for (const name of ['package.json', 'scripts', 'dist', 'node_modules', 'docs']) {
      symlinkSync(join(ROOT, name), join(clone, name));
    }
    writeFileSync(join(clone, 'order.ts'), blocks('ts')[0] ?? '');
    writeFileSync(join(clone, 'scenario.ts'), blocks('ts')[1] ?? '');
    // The first npx adds the package to npm's cache, which must not happen several times at once.
    expect((await type('npx actorum version', clone)).code).toBe(0);
  });
  afterAll(() => rmSync(clone, { recursive: true, force: true }));

  it.each(blocks(''))(
    'contains working commands: %s',
    async (block) => {
      for (const line of block.trim().split('\n')) {
        const { code, output } = await type(SOAK ? line : shortened(line), clone);
        expect([code, output], line).toEqual([0, expect.not.stringContaining('no properties')]);
      }
    },
    600_000,
  );

  it('contains a machine of 15 lines that survives a kill', async ({ onTestFinished }) => {
    const [machine = ''] = blocks('ts');
    expect(machine.trim().split('\n')).toHaveLength(15);
    const [port] = await freePorts(1);
    const start = async () => {
      const options = [
        `--actors=${clone}/order.ts`,
        `--data-dir=${clone}/orders`,
        `--http=127.0.0.1:${port}`,
      ];
      const node = new NodeProcess(['serve', ...options]);
      onTestFinished(() => void node.child.kill('SIGKILL'));
      await vi.waitUntil(() => node.output.join().includes('is ready'), { timeout: 100_000 });
      return node;
    };
    const first = await start();
    const [, path, body = ''] = /^curl http:\S+?(\/actors\S+) -d '(.*)'$/m.exec(README) ?? [];
    await fetch(`http://127.0.0.1:${port}${path}`, { method: 'POST', body });
    first.child.kill('SIGKILL');
    await first.exit();
    await start();
    const order = await (await fetch(`http://127.0.0.1:${port}${path}`)).json();
    expect(order).toMatchObject({ value: 'paid', context: { amount: 5 }, timers: [{}] });
  });
});
