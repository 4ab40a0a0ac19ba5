import type { AnyEventObject } from 'xstate';
import { ERROR } from '../../../machines/error-codes.ts';
import {
  listClients,
  type ProtocolDefinition,
  type ScriptedRequest,
} from '../../core/maelstrom/protocol/definition.ts';
import { membersByRole } from '../../core/maelstrom/protocol/roles.ts';
import { Prng } from '../../core/util/prng.ts';
import { replyProblem } from '../workloads/replies.ts';
import { nextRequest, toScriptedReply } from '../workloads/requests.ts';
import { listReceivers, routeByRole } from '../workloads/routing.ts';
import { listServers, workloadOf } from '../workloads/user-protocol.ts';
import type { Call, Clients, Reply, Workload } from '../workloads/workload.ts';

/** What the clients of a simulated cluster request: the load of the workload, and the protocol's own `requests`. */

/** One client. It yields each request with its receiver, and gets the reply. */
export type Client = Generator<Pick<Call, 'node' | 'request'>, void, Reply>;

const MAX_LOAD_CLIENTS = 3;
/** So many requests of the load are drawn to find an example of each type. */
const DRAWN_REQUESTS = 60;
const FINAL_CALLS_PER_NODE = 3;

export class ClusterClients {
  readonly workload: Workload;
  readonly #protocol: ProtocolDefinition;
  readonly #nodes: readonly string[];
  readonly #servers: readonly string[];

  constructor(protocol: ProtocolDefinition, nodes: readonly string[]) {
    [this.#protocol, this.#nodes] = [protocol, nodes];
    this.workload = routeByRole(workloadOf(protocol), protocol, nodes);
    this.#servers = listServers(protocol, protocol.workload, nodes);
  }

  /** The first request of each type that the workload sends, all on the same key. */
  drawExamples(): ScriptedRequest[] {
    if (this.#protocol.workload === null) return [];
    const clients = this.#createLoad(new Prng(1), 1, DRAWN_REQUESTS);
    const calls = Array.from({ length: DRAWN_REQUESTS }, (_, client) => clients.next(client));
    calls.push(...Iterator.from(clients.finalCalls(this.#servers[0]!)).take(1));
    const byType = Map.groupBy(calls, ({ request }) => request.type);
    return [...byType.values()].map(([first]) => [first!.node, first!.request]);
  }

  /** The clients of one run. A few keys make their requests meet. */
  create(prng: Prng): Client[] {
    const hasLoad = this.#protocol.workload !== null;
    const scripted =
      !hasLoad || prng.chance(0.5) ? listClients(this.#protocol).map((own) => this.#play(own)) : [];
    if (!hasLoad) return scripted;
    const count = 1 + prng.below(MAX_LOAD_CLIENTS);
    const clients = this.#createLoad(prng, 1 + prng.below(2), count);
    const load = Array.from({ length: count }, (_, client) =>
      this.#perform(clients, client, this.#listCalls(clients, client, client === 0, prng)),
    );
    const optional = this.workload.optionalRequest && prng.chance(0.5) ? [this.#playOptional(prng)] : [];
    return [...scripted, ...load, ...optional];
  }

  #createLoad(prng: Prng, keys: number, count: number): Clients {
    return this.workload.clients({ prng, count, keys, nodes: () => this.#servers });
  }

  /** @param isThorough whether the client also provokes each outcome, and makes the final reads */
  *#listCalls(clients: Clients, client: number, isThorough: boolean, prng: Prng): Generator<Call> {
    for (;;) {
      do yield clients.next(client);
      while (!isThorough || clients.continues?.(client) || prng.chance(0.7));
      for (const step of clients.scenario?.(client) ?? []) {
        const call = step();
        if (call)
          yield { ...call, node: prng.pick(listReceivers(this.workload, call.request.type, this.#servers)) };
      }
      yield* Iterator.from(clients.finalCalls(prng.pick(this.#servers))).take(FINAL_CALLS_PER_NODE);
    }
  }

  /** A client takes a refused request to the other nodes, because only a leader may serve it. */
  *#perform(clients: Clients, client: number, calls: Iterable<Call>): Client {
    for (const call of calls) {
      const others = listReceivers(this.workload, call.request.type, this.#servers).filter(
        (name) => name !== call.node,
      );
      let reply = yield call;
      for (const node of others)
        if (typeof reply !== 'string' && reply.code === ERROR.temporarilyUnavailable)
          reply = yield { ...call, node };
      const isMalformed =
        typeof reply !== 'string' && replyProblem(this.workload.replies, call.request.type, reply, call.node);
      clients.ended(client, call, isMalformed ? 'malformed reply' : reply);
    }
  }

  /** The requests that the load does not need, such as `kv_merge`. Each depends on the replies before it. */
  *#playOptional(prng: Prng): Client {
    const exchanges = this.workload.optionalRequest!.play();
    const node = prng.pick(this.#servers);
    for (let next = exchanges.next(); !next.done;) {
      const reply = yield { node, request: next.value.request };
      if (typeof reply === 'string' || reply.type === 'error') return;
      next = exchanges.next(reply);
    }
  }

  *#play(requests: readonly ScriptedRequest[]): Client {
    const members = membersByRole(this.#protocol.roles, this.#nodes);
    const replies: AnyEventObject[] = [];
    for (let next = nextRequest(requests, replies); next !== null; next = nextRequest(requests, replies))
      replies.push(toScriptedReply(yield { ...next, node: members[next.node]?.[0] ?? next.node }));
  }
}
