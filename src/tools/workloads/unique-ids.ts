import { counted } from '../../core/util/format.ts';
import { checkUniqueIds } from '../histories/index.ts';
import { MAELSTROM_RULES, nodeOf, outcomeBy, verdictOf } from './maelstrom.ts';
import { anything } from './replies.ts';
import type { ProtocolWorkload } from './workload.ts';

/** Maelstrom's `unique-ids`. */
export const uniqueIds: ProtocolWorkload = {
  ...MAELSTROM_RULES,
  name: 'unique-ids',
  help: 'nodes generate ids; no id may occur twice',
  recorded: { operations: ['generate'], detectedBy: 'generate' },
  rule: 'the ids are unique',
  replies: { generate: [{ type: 'generate_ok', fields: { id: anything } }] },
  needs: 'one',
  clients: (options) => ({
    next: (client) => ({
      node: nodeOf(client, options),
      operation: { f: 'generate' },
      request: { type: 'generate' },
    }),
    ended: (_client, _call, reply) => outcomeBy(reply, false, ({ id }) => id),
    finalCalls: () => [],
  }),
  toOperations: ({ request }) => (request.type === 'generate' ? [{ f: 'generate' }] : []),
  check(history) {
    const result = checkUniqueIds(history);
    return verdictOf(result, {
      ok: `${counted(result.ids, 'id')}, all different`,
      illegal: 'the ids are not unique',
      unknown: 'no id was generated',
    });
  },
};
