import { readdirSync } from 'node:fs';
import { expect, it } from 'vitest';
import { executeAlone, type Subject, toOptions } from '../../../bench/models/generators.ts';
import { splitOptions, toTestModel } from '../../../src/tools/model-test/options.ts';
import { planTours } from '../../../src/tools/model-test/planner.ts';
import { inModel } from '../../../src/tools/model-test/test-path.ts';
import { searchMachine } from '../../../src/tools/paths/exploration.ts';
import { SOAK } from '../../support/more.ts';

const folder = new URL('../../../bench/models/', import.meta.url);
const files = SOAK
  ? readdirSync(folder).filter((file) => file.endsWith('.mjs'))
  : ['editor.mjs', 'session.mjs'];

// One suite serves all bugs of a machine, and no failure is shortened.
it.for(files)('the default suite of %s finds every planted bug in 1,000 steps', async (file) => {
  const subject: Subject = await import(new URL(file, folder).href);
  const { paths } = inModel(() =>
    planTours(searchMachine(toTestModel(splitOptions(toOptions(subject, null)))), undefined),
  );
  expect(paths.reduce((sum, { length }) => sum + length, 0)).toBeLessThanOrEqual(1000);
  const passing: (string | null)[] = [];
  for (const bug of [null, ...Object.keys(subject.BUGS)]) {
    const { harness } = splitOptions(toOptions(subject, bug));
    let hasFailed = false;
    for (const path of paths) hasFailed ||= (await executeAlone(harness, path)) !== null;
    if (!hasFailed) passing.push(bug);
  }
  expect(passing).toEqual([null]);
});
