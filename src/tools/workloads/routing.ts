import { hasTransitionFor, type ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { assignRoles } from '../../core/maelstrom/protocol/roles.ts';
import type { Call, Clients, Workload } from './workload.ts';

/** A request goes to the roles that have a transition for its type (docs/protocol-reference.md#roles). */

/** The same workload, whose clients send each request to a node of such a role. */
export function routeByRole<W extends Workload>(
  workload: W,
  { roles }: ProtocolDefinition,
  nodes: readonly string[],
): W {
  // The clients of a script have their own addresses.
  if (roles.length === 1 || workload.script !== undefined) return workload;
  const groups = assignRoles(roles, nodes);
  const routed: W = {
    ...workload,
    listHandlers: (type) =>
      groups.flatMap(({ role, members }) => (hasTransitionFor(role.node, type) ? members : [])),
    clients: (options) => routeClients(routed, workload.clients(options), options.nodes),
  };
  return routed;
}

/** The nodes that get the requests of a type: those that handle it and are not away, or else these servers. */
export function listReceivers(
  { listHandlers }: Workload,
  type: string,
  servers: readonly string[],
  away: readonly string[] = [],
): readonly string[] {
  const handlers = listHandlers?.(type).filter((name) => !away.includes(name)) ?? [];
  return handlers.length > 0 ? handlers : servers;
}

/** Whether a server gets final calls. A role that takes only updates does not. */
export function isReader(workload: Workload, clients: Clients, node: string): boolean {
  if (workload.listHandlers === undefined) return true;
  const [first] = clients.finalCalls(node);
  return first === undefined || listReceivers(workload, first.request.type, [node]).includes(node);
}

function routeClients(workload: Workload, clients: Clients, listServers: () => readonly string[]): Clients {
  const route = (call: Call, client = 0): Call => {
    const receivers = listReceivers(workload, call.request.type, listServers());
    return receivers.includes(call.node) ? call : { ...call, node: receivers[client % receivers.length]! };
  };
  const { continues, single, scenario } = clients;
  return {
    next: (client) => route(clients.next(client), client),
    ended: (client, call, reply) => clients.ended(client, call, reply),
    *finalCalls(node) {
      let isFirst = true;
      // The first call shows whether this node is a reader. Later ones may have other types, as in kafka.
      for (const call of clients.finalCalls(node)) {
        yield isFirst ? call : route(call);
        isFirst = false;
      }
    },
    ...(continues && { continues: continues.bind(clients) }),
    ...(scenario && { scenario: scenario.bind(clients) }),
    ...(single && { single: (kind, node) => route(single.call(clients, kind, node)) }),
  };
}
