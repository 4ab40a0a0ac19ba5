import { createMachine } from 'xstate';

/** A machine that names an action which it does not implement. */
export const misspelt = createMachine(
  {
    id: 'misspelt',
    initial: 'open',
    states: { open: { on: { PAY: { target: 'paid', actions: 'showTost' } } }, paid: {} },
  },
  { actions: { showToast: () => {} } },
);
