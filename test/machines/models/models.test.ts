import { readdirSync, readFileSync } from 'node:fs';
import { afterAll, describe, expect, it } from 'vitest';
import { catalogue } from '../../../machines/index.ts';
import { coverageTable, type Row } from '../../../src/tools/paths/index.ts';
import { MORE, SOAK } from '../../support/more.ts';
import { MODELS, WITHOUT_MODEL } from './index.ts';
import { idleReasons, mutantsTable, verdicts } from './mutants.ts';

/** Long enough for a busy machine. */
const TIMEOUT_MS = 400_000 * MORE;
/**
 * The number of a chart's mutants that are tested. One of Raft takes several seconds.
 * `MORE=100 npx vitest run test/machines/models` tests all of them.
 */
const countMutants = (chart: string) => (chart === 'raft' ? 9 : 40) * MORE;

const rows: Row[] = [];
afterAll(() => void process.stdout.write(`${coverageTable(rows)}\n`));

it('every chart of the catalogue has a model, or a reason for having none', () => {
  const known = [...MODELS.map(({ chart }) => chart), ...Object.keys(WITHOUT_MODEL)].sort();
  const help =
    'write test/machines/models/<chart>.model.ts and add it to test/machines/models/index.ts: docs/testing.md explains how';
  expect(known, help).toEqual(catalogue.map(({ machine }) => machine.id).sort());
});

it('no reference calls the logic that it checks', () => {
  // The domain only generates events. A reference may draw from the PRNG, which is an input of its chart.
  const files = readdirSync(import.meta.dirname).filter(
    (name) => !/\.test\.ts$|^raft\.domain\.ts$/.test(name),
  );
  const shared = files.flatMap((name) => {
    const source = readFileSync(`${import.meta.dirname}/${name}`, 'utf8');
    const imports = [...source.matchAll(/^import \{([^}]*)\} from '[./]*machines\/(?!util\/random\.ts)/gm)];
    const names = imports.flatMap(([, list]) => list!.split(',').map((one) => one.trim()));
    return names.filter((one) => !/^$|^type |Machine$/.test(one)).map((one) => `${name}: ${one}`);
  });
  expect(shared).toEqual([]);
});

describe.each(MODELS)('the chart $chart', (model) => {
  it('has the expected number of states in each model', () => {
    // The exact number shows when a change of the model removes states.
    const { found, expected } = model.states();
    expect(found).toEqual(expected);
  });

  it(
    'follows its reference on every path and on long random walks, which cover the whole chart',
    async () => {
      const row = await model.cover();
      rows.push(row);
      expect(row.faults).toEqual([]);
    },
    TIMEOUT_MS,
  );

  it(
    'has no mutant that the tests miss (in a sample)',
    async () => {
      expect(idleReasons([model])).toEqual([]);
      // This tests the tests. The gate does so for one small chart, because each mutant may be tried on every path.
      if (model.chart !== 'linear-register' && !SOAK) return;
      const every = Math.ceil(model.mutants().length / countMutants(model.chart));
      const sample = await verdicts([model], { every });
      const atFault = sample.filter(({ fault }) => fault !== null);
      expect(atFault, mutantsTable(sample)).toEqual([]);
    },
    TIMEOUT_MS,
  );
});
