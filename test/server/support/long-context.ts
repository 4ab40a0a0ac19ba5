import { scenario } from 'actorum/testing';
import { assign, createMachine } from 'xstate';

const lineOf = (number: number) => `line ${number} of a long context, ${(number * 7919).toString(36)} 😀`;
const linesFrom = (first: number, count: number) =>
  Array.from({ length: count }, (_, i) => lineOf(first + i));

const join = (lines: readonly string[]) => new TextEncoder().encode(lines.join());

/** It shares its context with its parent, which goes on changing. It fails unless its lines and bytes stay as they were. */
const review = createMachine({
  types: {} as { input: { lines: string[] } },
  context: ({ input: { lines } }) => ({ lines, end: join(lines).slice(-64) }),
  initial: 'reading',
  states: {
    reading: { after: { 200: 'read' } },
    read: {
      type: 'final',
      entry: ({ context: { lines, end } }) => {
        if (!(end instanceof Uint8Array) || `${end}` !== `${join(lines).slice(-64)}`)
          throw new Error('the review has other lines than it was given');
      },
    },
  },
});

/** Its steps make deltas of every kind, new bases, and views too short for a delta. It keeps few steps. */
const notes = createMachine({
  id: 'notes',
  meta: { history: 5 },
  context: { edits: 0, lines: linesFrom(0, 70) },
  initial: 'editing',
  states: {
    editing: { invoke: { src: review, input: ({ context: { lines } }) => ({ lines }), onDone: 'saved' } },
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

/** A scenario with contexts long enough for deltas. `actorum sim` also takes this file. */
export default scenario({ actors: { notes }, events: { notes: TYPES.map((type) => ({ type })) } });
