import { ERROR } from '../../../machines/operations.ts';
import type { Address } from '../../host/line-server.ts';
import { Operators } from '../../maelstrom/admin/operators.ts';
import type { Body } from './envelope.ts';
import type { Network } from './network.ts';

/**
 * Lets operators and clients on this machine send requests to a running test. A request goes to the node that it names.
 * If it names none, the nodes take turns.
 *
 * @throws Error if the address cannot be used; the message says why
 */
export async function startServer(
  address: Address,
  network: Network,
  nodes: readonly string[],
  tell: (text: string) => void,
): Promise<Operators> {
  let turns = 0;
  const operators = await Operators.open(
    address,
    ({ src, dest: named, body }) => {
      turns += 1;
      const dest = named === '' ? (nodes[turns % nodes.length] as string) : named;
      if (!nodes.includes(dest)) {
        const text = `there is no node ${dest}; the nodes are ${nodes.join(', ')}`;
        return { type: 'error', code: ERROR.abort, text };
      }
      network.request({ src, dest, body: body as Body });
      return null;
    },
    tell,
  );
  network.attachOperators(operators);
  return operators;
}
