import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import type { AnyMachineSnapshot, AnyStateMachine } from 'xstate';
import {
  Coverage,
  coverageFaults,
  driverOf,
  type FoundPath,
  type Model,
  type MutantKind,
  mutantsOf,
  objectionTo,
  type Path,
  pathsOf,
  type Reasons,
  type Reference,
  type Row,
  takePath,
  takeWalk,
} from '../../../src/tools/paths/index.ts';
import { SOAK } from '../../support/more.ts';
import { toursOf } from './tours.ts';

type Walks<M extends AnyStateMachine> = {
  readonly model: Model<M>;
  readonly seed: number;
  readonly count: number;
  /** The maximum length of a walk. The actual length is random. */
  readonly steps: number;
};

/** The model, reference and known exceptions for the tests of one chart. */
export type Subject<M extends AnyStateMachine> = {
  readonly machine: M;
  /**
   * Small models, which are tested on every path. The exact number of states shows when a model loses some.
   */
  readonly worlds: readonly { readonly model: Model<M>; readonly states: number }[];
  /** For a chart with too many paths. The gate takes the first path of each kind, and the soak takes all. */
  readonly kindOf?: (path: FoundPath<M>) => string;
  /** Large models, which are tested on random walks. */
  readonly walks: readonly Walks<M>[];
  readonly reference: Reference<M>;
  /** Paths that must fail: an assertion in the chart throws an error at the last event of each. */
  readonly alarms?: readonly Path<M>[];
  /** Parts of the chart that cannot be covered, each with the reason. */
  readonly uncoverable?: Reasons;
  /** Mutants that behave exactly like the chart, each with the reason. */
  readonly equivalent?: Reasons;
  /** Mutants that behave differently but equally well, each with the reason. */
  readonly harmless?: Reasons;
  /** Mutants of behaviour that the model leaves out, each with the test that notices it. */
  readonly unmodelled?: Reasons;
};

/** The result of testing one mutant. */
export type Verdict = {
  readonly chart: string;
  readonly mutant: string;
  readonly kind: MutantKind;
  /** The first line of the error that detected the mutant. Null if no test did. */
  readonly objection: string | null;
};

/** The tests of one chart, independent of its type. */
export type ChartTests = {
  readonly chart: string;
  readonly machine: AnyStateMachine;
  /** The number of states of each small model, and the expected number. */
  states(): { readonly found: readonly number[]; readonly expected: readonly number[] };
  /**
   * Runs every path and all random walks. @throws Error at the first wrong step, with the events before it
   */
  cover(): Promise<Row & { readonly faults: readonly string[] }>;
  mutants(): readonly { readonly name: string; check(): Promise<Verdict> }[];
  /** The first error of another version of the chart on all walks and paths; null for none. */
  objectionTo(changed: AnyStateMachine): Promise<string | null>;
  /** Why some mutants need not be detected. */
  readonly spared: Reasons;
};

export function chartTests<M extends AnyStateMachine>(subject: Subject<M>): ChartTests {
  const { machine, worlds, walks, reference, alarms = [], uncoverable = {} } = subject;
  const { equivalent = {}, harmless = {}, unmodelled = {}, kindOf } = subject;
  const chart = machine.id;
  const explored = once(() => worlds.map(({ model }) => pathsOf({ ...model, all: true })));
  const paths = once(() => explored().flatMap((world) => world.paths));
  // The tours of `testModel` need no complete search, so the soak also plans them for the large models.
  const toured = [...worlds, ...(SOAK ? walks : [])];
  const tours = once(() => toured.flatMap(({ model }) => toursOf(model)));
  // Random walks detect most mutants soonest, so they run first.
  const all = once(async () => [...(await sampleWalks(subject)), ...tours(), ...paths()]);
  const findObjection = async (changed: M) =>
    objectionTo(changed, await all(), reference) ??
    alarms.map((alarm) => silence(changed, alarm)).find((text) => text !== null) ??
    null;
  return {
    objectionTo: findObjection,
    chart,
    machine,
    spared: { ...equivalent, ...harmless, ...unmodelled },
    states: () => ({
      found: explored().map(({ states }) => states),
      expected: worlds.map(({ states }) => states),
    }),
    cover: async () => {
      const coverage = new Coverage(machine);
      const taken = SOAK || kindOf === undefined ? paths() : firstOfEach(paths(), kindOf);
      const stepperAlone = driverOf(machine);
      let isCovered = false;
      // Stock XState measures the coverage, and is 14 times slower. The gate runs it on the first and the last path
      // with each ending, and then only while something is missing.
      const nextDriver = () => {
        isCovered ||= !SOAK && coverageFaults(coverage.report(), uncoverable).length === 0;
        return isCovered ? stepperAlone : coverage;
      };
      const first = new Set(
        SOAK ? taken : [taken, taken.toReversed()].flatMap((all) => firstOfEach(all, endingOf)),
      );
      for (const path of first) takePath(path, coverage, reference);
      for (const { model, steps, seed, count } of walks) {
        const property = fc.property(choices(steps), (numbers) => {
          takeWalk(model, numbers, nextDriver(), reference);
        });
        await fc.assert(property, { seed, numRuns: count });
      }
      // Short paths come first, because stock XState may still be needed.
      const others = taken
        .filter((path) => !first.has(path))
        .sort((a, b) => a.events.length - b.events.length);
      for (const path of others) takePath(path, nextDriver(), reference);
      for (const path of tours()) takePath(path, nextDriver(), reference);
      for (const alarm of alarms) assert.equal(silence(machine, alarm), null);
      const report = coverage.report();
      const faults = coverageFaults(report, uncoverable);
      const walked = walks.reduce((sum, { count }) => sum + count, 0);
      return { report, paths: taken.length, walks: walked, reasons: uncoverable, faults };
    },
    mutants: () => {
      return mutantsOf(machine).map((mutant) => ({
        name: mutant.name,
        check: async () => {
          const isKnown = Object.hasOwn(equivalent, mutant.name);
          const objection =
            (await findObjection(mutant.machine)) ??
            (isKnown ? objectionTo(mutant.machine, await all(), snapshotFor(machine)) : null);
          const { name, kind } = mutant;
          return { chart, mutant: name, kind, objection: objection?.split('\n')[0] ?? null };
        },
      }));
    },
  };
}

/** A reference that accepts only steps with the same state, context and effects as the chart. */
function snapshotFor<M extends AnyStateMachine>(machine: M): Reference<M> {
  return (input) => {
    const run = driverOf(machine).start(input);
    return ({ event, after, effects }) => {
      const own = run.step(event);
      assert.deepEqual([plain(after), effects], [plain(own.after), own.effects]);
    };
  };
}

function plain(snapshot: AnyMachineSnapshot) {
  const { value, context, status } = snapshot;
  return { value, context, status };
}

/** Returns an error text if the last event of a path causes no error, although an assertion should fail. */
function silence<M extends AnyStateMachine>(machine: M, { input, events }: Path<M>): string | null {
  const run = driverOf(machine).start(input);
  for (const event of events.slice(0, -1)) run.step(event);
  try {
    run.step(events.at(-1)!);
  } catch {
    return null;
  }
  return `no assertion breaks on ${JSON.stringify(events.at(-1))}`;
}

/** Returns the random walks of the original chart as paths, on which the mutants are tested, too. */
async function sampleWalks<M extends AnyStateMachine>({
  walks,
  machine,
  reference,
}: Subject<M>): Promise<Path<M>[]> {
  const stage = driverOf(machine);
  const sampled: Path<M>[] = [];
  for (const { model, steps, seed, count } of walks)
    for (const numbers of await fc.sample(choices(steps), { seed, numRuns: count }))
      sampled.push(takeWalk(model, numbers, stage, reference));
  return sampled;
}

/**
 * Random numbers that choose the steps of a walk. fast-check shortens a failing walk as far as it still
 * fails.
 */
function choices(steps: number): fc.Arbitrary<number[]> {
  return fc.array(fc.nat(), { minLength: 1, maxLength: steps + 1, size: 'max' });
}

/** The last two events of a path, and the state that they lead to. */
function endingOf<M extends AnyStateMachine>({ events, state }: FoundPath<M>): string {
  return JSON.stringify([events.slice(-2).map(({ type }) => type), (state as AnyMachineSnapshot).value]);
}

function firstOfEach<T>(all: readonly T[], kindOf: (one: T) => string): T[] {
  const kinds = new Set<string>();
  return all.filter((one) => kinds.size < kinds.add(kindOf(one)).size);
}

function once<T>(make: () => T): () => T {
  let made: { readonly value: T } | null = null;
  return () => {
    made ??= { value: make() };
    return made.value;
  };
}
