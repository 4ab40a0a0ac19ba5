import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

/** Runs a program that has a sandbox, and returns how it ends. */
function run(ownsProcess: boolean, code: string) {
  const program = `
    import { invariant } from './machines/assert.ts';
    import { openSandbox } from './src/actors/user-code.ts';
    import { ChartActor } from './src/runtime/chart-actor.ts';
    import { LiveActor } from './src/actors/live-actor.ts';
    const sandbox = openSandbox({ deadlineMs: 20, ownsProcess: ${ownsProcess}, warn: (...line) => console.log(...line) });
    ${code}`;
  const { status, stdout } = spawnSync(
    process.execPath,
    ['--import', './test/support/typescript.mjs', '--input-type=module', '-e', program],
    { encoding: 'utf8' },
  );
  return [status, stdout.replace(/ at .*/s, '')];
}

it.each([
  [
    'of an actor is logged with it',
    false,
    `sandbox.as('t/a', () => Promise.reject(new Error(7)))`,
    [0, 't/a unhandled rejection: Error: 7'],
  ],
  ['of a module is logged', true, 'Promise.reject(new Error(7))', [0, 'null unhandled rejection: Error: 7']],
  [
    'of a module is logged, also if a step has created it',
    true,
    `let error; sandbox.run(() => { error = new Error(7) }); Promise.reject(error)`,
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
    `sandbox.as('t/a', () => setTimeout(() => invariant(false, 'rule')))`,
    [1, ''],
  ],
  [
    'of our code ends the process, also after an interrupted step',
    true,
    `sandbox.run(() => sandbox.as('t/a', () => { for (;;); })); setTimeout(() => new ChartActor('a').snapshot)`,
    [1, ''],
  ],
])('a stray error %s', (_, ownsProcess, code, ending) => {
  expect(run(ownsProcess, code)).toEqual(ending);
});

it('lets a minor collection free the objects of a batch and of its actors', () => {
  const code = `
    const { getHeapSpaceStatistics, setFlagsFromString } = await import('node:v8');
    setFlagsFromString('--expose-gc');
    const gc = (await import('node:vm')).runInNewContext('gc');
    const oldBytes = () => getHeapSpaceStatistics().find((space) => space.space_name === 'old_space').space_used_size;
    const batch = (nowMs) => sandbox.run(() => new LiveActor({ environment: { runsActions: true } }, {}, 't/a', { nowMs }));
    gc();
    const before = oldBytes();
    for (let count = 0; count < 100; count += 1) {
      batch(new Array(10_000).fill(count));
      gc({ type: 'minor' });
    }
    console.log(oldBytes() - before < 4e6)`;
  expect(run(true, code)).toEqual([0, 'true\n']);
});
