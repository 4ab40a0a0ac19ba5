import { fromPromise, setup } from 'xstate';

/** Calls the address in its event once, and has no options. */
export const mail = setup({
  actors: {
    send: fromPromise<string, string>(async ({ input, signal }) => (await fetch(input, { signal })).text()),
  },
}).createMachine({
  id: 'mail',
  initial: 'draft',
  states: {
    draft: { on: { SEND: 'sending' } },
    sending: { invoke: { src: 'send', input: ({ event }) => event.url, onDone: 'sent', onError: 'failed' } },
    sent: { type: 'final' },
    failed: { type: 'final' },
  },
});
