import * as fc from 'fast-check';

/** Characters and words that mean something in XML, HTML, JavaScript, Markdown, Mermaid or a state path. */
const PIECES = [
  ...'!"#$%&\'()*+,-./:;<=>?@[\\]^_`{|}~ \t\n\r\0\x1b\x7f\u2028\uffffüa1😀',
  ...['\ud800', ']]>', '</script>', '<br>', '&amp;', '-->', '[*]', '%%{init}%%', '[[fork]]', '1.'],
  ...['as', 'accTitle', 'state', 'direction', ' LR', 'end', 'constructor'],
];

/** A name for a state, an event, a guard or an action. XState gives a leading `#` and a `*` a meaning of their own. */
export const awkwardName = fc
  .array(fc.constantFrom(...PIECES), { minLength: 1, maxLength: 3 })
  .map((pieces) => pieces.join(''))
  .filter((name) => name.trim() !== '' && !name.startsWith('#') && !name.endsWith('*'));
