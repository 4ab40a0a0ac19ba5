import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type BuildOptions, build } from 'esbuild';
import { afterAll, describe, expect, it, vi } from 'vitest';
import type { AnyStateMachine } from 'xstate';

/**
 * A self-test on first use (`src/runtime/accelerate/self-test.ts`) decides whether the accelerator works with the
 * installed XState. Here it runs with copies of XState that have one change each.
 */

type Bundle = {
  readonly accelerate: typeof import('../../../src/runtime/accelerate/index.ts').accelerate;
  readonly createMachine: (config: object) => AnyStateMachine;
};
type Change = readonly [search: string, replace: string];

const folder = mkdtempSync(join(tmpdir(), 'changed-xstate-'));
afterAll(() => rmSync(folder, { recursive: true }));
let bundles = 0;

/** Bundles the accelerator with XState, after one replacement in the source of XState. */
async function bundleWith(change: Change | null, options: BuildOptions = {}): Promise<Bundle> {
  let found = change === null;
  const outfile = join(folder, `${++bundles}.mjs`);
  const contents =
    "export { accelerate } from './src/runtime/accelerate/index.ts'; export { createMachine } from 'xstate';";
  await build({
    stdin: { contents, resolveDir: process.cwd() },
    bundle: true,
    format: 'esm',
    outfile,
    plugins: [
      {
        name: 'change',
        setup: ({ onLoad }) =>
          onLoad({ filter: /xstate[\\/]dist[\\/].*\.js$/ }, ({ path }) => {
            const text = readFileSync(path, 'utf8');
            if (change === null || !text.includes(change[0])) return { contents: text };
            found = true;
            return { contents: text.replaceAll(...change) };
          }),
      },
    ],
    ...options,
  });
  if (!found) throw new Error(`XState has no "${change?.[0]}" any more: change something else`);
  return import(pathToFileURL(outfile).href);
}

/** The warning of `accelerate`, or null if the machine was accelerated. */
function warningOf({ accelerate, createMachine }: Bundle): string | null {
  const warn = vi.fn();
  const machine = createMachine({});
  const isAccelerated = accelerate(machine, { warn }) !== machine;
  expect(warn).toHaveBeenCalledTimes(isAccelerated ? 0 : 1);
  return isAccelerated ? null : String(warn.mock.calls[0]?.[0]);
}

describe('machines are not accelerated, and there is a warning, when in XState', () => {
  const CHANGES: { readonly [what: string]: Change } = {
    'the latest of the raised events comes first': ['internalQueue.shift()', 'internalQueue.pop()'],
    'eventless transitions are selected once': [
      'shouldSelectEventlessTransitions = nextSnapshot !== previousState',
      'shouldSelectEventlessTransitions = false',
    ],
    'raised events come before eventless transitions': [
      'shouldSelectEventlessTransitions ? selectEventless',
      'shouldSelectEventlessTransitions && !internalQueue.length ? selectEventless',
    ],
    'the limit of microsteps differs': ['iterationCount > maxIterations', 'iterationCount >= maxIterations'],
    'an assignment replaces the context': [
      'Object.assign({}, snapshot.context, partialUpdate)',
      'Object.assign({}, partialUpdate)',
    ],
    'actions get more arguments': [
      'self: actorScope.self,\n      system',
      'more: 1, self: actorScope.self,\n      system',
    ],
    'snapshots have another property': ['status: config.status,', 'status: config.status, more: 1,'],
    'state nodes have another property': [
      'this.key = options._key;',
      'this.key = options._key; this.onTimeout = [];',
    ],
    'inspection events of microsteps have another format': ['_transitions: transitions', 'transitions'],
  };
  for (const [what, change] of Object.entries(CHANGES)) {
    it(what, async () => {
      expect(warningOf(await bundleWith(change))).toMatch(
        /^accelerate does not know this version of xstate \(.+\): machines run unaccelerated$/,
      );
    });
  }

  it('and the warning appears once, on the console by default', async () => {
    const { accelerate, createMachine } = await bundleWith(
      CHANGES['snapshots have another property'] as Change,
    );
    const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
    for (const machine of [createMachine({}), createMachine({})]) expect(accelerate(machine)).toBe(machine);
    expect(warn).toHaveBeenCalledTimes(1);
    warn.mockRestore();
  });
});

describe('machines are accelerated', () => {
  it('when the changed part of XState is one that the accelerator learns from it', async () => {
    const exitOrder: Change = ['statesToExit.sort(', '[...statesToExit].sort('];
    const enqueueMethod: Change = ['enqueue.cancel = ', 'enqueue.more = enqueue.cancel = '];
    for (const change of [exitOrder, enqueueMethod]) expect(warningOf(await bundleWith(change))).toBeNull();
  });

  it('when a bundler has minified the code', async () => {
    expect(warningOf(await bundleWith(null, { minify: true }))).toBeNull();
  });

  it("in XState's development build, without any console output", async () => {
    const heard = (['warn', 'error', 'log'] as const).map((method) => vi.spyOn(console, method));
    expect(warningOf(await bundleWith(null, { conditions: ['development'] }))).toBeNull();
    for (const method of heard) {
      expect(method).not.toHaveBeenCalled();
      method.mockRestore();
    }
  });
});
