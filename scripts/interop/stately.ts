import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, resolve } from 'node:path';
import type { AnyStateMachine } from 'xstate';
import { catalogue } from '../../machines/index.ts';
import { modelOf } from '../../src/core/runtime/introspection/model.ts';
import { xstateSourceOf } from '../../src/tools/ui/charts/formats/xstate.ts';
import { overviewOf } from '../../src/tools/ui/charts/overview.ts';
import type { Recipe } from './workspace.ts';

/** A state, in XState's config or in the parser's result. */
type State = {
  readonly id?: string;
  readonly type?: string;
  readonly initial?: string;
  readonly entry?: unknown;
  readonly exit?: unknown;
  readonly always?: unknown;
  readonly on?: object;
  readonly states?: { readonly [key: string]: State };
};
type Transition = string | { target?: unknown; guard?: unknown; cond?: unknown; actions?: unknown };
type Named = string | { type?: string; action?: { type: string } };
type Parser = { extractMachinesFromFile(source: string): { machines: { toConfig(): State }[] } };

const listOf = <T>(written: unknown) => [written ?? []].flat() as T[];
const namesOf = (written: unknown) =>
  listOf<Named>(written).map((one) => (typeof one === 'string' ? one : (one.action ?? one).type));

/** One line for each state and each transition. */
function outlineOf(
  { type = '', initial = '', entry, exit, always, on, states = {} }: State,
  path: string,
): string[] {
  const transitions = Object.entries({ ...on, always }).flatMap(([event, written]) =>
    listOf<Transition>(written).map((one) => {
      const { target, cond, guard = cond, actions } = typeof one === 'string' ? { target: one } : one;
      return `${path}: ${event} [${namesOf(guard)}] / ${namesOf(actions)} -> ${listOf(target)}`;
    }),
  );
  return [
    `${path}: ${type} initial ${initial}, entry ${namesOf(entry)}, exit ${namesOf(exit)}`,
    ...transitions,
    ...Object.entries(states).flatMap(([key, state]) => outlineOf(state, `${path}.${key}`)),
  ];
}

/** The parser of Stately's extension for VS Code. It silently skips what is not written literally in the file. */
export const stately: Recipe = {
  async run(workspace) {
    // The parser needs XState 4, so it cannot be installed beside the packed package.
    const packages = ['@xstate/machine-extractor@0.16.0', 'xstate@4.38.3'];
    await workspace.run('npm', [
      'install',
      '--prefix',
      'parser',
      '--no-audit',
      '--prefer-offline',
      ...packages,
    ]);
    const parser: Parser = createRequire(join(workspace.dir, 'parser/'))('@xstate/machine-extractor');

    async function compare(files: readonly string[]): Promise<void> {
      const [parsed, actual]: [string[], string[]] = [[], []];
      for (const file of files) {
        const config = parser.extractMachinesFromFile(readFileSync(file, 'utf8')).machines[0]!.toConfig();
        const machine = Object.values<AnyStateMachine>(await import(file)).find(
          ({ id }) => id === config.id,
        )!;
        parsed.push(...outlineOf(config, machine.id));
        actual.push(...outlineOf(machine.config as State, machine.id));
      }
      assert.equal(files.length, catalogue.length);
      assert.deepEqual(parsed, actual);
    }

    const sources = readdirSync('machines', { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.machine.ts'))
      .map((file) => resolve('machines', file));
    await workspace.check('it finds all states, transitions, guards and actions in machines/', () =>
      compare(sources),
    );
    const full = catalogue.map(modelOf);
    for (const [kind, charts] of Object.entries({ exports: full, overviews: full.map(overviewOf) })) {
      const files = charts.map((chart) =>
        workspace.write(`${kind}/${chart.name}.mjs`, xstateSourceOf(chart)),
      );
      await workspace.check(`it finds them in the ${kind}`, () => compare(files));
    }
  },
};
