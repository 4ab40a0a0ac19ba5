import { always, protocol } from 'actorum/protocol';
import { assign, createMachine } from 'xstate';

const node = createMachine({
  context: { role: 'voter', term: 0, errors: [], culprit: null },
  initial: 'voter',
  states: {
    voter: { on: { lead: { target: 'leader', actions: assign({ role: 'leader', term: 1 }) } } },
    leader: {},
    broken: {},
  },
});

const isUnique = (all, test) => all.filter(test).length <= 1;

/** Each function gets the list of all snapshots. */
const INVARIANTS = {
  'a list': (all) => all.map(() => false),
  'a function': () => () => false,
  'an iterator': (all) => all.values().map(() => false),
  'slip in a snapshot': (all) => isUnique(all, (one) => one.state === 'leader'),
  'slip in a context': (all) => isUnique(all, ({ context }) => context.isLeader),
  'slip in a value': (all) => isUnique(all, ({ context }) => context.role === 'Leader'),
  'slip in a bound': (all) => all.every(({ context }) => context.errors.length >= 0),
  'sound for nodes': (all) => isUnique(all, ({ context }) => context.role === 'leader'),
  'sound for a state': (all) => !all.some((one) => one.matches('broken')),
  'sound for a number': (all) => all.every(({ context }) => context.term >= 0),
  'sound for a list': (all) => all.every(({ context }) => context.errors.length === 0),
  'sound for null': (all) => all.every(({ context }) => context.culprit === null),
  'sound for the history': (_, { history }) => history.length <= 1,
  endless(all) {
    while (all.some((one) => one.matches('broken')));
    return true;
  },
};

/** A protocol with the invariants whose names match. */
export function define(pattern) {
  const properties = Object.entries(INVARIANTS)
    .filter(([name]) => pattern.test(name))
    .map(([name, holds]) => always(name, (nodes, status) => holds(Object.values(nodes), status)));
  return protocol({ node, requests: [['n1', { type: 'lead' }]], properties });
}
