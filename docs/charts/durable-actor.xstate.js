// Durable actor: One actor of a user's machine: which causes run its code, and what a failed step leads to.
// Made from the chart. Paste this into https://stately.ai/editor, or open it with the XState extension. Guards and
// actions are names here: every guard holds, and no action does anything.
import { createMachine } from 'xstate';

export const machine = createMachine(
  {
    id: 'durable-actor',
    description: "One actor of a user's machine, from its creation to its deletion.",
    initial: 'absent',
    on: {
      create: {
        actions: 'refuse',
      },
      send: {
        actions: 'refuse',
      },
      retry: {
        actions: 'refuse',
      },
      remove: {
        target: '.absent',
        actions: 'erase',
      },
    },
    states: {
      absent: {
        description: 'The store has no such actor. A first step that does not succeed creates nothing.',
        on: {
          create: {
            target: 'stepping',
            actions: 'beginFirstStep',
          },
          send: {
            guard: 'isImplicit',
            target: 'stepping',
            actions: 'beginFirstStep',
          },
          message: [
            {
              guard: 'isImplicit',
              target: 'stepping',
              actions: 'beginFirstStep',
            },
            {
              actions: 'hold',
            },
          ],
        },
      },
      active: {
        description: 'Takes events. Its timers and invocations run.',
        on: {
          send: {
            target: 'stepping',
            actions: 'beginStep',
          },
          message: {
            target: 'stepping',
            actions: 'beginStep',
          },
          timer: {
            target: 'stepping',
            actions: 'beginStep',
          },
          invocation: {
            target: 'stepping',
            actions: 'beginStep',
          },
          recover: {
            target: 'stepping',
            actions: 'beginStep',
          },
        },
      },
      stepping: {
        description: "The user's code runs, once, on a copy of the stored state.",
        entry: 'run',
        on: {
          'step.taken': [
            {
              guard: 'isFinal',
              target: 'done',
              actions: ['write', 'endStep'],
            },
            {
              target: 'active',
              actions: ['write', 'endStep'],
            },
          ],
          'step.ignored': {
            target: 'unchanged',
            actions: 'refuseRequest',
          },
          'step.failed': [
            {
              guard: 'hasNoClient',
              target: 'suspended',
              actions: ['suspend', 'holdMessage', 'endStep'],
              description: 'The timer, the invocation or the message stays, so a retry meets it again.',
            },
            {
              target: 'unchanged',
              actions: ['refuseRequest', 'holdMessage'],
            },
          ],
          'step.unreadable': {
            target: 'unchanged',
            actions: ['refuseRequest', 'holdMessage'],
            description: 'The actor works again under code that fits.',
          },
        },
      },
      unchanged: {
        description: 'The copy is discarded, and the stored state stays as it is.',
        exit: 'endStep',
        always: [
          {
            guard: 'wasAbsent',
            target: 'absent',
          },
          {
            guard: 'wasSuspended',
            target: 'suspended',
          },
          {
            target: 'active',
          },
        ],
      },
      suspended: {
        description: 'A step has failed. The actor keeps its state before that step, and its work waits.',
        on: {
          retry: {
            target: 'stepping',
            actions: 'beginRetry',
          },
          recover: {
            guard: 'isOutdated',
            target: 'stepping',
            actions: 'beginRetry',
          },
          message: {
            actions: 'hold',
          },
        },
      },
      done: {
        description: 'The machine has reached its final state. As in XState, it ignores events of other actors.',
      },
    },
  },
  {
    guards: {
      isImplicit: () => true,
      isOutdated: () => true,
      isFinal: () => true,
      hasNoClient: () => true,
      wasAbsent: () => true,
      wasSuspended: () => true,
    },
    actions: {
      beginFirstStep: () => {},
      beginStep: () => {},
      beginRetry: () => {},
      endStep: () => {},
      run: () => {},
      write: () => {},
      suspend: () => {},
      erase: () => {},
      refuse: () => {},
      hold: () => {},
      refuseRequest: () => {},
      holdMessage: () => {},
    },
  },
);
