import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { createActor, createMachine } from 'xstate-next';
import { machinesIn } from '../../../src/core/runtime/introspection/machines.ts';
import { startNode } from '../../../src/server/index.ts';
import { scenario } from '../../../src/server/testing/scenario/model.ts';
import { check } from '../../../src/tools/model-check/check.ts';
import { pathsOf } from '../../../src/tools/paths/index.ts';
import { drawChart } from '../../../src/tools/ui/charts/index.ts';
import { soakOnly } from '../../support/more.ts';

const lamp = createMachine({ id: 'lamp', initial: 'off', states: { off: {} } }) as never;

it.each<[string, () => unknown]>([
  ['a module of a command', () => machinesIn({ lamp }, 'file')],
  ['an exported actor', () => machinesIn({ lamp: createActor(lamp) }, 'file')],
  ['startNode', () => startNode({ actors: { lamp } })],
  ['drawChart', () => drawChart(lamp)],
  ['pathsOf', () => pathsOf(lamp)],
  ['scenario', () => check(scenario({ actors: { lamp } } as never))],
])('a machine of XState 6 gets a message with the supported version: %s', async (_, use) => {
  await expect(async () => use()).rejects.toThrow(
    '"lamp" is a machine of XState 6, and Actorum supports XState 5',
  );
});

const toUrl = (code: string) => `data:text/javascript,${encodeURIComponent(code)}`;
const INSTALL_6 = toUrl(`import { registerHooks } from 'node:module';
registerHooks({ resolve: (name, context, next) => next(name.replace(/^xstate\\b/, 'xstate-next'), context) });`);

it.each([
  'machines.js',
  ...soakOnly('node.js', 'client.js', 'testing.js', 'actorum.js serve', 'actorum.js check raft'),
])('dist/%s names the supported versions if XState 6 is installed', (command) => {
  const { stderr } = spawnSync(process.execPath, ['--import', INSTALL_6, ...`dist/${command}`.split(' ')], {
    encoding: 'utf8',
  });
  expect(stderr).toContain('XState 6 is installed, and Actorum supports XState 5');
});

it('the peer range allows exactly the minor versions that the differential test runs', () => {
  const { peerDependencies, devDependencies } = JSON.parse(readFileSync('package.json', 'utf8'));
  const minors = Object.entries<string>(devDependencies)
    .flatMap(([name, range]) => (name.startsWith('xstate') && /[~@]5\.(\d+)/.exec(range)?.[1]) || [])
    .map(Number);
  const oldest = Math.min(...minors);
  expect(Math.max(...minors)).toBe(oldest + minors.length - 1);
  expect(peerDependencies.xstate).toBe(`>=5.${oldest}.0 <5.${oldest + minors.length}.0`);
});
