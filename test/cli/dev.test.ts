import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { NodeProcess } from '../end-to-end/node-process.ts';
import { SOAK } from '../support/more.ts';

const PATIENT = { timeout: 100_000, interval: 50 };

const machine = (from: string) => `import { assign, createMachine } from 'xstate';
import { STEP } from '${from}';
export const counter = createMachine({
  id: 'counter',
  context: { total: 0 },
  initial: 'open',
  states: {
    open: { on: { ADD: { actions: assign({ total: ({ context }) => context.total + STEP }) } }, after: { 1209600000: 'closed' } },
    closed: {},
  },
});
`;

function project() {
  const folder = mkdtempSync(join(tmpdir(), 'actorum-dev-'));
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'));
  mkdirSync(join(folder, 'lib'));
  // As editors do.
  const save = (name: string, text: string) => {
    writeFileSync(join(folder, 'draft'), text);
    renameSync(join(folder, 'draft'), join(folder, name));
  };
  const start = (file: string) => {
    const dev = new NodeProcess([
      'dev',
      join(folder, file),
      '--http=127.0.0.1:0',
      `--data-dir=${folder}/data`,
    ]);
    let output = '';
    dev.child.stdout.on('data', (text) => (output += text));
    onTestFinished(async () => {
      dev.child.kill('SIGTERM');
      await dev.exit();
      rmSync(folder, { recursive: true, force: true });
    });
    return { dev, output: () => output };
  };
  return { save, start };
}

// It starts five processes one after the other, and each compiles the machine.
it('reloads when an import changes, keeps actors and timers, and outlasts a syntax error', {
  timeout: 400_000,
}, async () => {
  const { save, start } = project();
  // Node loads this file itself, and the loader of TypeScript does not list it.
  save('lib/step.mjs', 'export const STEP = 1;');
  save('counter.ts', machine('./lib/step.mjs'));
  const { dev, output } = start('counter.ts');
  await expect.poll(output, PATIENT).toContain('Ctrl-C');
  const [, url] = /Console +(\S+)\/ui\//.exec(output()) ?? [];
  const post = async (path: string, body: object) => {
    const answer = await fetch(`${url}/actors/counter/${path}`, {
      method: 'POST',
      body: JSON.stringify(body),
    });
    expect(answer.status).toBe(200);
    return (await answer.json()) as { value: string; context: { total: number } };
  };
  const add = async () => (await post('a', { type: 'ADD' })).context.total;
  const problem = async () =>
    decodeURIComponent((await fetch(`${url}/charts`)).headers.get('actorum-problem') ?? '');
  expect(await add()).toBe(1);

  save('counter.ts', `${machine('./lib/step.mjs')} const = ;`);
  await expect.poll(() => dev.log, PATIENT).toMatch(/counter\.ts:12:\d+[\s\S]*The previous code runs on/);
  expect(await problem()).toContain('counter.ts:12');
  expect(await add()).toBe(2);

  if (SOAK) {
    // XState itself accepts this until an actor starts.
    save('counter.ts', machine('./lib/step.mjs').replace("initial: 'open'", "initial: 'opne'"));
    await expect
      .poll(problem, PATIENT)
      .toContain('"opne" of counter does not exist; its states are open, closed');
  }

  const hook = "export const authorize = ({ action }) => action !== 'count';";
  save('counter.ts', machine('./lib/step.mjs') + hook);
  const [, token] = await vi.waitUntil(
    () => /Reloaded counter.*\nConsole .*#token=(\S+)/.exec(output()),
    PATIENT,
  );
  expect(await problem()).toBe('');
  const count = async (bearer = '') =>
    (await fetch(`${url}/actors/counter?count=true`, { headers: { authorization: `Bearer ${bearer}` } }))
      .status;
  expect([await count('wrong'), await count(token)]).toEqual([403, 200]);

  // No request fails during a reload, and each counts once.
  save('lib/step.mjs', 'export const STEP = 1_000_000;');
  let [total, sent] = [2, 0];
  for (; total < 1_000_000; sent += 1) {
    total = await add();
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  expect(total).toBe(1_000_000 + sent + 1);

  if (SOAK) {
    const [, pid] = await vi.waitUntil(
      () => /Reloaded[\s\S]*Reloaded.* process (\d+)/.exec(output()),
      PATIENT,
    );
    process.kill(Number(pid), 'SIGKILL');
    await expect.poll(() => output().match(/Reloaded/g), PATIENT).toHaveLength(3);
  }
  expect((await post('a/fire', {})).value).toBe('closed');
  dev.child.kill('SIGINT');
  expect(await dev.exit()).toBe(0);
});

it.runIf(SOAK)('exits with 2 if there is no old code that could run on', async () => {
  const { save, start } = project();
  save('counter.ts', machine('./absent.ts'));
  const { dev } = start('counter.ts');
  expect(await dev.exit()).toBe(2);
  expect(dev.log).toContain('imports "./absent.ts", which was not found; correct the import');
});
