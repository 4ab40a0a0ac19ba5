import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { createWebSocketInspector } from '@statelyai/inspect';
import { afterAll, describe, expect, it } from 'vitest';
import {
  type AnyActorRef,
  assign,
  createActor,
  createMachine,
  fromPromise,
  sendParent,
  sendTo,
  setup,
} from 'xstate';
import type { TraceRecord } from '../../src/trace/format.ts';
import { apply, emptyWorld } from '../../src/trace/world.ts';
import { ActorRecorder } from '../../src/trace/xstate-actors.ts';
import { Recording } from '../../src/ui/inspect/page/recording.ts';

/** A form that saves in a child, and asks another child for its name. */
const clerk = setup({ types: { events: {} as { type: 'ASK'; from: AnyActorRef } } }).createMachine({
  id: 'clerk',
  on: { ASK: { actions: sendTo(({ event }) => event.from, { type: 'ANSWER', name: 'Ada' }) } },
});
const form = setup({
  types: { context: {} as { name: string; listeners: Map<string, () => void> } },
  actors: { clerk, save: fromPromise(async () => 17) },
  actions: { rename: assign({ name: 'Ada' }), greet() {} },
}).createMachine({
  id: 'form',
  context: { name: '', listeners: new Map([['blur', () => {}]]) },
  invoke: { src: 'clerk', id: 'clerk' },
  initial: 'empty',
  states: {
    empty: {
      entry: sendTo('clerk', ({ self }) => ({ type: 'ASK', from: self })),
      on: { ANSWER: { target: 'saving', actions: ['rename', 'greet'] } },
    },
    saving: { invoke: { src: 'save', onDone: 'saved' } },
    saved: { after: { 60000: 'empty' } },
  },
});

const records: TraceRecord[] = [];
const recorder = new ActorRecorder((record) => records.push(record) > 0);

function steps(of: readonly TraceRecord[]) {
  return of.flatMap((record) => (record.kind === 'step' ? [`${record.node} ${record.event.type}`] : []));
}

describe('a recording of XState actors', () => {
  it('has every event with its sender, the state after it, and the context as far as JSON takes it', async () => {
    const actor = createActor(form, { inspect: (event) => recorder.take(event) }).start();
    while (!actor.getSnapshot().matches('saved')) await nextTurn();
    actor.stop();
    const sent = records.flatMap((record) =>
      record.kind === 'receive' ? [`${record.from} → ${record.to}: ${record.body?.type}`] : [],
    );
    expect(sent).toEqual([
      'form → clerk: xstate.init',
      'form → clerk: ASK',
      'clerk → form: ANSWER',
      'form → save: xstate.init',
      'save → form: xstate.done.actor.0.form.saving',
    ]);
    const own = records.filter((record) => record.kind === 'step' && record.node === 'form');
    expect(own.map((record) => record.kind === 'step' && record.state)).toEqual([
      'empty',
      'saving',
      'saved',
      'saved',
    ]);
    expect(own[0]).toMatchObject({ context: { name: '', listeners: { blur: 'function' } } });
    expect(own[1]).toMatchObject({ changed: { name: 'Ada' }, effects: [{ type: 'greet' }] });
  });

  it('names the sender of a last message', () => {
    const upload = createMachine({
      id: 'upload',
      initial: 'running',
      states: {
        running: { on: { FINISH: 'done' } },
        done: { type: 'final', entry: sendParent({ type: 'UPLOADED' }) },
      },
    });
    const uploads = createMachine({ id: 'uploads', invoke: { src: upload, id: 'a.txt' } });
    const own: TraceRecord[] = [];
    const recorder = new ActorRecorder((record) => own.push(record) > 0);
    const actor = createActor(uploads, { inspect: (event) => recorder.take(event) }).start();
    actor.getSnapshot().children['a.txt']?.send({ type: 'FINISH' });
    const heard = own.flatMap((one) =>
      one.kind === 'receive' ? [`${one.from} → ${one.to}: ${one.body?.type}`] : [],
    );
    expect(heard.slice(1)).toEqual([
      ' → a.txt: FINISH',
      'a.txt → uploads: UPLOADED',
      'a.txt → uploads: xstate.done.actor.a.txt',
    ]);
  });

  it('gives every message its own time, and shows the actors that live', () => {
    const recording = new Recording();
    recording.begin({
      ...{ format: 'actorum-trace', version: 1, program: '', ran: 'actors', command: '', seed: 0 },
      ...{ nodes: [], time: 'real', charts: [] },
    });
    for (const record of records) recording.append(record);
    const times = recording.picture.arrows.map(({ sentMs }) => sentMs);
    expect(new Set(times).size).toBe(5);
    expect([...recording.worldAt(recording.momentAt(times[3] ?? 0)).nodes.keys()]).toEqual([
      'form',
      'clerk',
      'save',
    ]);
    expect(recording.world.nodes.size).toBe(0);
    // The diagram has a column for each actor that lived in its period, also after its end.
    expect(recording.picture.nodesIn(0, recording.endMs, 9)).toEqual(['form', 'clerk', 'save']);
    expect(recording.picture.nodesIn(0, times[1] ?? 0, 9)).toEqual(['form', 'clerk']);
  });

  it('never throws into the program, whatever its values are', () => {
    const cyclic: { [field: string]: unknown } = {
      big: 10n,
      when: new Date(Number.NaN),
      error: new TypeError('no'),
    };
    cyclic.self = cyclic;
    const hostile = new Proxy(
      {},
      {
        get: () => {
          throw new Error('no access');
        },
        ownKeys: () => ['field'],
      },
    );
    for (const context of [cyclic, hostile]) {
      const machine = createMachine({ context: { value: context }, on: { GO: {} }, meta: cyclic });
      const actor = createActor(machine, { inspect: (event) => recorder.take(event) }).start();
      actor.send({ type: 'GO', value: context });
      expect(actor.getSnapshot().status).toBe('active');
    }
  });

  it('keeps only the latest of many systems that have ended, so that a server does not fill its memory', () => {
    records.length = 0;
    const machine = createMachine({ id: 'job', initial: 'done', states: { done: { type: 'final' } } });
    for (let job = 0; job < 100; job += 1) {
      createActor(machine, { inspect: (event) => recorder.take(event) }).start();
    }
    const world = emptyWorld([]);
    for (const record of records) apply(world, record);
    expect(world.nodes.size).toBe(20);
  });

  it('tells actors and charts with the same name apart', () => {
    records.length = 0;
    for (const states of [{ a: {} }, { b: {} }]) {
      const machine = createMachine({ id: 'twin', initial: Object.keys(states)[0] as 'a', states });
      createActor(machine, { inspect: (event) => recorder.take(event) }).start();
    }
    expect(steps(records)).toEqual(['twin xstate.init', 'twin 2 xstate.init']);
    expect(records.flatMap((record) => (record.kind === 'chart' ? [record.chart] : []))).toEqual([
      'twin',
      'twin 2',
    ]);
  });
});

describe('inspector() in Node', () => {
  const folder = mkdtempSync(join(process.cwd(), 'dist/inspector-'));
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  /** A program with a toggle. @param more its last lines */
  function program(name: string, more: string): string {
    const file = join(folder, name);
    writeFileSync(
      file,
      `import { createActor, createMachine } from 'xstate';
import { inspector } from ${JSON.stringify(pathToFileURL('dist/inspector.js').href)};
const states = { off: { on: { PRESS: 'on' } }, on: { on: { PRESS: 'off' } } };
const toggle = createMachine({ id: 'toggle', initial: 'off', states });
const actor = createActor(toggle, { inspect: inspector() }).start();
actor.send({ type: 'PRESS' });
${more}`,
    );
    return file;
  }

  it('prints one line, and does not keep the process alive', () => {
    const { status, stdout, stderr } = spawnSync(process.execPath, [program('short.mjs', '')], {
      encoding: 'utf8',
    });
    expect([status, stdout]).toEqual([0, '']);
    expect(stderr).toMatch(/^actorum inspect: http:\/\/127\.0\.0\.1:\d+\/[a-z0-9]{20}\/\n$/);
  });

  it('shows a late viewer what happened before, but nobody without the whole address', async () => {
    const child = spawn(process.execPath, [program('long.mjs', 'process.stdin.resume();')]);
    const url = await new Promise<string>((resolve) =>
      child.stderr.on('data', (chunk) => resolve(/http\S+/.exec(String(chunk))?.[0] ?? '')),
    );
    expect(await textOf(url, '</html>')).toContain('<div id="root">');
    const lines = await textOf(`${url}events`, '"state":"on"');
    expect(lines).toContain('"definition":"{\\"id\\":\\"toggle\\"');
    expect(
      steps(
        lines
          .split('\n')
          .filter(Boolean)
          .map((line) => JSON.parse(line)),
      ),
    ).toEqual(['toggle xstate.init', 'toggle PRESS']);
    const { origin } = new URL(url);
    for (const path of ['/', '/events', '/0/events']) {
      expect(await textOf(origin + path, '\n')).toContain(`there is no ${path}`);
    }
    expect(await textOf(url, '\n', { host: 'evil.example' })).toContain('the host must be 127.0.0.1');
    child.stdin.end();
    await new Promise((resolve) => child.once('exit', resolve));
  });
});

it('actorum inspect shows programs that use @statelyai/inspect, which need only another address', async () => {
  const child = spawn(process.execPath, ['dist/actorum.js', 'inspect', '--port', '0']);
  const told = await new Promise<string>((resolve) =>
    child.stderr.on('data', (chunk) => resolve(String(chunk))),
  );
  const [page = '', socket = ''] = told.match(/(http|ws):\S+\w\/?/g) ?? [];
  const inspector = createWebSocketInspector({ url: socket });
  const actor = createActor(form, { inspect: inspector.inspect }).start();
  const lines = await textOf(`${page}events`, '"state":"saved"');
  expect(lines).toContain('"changed":{"name":"Ada"}');
  actor.stop();
  inspector.stop();
  child.kill('SIGINT');
  await new Promise((resolve) => child.once('exit', resolve));
});

/** Reads an answer until it contains a text. */
function textOf(url: string, until: string, headers = {}): Promise<string> {
  return new Promise((resolve, reject) => {
    const asked = request(url, { headers }, (response) => {
      let text = '';
      response.on('data', (chunk) => {
        text += String(chunk);
        if (!text.includes(until)) return;
        resolve(text);
        asked.destroy();
      });
    });
    asked.on('error', reject).end();
  });
}
