import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { RaftEffect } from '../machines/raft/events.ts';
import { createStepper } from '../src/core/runtime/step.ts';
import { check } from '../src/tools/model-check/check.ts';
import { createRaftSearch, RAFT_SEARCHES } from '../src/tools/model-check/models/raft-searches.ts';
import { drawOptions } from '../src/tools/simulator/options.ts';
import { raftTests } from '../test/machines/models/raft.model.ts';
import {
  createRaftMutant,
  createRaftProbe,
  listRaftMutants,
  type RaftMachine,
} from '../test/support/raft-mutants.ts';
import { simulateChart } from '../test/support/simulate-chart.ts';

/** Counts the mutants of the Raft chart that `check`, `sim` and the unit tests each find: `npm run mutants -- --raft`. */

/** As in `actorum sim --seed 1 --test-count 20`. */
const SEEDS = Array.from({ length: 20 }, (_, i) => i + 1);
/** A mutant may never end. A trial that grows this much stops, and has found nothing. */
const MAX_GROWTH = 5;
const LEAST_LIMIT = 20_000;
const STORE = fileURLToPath(new URL('../store', import.meta.url));

const print = (line: string) => process.stdout.write(`${line}\n`);
const inform = (line: string) => process.stderr.write(`${line}\n`);

const TOOLS = ['check', 'sim', 'tests'] as const;
/** How each tool has found a mutant; null if it has not. */
type Findings = { readonly [tool in (typeof TOOLS)[number]]: string | null };

/** One search or one seed. Its size counts states, or steps of the chart. */
type Trial = {
  readonly name: string;
  run(machine: RaftMachine, maxSize: number): { readonly failure: string | null; readonly size: number };
};

const SEARCHES = RAFT_SEARCHES.map(
  (search): Trial => ({
    name: search.name,
    run(machine, maxStates) {
      const { property, states } = check(createRaftSearch(search, machine), { maxStates });
      return { failure: property, size: states };
    },
  }),
);

const SIMULATIONS = SEEDS.map(
  (seed): Trial => ({
    name: `seed ${seed}`,
    run(machine, maxSize) {
      const stepper = createStepper(machine);
      let size = 0;
      const step: typeof stepper.step = (snapshot, event) => {
        size += 1;
        if (size > maxSize) throw new Error('the run does not end');
        return stepper.step(snapshot, event);
      };
      const { failure } = simulateChart({ ...stepper, step }, drawOptions(seed));
      return { failure: size > maxSize ? null : failure, size };
    },
  }),
);

/**
 * Runs the trials on the correct chart, to learn which mutants each one reaches.
 * @returns a function that gives the first failure of a mutant in those trials, smallest trial first
 */
function prepare(
  trials: readonly Trial[],
  ignored: readonly RaftEffect['type'][] = [],
): (mutant: string, machine: RaftMachine) => string | null {
  const measured = trials.map((trial) => {
    const reached = new Set<string>();
    const { failure, size } = trial.run(createRaftProbe(reached, ignored), Number.POSITIVE_INFINITY);
    if (failure !== null) throw new Error(`${trial.name} fails without a mutant: ${failure}`);
    return { ...trial, reached, size };
  });
  measured.sort((a, b) => a.size - b.size);
  return (mutant, machine) => {
    for (const { name, run, size } of measured.filter(({ reached }) => reached.has(mutant))) {
      const { failure } = run(machine, Math.max(LEAST_LIMIT, size * MAX_GROWTH));
      if (failure !== null) return `${name}: ${failure}`;
    }
    return null;
  };
}

/**
 * @param only a part of the names of the mutants to try
 * @param runTests runs `test/machines/raft/` on a mutant, and returns the test that fails
 * @returns the exit code
 */
export async function runRaftCampaign(
  only: string,
  runTests: (mutant: string) => string | null,
): Promise<number> {
  const mutants = listRaftMutants().filter((name) => name.includes(only));
  if (mutants.length === 0) {
    inform(`no mutant has "${only}" in its name; try a state, an event, an action or a guard`);
    return 2;
  }
  // It exists only until the campaign is complete.
  const file = join(STORE, `raft-mutants${only.replace(/^\b|\W+/g, '-')}.json`);
  const results: { [mutant: string]: Findings } = existsSync(file)
    ? JSON.parse(readFileSync(file, 'utf8'))
    : {};
  if (existsSync(file)) inform(`Continuing from ${file}. Delete it to start again.`);
  inform('Running the correct chart.');
  const search = prepare(SEARCHES, ['timer.set', 'timer.clear', 'leader.changed', 'recovery']);
  const simulate = prepare(SIMULATIONS);
  // The tests from the chart's model need no process of their own, so they come first.
  const test = async (mutant: string, machine: RaftMachine) =>
    (await raftTests.objectionTo(machine))?.split('\n')[0] ?? runTests(mutant);
  const failure = await test('none', createRaftMutant('none'));
  if (failure !== null) throw new Error(`a test fails without a mutant: ${failure}`);
  mkdirSync(STORE, { recursive: true });
  for (const [i, mutant] of mutants.entries()) {
    inform(`${i + 1} of ${mutants.length}: ${mutant}`);
    const machine = createRaftMutant(mutant);
    results[mutant] ??= {
      check: search(mutant, machine),
      sim: simulate(mutant, machine),
      tests: await test(mutant, machine),
    };
    writeFileSync(file, JSON.stringify(results));
  }
  rmSync(file);
  return report(mutants.map((mutant) => ({ mutant, ...results[mutant]! })));
}

function report(rows: readonly (Findings & { readonly mutant: string })[]): number {
  const printRow = (...cells: readonly unknown[]) => print(`| ${cells.join(' | ')} |`);
  const isFound = (row: Findings) => TOOLS.some((tool) => row[tool] !== null);
  print('| mutant | check | sim | tests |\n|---|---|---|---|');
  for (const row of rows) printRow(row.mutant, ...TOOLS.map((tool) => row[tool]?.slice(0, 80) ?? ''));
  print('\n| change | mutants | check | sim | tests | any |\n|---|---|---|---|---|---|');
  for (const change of ['without', 'always true', 'always false', '']) {
    const some = rows.filter(({ mutant }) => mutant.includes(`: ${change}`));
    const counts = TOOLS.map((tool) => some.filter((row) => row[tool] !== null).length);
    printRow(change || 'all', some.length, ...counts, some.filter(isFound).length);
  }
  const survivors = rows.filter((row) => !isFound(row));
  for (const { mutant } of survivors) print(`SURVIVED: ${mutant}`);
  return survivors.length === 0 ? 0 : 1;
}
