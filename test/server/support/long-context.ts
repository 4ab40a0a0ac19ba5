import { scenario } from 'actorum/testing';
import { assign, createMachine } from 'xstate';

const lineOf = (number: number) => `line ${number} of a long context, ${(number * 7919).toString(36)} 😀`;
const linesFrom = (first: number, count: number) =>
  Array.from({ length: count }, (_, i) => lineOf(first + i));

/** Its steps make deltas of every kind, new bases, and views too short for a delta. It keeps few steps. */
const notes = createMachine({
  id: 'notes',
  meta: { history: 5 },
  context: { edits: 0, lines: linesFrom(0, 50) },
  initial: 'editing',
  states: {
    editing: { after: { 300: 'saved' } },
    saved: { on: { EDIT: 'editing' } },
  },
  on: {
    COUNT: { actions: assign({ edits: ({ context }) => context.edits + 1 }) },
    PREPEND: { actions: assign({ lines: ({ context }) => [lineOf(context.edits), ...context.lines] }) },
    ROTATE: {
      actions: assign({ lines: ({ context: { lines } }) => [...lines.slice(3), ...lines.slice(0, 3)] }),
    },
    REWRITE: { actions: assign({ lines: ({ context }) => linesFrom(100 + context.edits, 30) }) },
    CLEAR: { actions: assign({ lines: [] }) },
  },
});

const TYPES = [
  'COUNT',
  'COUNT',
  'COUNT',
  'PREPEND',
  'PREPEND',
  'ROTATE',
  'ROTATE',
  'EDIT',
  'REWRITE',
  'CLEAR',
];

/** A scenario with contexts long enough for deltas. `actorum sim --actors` also takes this file. */
export default scenario({ actors: { notes }, events: { notes: TYPES.map((type) => ({ type })) } });
