import { type AnyStateMachine, StateMachine } from 'xstate';
import { order as example } from '../../examples/order/order.ts';

const { config, implementations } = example as AnyStateMachine;

const lineOf = (id: string, line: number) => ({
  line: `${id}/${line}`,
  sku: `SKU-${100_000 + line * 7919}`,
  title: `Article ${line} of the spring catalogue`,
  quantity: 1 + (line % 3),
  cents: 499 + line * 150,
});

/** The order example with 18 order lines, which make its context about 2 kB of JSON. */
export const order = new StateMachine(
  {
    ...config,
    context: (given: { input: { id: string } }) => ({
      ...config.context(given),
      lines: Array.from({ length: 18 }, (_, line) => lineOf(given.input.id, line)),
    }),
  },
  implementations,
);
