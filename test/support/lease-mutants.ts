import { assign, createMachine } from 'xstate';
import { type LeaseEvent, leaseMachine } from '../../machines/server/lease.machine.ts';

type Parts = Parameters<typeof leaseMachine.provide>[0];

function mutate(parts: Parts, config = leaseMachine.config): typeof leaseMachine {
  const chart = createMachine(config as never, leaseMachine.implementations as never);
  return (chart as unknown as typeof leaseMachine).provide(parts) as typeof leaseMachine;
}

/** Returns the config of the chart, in which the state `inherited` handles an event as `held` does. */
function copyTransition(event: LeaseEvent['type']): typeof leaseMachine.config {
  const config = JSON.parse(JSON.stringify(leaseMachine.config));
  const { held, inherited } = config.states.granted.states;
  inherited.on[event] = held.on[event];
  return config;
}

/** Versions of the lease chart in which a lease can end early. The model checker and the simulator must find each. */
export const EARLY_LEASES = {
  'a new leader ignores the renewals in the memory of the old one': () =>
    mutate({ actions: { assumeRenewal: assign({}) as never } }),
  "an expiry ignores the renewals in its leader's memory": () =>
    mutate({
      guards: {
        isOverdueAtLeader: ({ context, event }) => event.type === 'expire' && event.nowMs > context.dueMs,
      },
    }),
  'a leader renews an overdue lease in memory': () =>
    mutate({
      guards: { isOverdue: ({ context, event }) => event.type === 'expire' && event.nowMs > context.dueMs },
    }),
  'a leader renews an inherited lease in memory': () => mutate({}, copyTransition('keepAlive')),
};

/** A version in which the lease of a dead client never ends while leaders keep changing. */
export function createEndlessLease(): typeof leaseMachine {
  return mutate({}, copyTransition('term.ended'));
}

/** A version in which the TTL of a grant runs while its entry waits for the commit. */
export function createHastyLease(): typeof leaseMachine {
  const config = JSON.parse(JSON.stringify(leaseMachine.config));
  config.states.granted.states.held.on['grant.delayed'] = { actions: 'remember' };
  return mutate({}, config);
}
