import { once } from 'node:events';
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect as dial } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import { NodeProcess } from '../../end-to-end/node-process.ts';
import { SOAK } from '../../support/more.ts';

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
  const start = (file: string, ...flags: string[]) => {
    const dev = new NodeProcess([
      'dev',
      join(folder, file),
      '--http=127.0.0.1:0',
      `--data-dir=${folder}/data`,
      ...flags,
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
it('reloads when an import changes, keeps actors and timers, and survives a syntax error', {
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
  const socket = dial(Number(new URL(url!).port), '127.0.0.1');
  socket.write('GET /backup HTTP/1.0\r\nHost: localhost\r\n\r\n');
  const refusal = await text(socket);
  expect(refusal).toContain('come through a proxy');
  // Each option in the advice belongs to `dev`, unless the advice names another command.
  expect(refusal.match(/(?<!actorum serve )--[a-z-]+/g)).toEqual(['--insecure']);

  save('counter.ts', `${machine('./lib/step.mjs')} const = ;`);
  await expect
    .poll(() => dev.log, PATIENT)
    .toMatch(/counter\.ts:12:\d+[\s\S]*The previous code is still running/);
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
    await new Promise((resolve) => setTimeout(resolve, SOAK ? 20 : 100));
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

it.runIf(SOAK)('serves a request from a proxy with --insecure', async () => {
  const { save, start } = project();
  save('lib/step.mjs', 'export const STEP = 1;');
  save('counter.ts', machine('./lib/step.mjs'));
  const { output } = start('counter.ts', '--insecure');
  const [, url] = await vi.waitUntil(() => /Console +(\S+)\/ui\//.exec(output()), PATIENT);
  const answer = await fetch(`${url}/actors/counter`, { headers: { 'x-forwarded-for': '192.0.2.1' } });
  expect(answer.status).toBe(200);
});

it.runIf(SOAK)(
  'exits with 2 if the code does not load and there is no earlier code to keep running',
  async () => {
    const { save, start } = project();
    save('counter.ts', machine('./absent.ts'));
    const { dev } = start('counter.ts');
    expect(await dev.exit()).toBe(2);
    expect(dev.log).toContain('imports "./absent.ts", which was not found; correct the import');
  },
);

it.runIf(SOAK)(
  'lets a debugger hold a step and a promise for longer than their deadlines',
  async ({ skip }) => {
    const { save, start } = project();
    save(
      'job.mjs',
      `import { createMachine, fromPromise } from 'xstate';
    function plan() { debugger; }
    async function work() { await null; debugger; }
    export const job = createMachine({
      id: 'job',
      initial: 'waiting',
      states: {
        waiting: { after: { 1: { target: 'working', actions: plan } } },
        working: { invoke: { src: fromPromise(work), onDone: 'over' } },
        over: {},
      },
    });`,
    );
    const { dev, output } = start('job.mjs', '--inspect');
    const [, address] = await vi.waitUntil(() => /(ws:\/\/\S+)|already in use/.exec(dev.log), PATIENT);
    if (address === undefined) return skip('another process has the port of the inspector');
    const [, url] = await vi.waitUntil(() => /Console +(\S+)\/ui\//.exec(output()), PATIENT);
    const socket = new WebSocket(address);
    const post = (method: string) => socket.send(JSON.stringify({ id: 1, method }));
    const pausedIn: string[] = [];
    socket.on('message', (data) => {
      const { method, params } = JSON.parse(String(data));
      if (method !== 'Debugger.paused') return;
      pausedIn.push(params.callFrames[0].functionName);
      setTimeout(() => post('Debugger.resume'), pausedIn.length === 1 ? 2000 : 6500);
    });
    await once(socket, 'open');
    post('Debugger.enable');
    await once(socket, 'message');
    await fetch(`${url}/actors/job/a`, { method: 'PUT', body: '{}' });
    const read = async () =>
      (await (await fetch(`${url}/actors/job/a`)).json()) as { [field: string]: string };
    await vi.waitUntil(() => read().then(({ value, status }) => value === 'over' || status === 'error'), {
      ...PATIENT,
      interval: 500,
    });
    expect(await read()).toMatchObject({ value: 'over' });
    expect(pausedIn).toEqual(['plan', 'work']);
    expect(dev.log).not.toContain('executor restarts');
    socket.close();
  },
);
