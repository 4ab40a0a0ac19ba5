import { expect, it } from 'vitest';
import { createActor, createMachine } from 'xstate-next';
import { machinesIn } from '../../src/runtime/introspection/machines.ts';
import { startNode } from '../../src/server/index.ts';
import { check, scenario } from '../../src/testing/model-check/index.ts';
import { pathsOf } from '../../src/testing/paths/index.ts';
import { drawChart } from '../../src/ui/charts/index.ts';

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
