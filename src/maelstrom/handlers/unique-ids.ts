import { invariant } from '../../../machines/assert.ts';
import { uniqueIdsMachine } from '../../../machines/handlers/unique-ids.machine.ts';
import { reply } from '../../replica/handler.ts';
import { defineHandler } from './define.ts';

/** Ids such as `n1-mjkc2x1s-4f0a9zq1bd-17`: the node, its start, and a count. */
export const uniqueIds = defineHandler(
  { generate: {} },
  {
    replication: 'none',
    start({ charts, incarnation }) {
      const ids = charts.start(uniqueIdsMachine, { prefix: incarnation });
      return {
        answer(request) {
          const [issued] = ids.send(request);
          invariant(issued !== undefined, 'every request gets an id');
          return reply({ type: 'generate_ok', id: issued.id });
        },
      };
    },
  },
);
