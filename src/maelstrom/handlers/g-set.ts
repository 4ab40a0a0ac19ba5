import { type GSetEvent, gSetMachine } from '../../../machines/handlers/g-set.machine.ts';
import { canonical, type Json } from '../../../machines/json.ts';
import { KEY } from '../../protocol/calls.ts';
import { type LeaderlessNode, reply } from '../../replica/handler.ts';
import { defineHandler } from './define.ts';

/** A grow-only set in the state of a node. Each element is stored under its canonical text. */
export function growOnlySet({ charts, state }: LeaderlessNode) {
  const elements = new Map(state.entries());
  return {
    read: () => [...elements.values()],
    /** @returns the name of the element in the state if it is new; otherwise null */
    insert(type: GSetEvent['type'], element: Json): string | null {
      const name = canonical(element);
      const chart = charts.resume(`element ${name}`, gSetMachine, elements.has(name) ? 'present' : 'absent', {
        element,
      });
      const [stored] = chart.send({ type });
      if (stored === undefined) return null;
      elements.set(name, stored.element);
      state.set(name, stored.element);
      return name;
    },
  };
}

/** A state-based G-Set (Shapiro et al. 2011, section 3.3.1). Nodes exchange only the elements in which they differ. */
export const gSet = defineHandler(
  { add: { element: KEY }, read: {} },
  {
    replication: 'gossip',
    start(node) {
      const set = growOnlySet(node);
      return {
        answer(request) {
          if (request.type === 'read') return reply({ type: 'read_ok', value: set.read() });
          set.insert('add', request.element);
          return reply({ type: 'add_ok' });
        },
        merge: (_name, element) => set.insert('merge', element),
      };
    },
  },
);
