import { fileForEach } from './format.ts';

/** The chart's config, unchanged, as XState's visualizer and `createMachine` accept it. */
export const json = fileForEach(
  'json',
  "the chart's definition, as XState's tools read it",
  '.json',
  ({ definition }) => `${JSON.stringify(definition, null, 2)}\n`,
  { showsOverviews: false },
);
