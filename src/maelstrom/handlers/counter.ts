import {
  type CounterEvent,
  counterMachine,
  type Totals,
} from '../../../machines/handlers/counter.machine.ts';
import { ERROR } from '../../../machines/operations.ts';
import { integerFrom } from '../../protocol/calls.ts';
import { isCount } from '../../protocol/values.ts';
import { reply } from '../../replica/handler.ts';
import { defineHandler } from './define.ts';

const OVERFLOW = {
  type: 'error',
  code: ERROR.abort,
  text: `the increments or decrements at this node would add up to more than ${Number.MAX_SAFE_INTEGER}; send a smaller delta`,
} as const;

function isTotals(value: unknown): value is Totals {
  return Array.isArray(value) && value.length === 2 && value.every(isCount);
}

/**
 * A state-based counter (Shapiro et al. 2011, sections 3.1.2 and 3.1.3). Each start of a node is a new writer. A node
 * that has lost its data would otherwise count from 0 again, and its earlier, higher totals would hide the new ones.
 */
function counter(minDelta: number) {
  return defineHandler(
    { add: { delta: integerFrom(minDelta) }, read: {} },
    {
      replication: 'gossip',
      start({ charts, state, incarnation }) {
        const totals = Object.fromEntries(state.entries() as readonly (readonly [string, Totals])[]);
        const chart = charts.start(counterMachine, { self: incarnation, totals });

        function step(event: CounterEvent) {
          const [effect] = chart.send(event);
          if (effect?.type === 'store') state.set(effect.writer, effect.totals);
          return effect;
        }

        return {
          answer(request) {
            const effect = step(request);
            if (effect?.type === 'answer') return reply({ type: 'read_ok', value: effect.value });
            return effect?.type === 'refuse' ? OVERFLOW : reply({ type: 'add_ok' });
          },
          merge(writer, value) {
            if (isTotals(value)) step({ type: 'merge', writer, totals: value });
          },
        };
      },
    },
  );
}

export const gCounter = counter(0);
export const pnCounter = counter(Number.MIN_SAFE_INTEGER);
