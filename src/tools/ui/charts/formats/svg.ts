import { drawModel } from '../draw/index.ts';
import { fileForEach } from './format.ts';

/** The drawing, with all states, transitions, guards and actions of the chart. */
export const svg = fileForEach('svg', 'a drawing, with colours for light and dark mode', '.svg', drawModel, {
  showsOverviews: true,
});
