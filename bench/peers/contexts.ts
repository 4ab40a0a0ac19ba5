import { assign, createMachine } from 'xstate';

type Line = { sku: string; title: string; quantity: number; cents: number; isGift: boolean };

/** A line of an order, about 100 bytes of JSON. */
const lineOf = (id: string, line: number): Line => ({
  sku: `${id}-${(line * 7919).toString(36)}`,
  title: `Article number ${line} of order ${id}`,
  quantity: 1 + (line % 3),
  cents: 199 + 37 * line,
  isGift: false,
});

/** A counter with the lines of an order in its context. */
const withLines = (id: string, length: number, change = (lines: Line[]) => lines) =>
  createMachine({
    id,
    types: { context: {} as { count: number; lines: Line[] }, input: {} as { id: string } | undefined },
    // XState's transition() calls this for each event, without input. Building the lines would slow the row per actor down.
    context: ({ input }) => ({
      count: 0,
      lines: input === undefined ? [] : Array.from({ length }, (_, line) => lineOf(input.id, line)),
    }),
    initial: 'counting',
    states: {
      counting: {
        on: {
          ADD: {
            actions: assign(({ context }) => ({ count: context.count + 1, lines: change(context.lines) })),
          },
        },
      },
    },
  });

const randomText = () => Math.random().toString(36).slice(2);

export const medium = withLines('medium', 20);
export const large = withLines('large', 200);
/** Each step changes every line, so no delta is short. */
export const rewritten = withLines('rewritten', 20, (lines) =>
  lines.map((line) => ({
    ...line,
    sku: randomText(),
    title: `${randomText()} ${randomText()} ${randomText()}`,
    cents: (line.cents * 7 + 1) % 9973,
  })),
);
