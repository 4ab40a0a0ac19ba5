import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

/** A program imports these only if it uses them, because each takes time to load. */
const MODULES = {
  invariant: './machines/util/assert.ts',
  ChartActor: './src/core/runtime/chart-actor.ts',
  atTime: './src/core/platform/step-time.ts',
  LiveActor: './src/server/actors/step/live-actor.ts',
};

/** Runs a program that has a sandbox, and returns how it ends. */
function run(ownsProcess: boolean, code: string) {
  const imports = Object.entries(MODULES)
    .filter(([name]) => code.includes(name))
    .map(([name, path]) => `import { ${name} } from '${path}';`);
  const program = `
    ${imports.join('\n')}
    import { openSandbox } from './src/server/actors/executor/sandbox.ts';
    const sandbox = openSandbox({ stepTimeoutMs: 200, ownsProcess: ${ownsProcess}, warn: (...line) => console.log(...line) });
    const task = { actor: 't/a', id: 1 };
    ${code}`;
  const { status, stdout } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
    encoding: 'utf8',
  });
  return [status, stdout.replace(/ at .*/s, '')];
}

it.each([
  [
    'of an actor is logged with it',
    false,
    `sandbox.as(task, () => Promise.reject(new Error(7)))`,
    [0, 't/a unhandled rejection: Error: 7'],
  ],
  ['of a module is logged', true, 'Promise.reject(new Error(7))', [0, 'null unhandled rejection: Error: 7']],
  [
    'of a module is logged, also if a step has created it',
    true,
    `let error; sandbox.limit(() => { error = new Error(7) }); Promise.reject(error)`,
    [0, 'null unhandled rejection: Error: 7'],
  ],
  [
    'of a module is logged, also if a ref has refused its call',
    true,
    `const ref = new LiveActor({ environment: { runsActions: true } }, {}, 't/a', {}).refOf(['t/b']); setTimeout(() => ref.getSnapshot())`,
    [
      0,
      'null uncaught exception: Error: t/b is another durable actor, so its snapshot is not here; send it an event',
    ],
  ],
  ['of a program around a node ends it', false, 'Promise.reject(new Error(7))', [1, '']],
  [
    'of a program with its own handler goes there',
    false,
    `process.on('uncaughtException', () => {}); Promise.reject(new Error(7))`,
    [0, ''],
  ],
  [
    'of an assertion ends the process',
    true,
    `sandbox.as(task, () => setTimeout(() => invariant(false, 'rule')))`,
    [1, ''],
  ],
  [
    'of our code ends the process, also after an interrupted step',
    true,
    `sandbox.limit(() => sandbox.as(task, () => { for (;;); })); setTimeout(() => new ChartActor('a').snapshot)`,
    [1, ''],
  ],
])('an uncaught error %s', (_, ownsProcess, code, ending) => {
  expect(run(ownsProcess, code)).toEqual(ending);
});

it('lets a minor garbage collection free the objects of a batch and of its actors', () => {
  const code = `
    const { getHeapSpaceStatistics, setFlagsFromString } = await import('node:v8');
    setFlagsFromString('--expose-gc');
    const gc = (await import('node:vm')).runInNewContext('gc');
    const oldBytes = () => getHeapSpaceStatistics().find((space) => space.space_name === 'old_space').space_used_size;
    const batch = (nowMs) => sandbox.limit(() => new LiveActor({ environment: { runsActions: true } }, {}, 't/a', { nowMs }));
    gc();
    const before = oldBytes();
    for (let count = 0; count < 100; count += 1) {
      batch(new Array(10_000).fill(count));
      gc({ type: 'minor' });
    }
    console.log(oldBytes() - before < 4e6)`;
  expect(run(true, code)).toEqual([0, 'true\n']);
});

it('interrupts a step with its stack, and does not count the time at a breakpoint', () => {
  const code = `
    const { Worker } = await import('node:worker_threads');
    const attached = new Worker(\`import('node:inspector').then(async ({ Session }) => {
      const { parentPort } = await import('node:worker_threads');
      const session = new Session();
      session.connectToMainThread();
      session.once('Debugger.paused', () => setTimeout(() => session.disconnect(), 1000));
      session.post('Debugger.enable', () => parentPort.postMessage(''));
      parentPort.on('message', () => {});
    })\`, { eval: true, execArgv: [] });
    await new Promise((resolve) => attached.once('message', resolve));
    const paused = sandbox.limit(() => sandbox.as(task, () => { debugger; }));
    const { stack } = sandbox.limit(() => sandbox.as(task, function spin() { for (;;); }));
    console.log(paused, stack.includes('at spin'));
    await attached.terminate()`;
  expect(run(false, code)).toEqual([0, 'null true\n']);
});

it('does not count loading and saving against the deadline of a step', () => {
  const code = `
    const live = new LiveActor({ environment: { runsActions: true } }, {}, 't/a', { chargeTo: sandbox.chargeTo });
    const step = (run) => sandbox.limit(() => sandbox.as(task, run));
    step(() => { for (;;); });
    const { stack } = step(() => {
      live.runAs('runtime', () => { for (const end = performance.now() + 800; performance.now() < end; ); });
      (function action() { for (;;); })();
    });
    console.log(stack.includes('at action'))`;
  expect(run(false, code)).toEqual([0, 'true\n']);
});

it('charges a new step to user code, even if time was last charged to the runtime', () => {
  const code = `
    sandbox.chargeTo('runtime');
    console.log(sandbox.as(task, () => sandbox.chargeTo('user')))`;
  expect(run(false, code)).toEqual([0, 'user\n']);
});

it('lets a late step return, and interrupts only one that takes twice as long', () => {
  const code = `
    const late = sandbox.limit(() => sandbox.as(task, function dawdle() { while (sandbox.findOverrun() === null); }), 4000);
    console.log(late, sandbox.findOverrun().stack.includes('at dawdle'));
    sandbox.limit(() => sandbox.as(task, () => {}));
    console.log(sandbox.findOverrun())`;
  expect(run(false, code)).toEqual([0, 'null true\nnull\n']);
});

it('lets the clock of the program run again after it has interrupted a step', () => {
  const code = `
    const usual = Date;
    sandbox.limit(() => sandbox.as(task, () => atTime(5, () => { for (;;); })));
    console.log(Date.now() > 5, Date === usual);`;
  expect(run(false, code)).toEqual([0, 'true true\n']);
});
