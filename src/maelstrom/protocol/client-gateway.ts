import { ERROR } from '../../../machines/error-codes.ts';
import type { JsonEvent } from '../../../machines/operations.ts';
import type { Readings } from '../../host/virtual-globals.ts';
import type { Ports } from '../../runtime/ports.ts';
import { SERVICE_NAMES } from '../../trace/format.ts';
import { listWorkloadRequests } from '../../wire/messages.ts';
import { ChartClient } from './chart-client.ts';
import { hasTransitionFor, listClients, type ProtocolDefinition } from './definition.ts';
import type { NodeStep } from './node-actor.ts';
import { roleOf } from './roles.ts';

/**
 * Maelstrom's clients send only the requests of their workload. If a node's role does not take such a request, the node
 * runs the protocol's client chart for that client, and replies with the chart's completion.
 *
 * Each of these charts has an address of its own, which Maelstrom does not know. So their messages travel between the
 * nodes, with that address in the field `actorum_src` or `actorum_dest`. No chart sees these fields.
 */

export type ClientGatewayDependencies = {
  readonly nodeId: string;
  readonly nodes: readonly string[];
  readonly timers: Ports['timers'];
  readonly read: Readings;
  nowMs(): number;
  /** Queues a message for a node, a service or one of Maelstrom's clients. */
  send(dest: string, body: JsonEvent): void;
  /** Sends the queued messages. Called after a timer. */
  endTurn(): void;
  onStep(step: NodeStep): void;
  /** Called if a client chart fails. */
  onError(error: unknown): void;
};

type Message = { readonly src: string; readonly body: JsonEvent };

/** The latest chart of one of Maelstrom's clients. */
type Session = {
  readonly address: string;
  /** Shortens the timeout of the open operation; null if the chart is idle. */
  abandon: (() => void) | null;
};

/**
 * How long Maelstrom's clients wait, depending on the workload. A chart is stopped after the longer time, or after the
 * shorter one if its client has sent another request. Its retries would otherwise compete with those of waiting clients.
 */
const SHORTEST_TIMEOUT_MS = 1000;
const LONGEST_TIMEOUT_MS = 5000;
/**
 * The address of a chart is `c` and a number of 15 digits, far above those of Maelstrom's clients. Its remainder by the
 * size of the cluster is the position of its node.
 */
const ADDRESS = /^c\d{15}$/;
const LEAST_NUMBER = 2e14;
const NUMBER_RANGE = 7e14;

export class ClientGateway {
  readonly #protocol: ProtocolDefinition;
  readonly #deps: ClientGatewayDependencies;
  /** The running charts, by their addresses. */
  readonly #charts = new Map<string, ChartClient>();
  /** By the names of Maelstrom's clients. */
  readonly #sessions = new Map<string, Session>();
  /** The requests of charts to services, by the `msg_id` that they have on the wire. A service always replies. */
  readonly #serviceCalls = new Map<unknown, { readonly address: string; readonly msgId: number }>();
  #lastNumber: number;
  #timerCount = 0;

  constructor(protocol: ProtocolDefinition, deps: ClientGatewayDependencies) {
    this.#protocol = protocol;
    this.#deps = deps;
    // Servers recognize repeated commands by their client, so an address must not repeat after a restart.
    const random = LEAST_NUMBER + Math.floor(deps.read('crypto') * NUMBER_RANGE);
    this.#lastNumber = random - (random % deps.nodes.length) + deps.nodes.indexOf(deps.nodeId);
  }

  /** Takes a message that has arrived. @returns the message for the node's role; null if it was for a client chart */
  receive(from: string, wireBody: JsonEvent): Message | null {
    if (SERVICE_NAMES.includes(from)) return this.#receiveFromService(from, wireBody);
    if (!this.#deps.nodes.includes(from)) {
      if (!this.#isOperation(wireBody.type)) return { src: from, body: wireBody };
      this.#perform(from, wireBody);
      return null;
    }
    const { actorum_src: src = from, actorum_dest: dest, ...fields } = wireBody;
    const message = { src: String(src), body: fields as JsonEvent };
    if (dest === undefined) return message;
    this.#charts.get(String(dest))?.receive(message.src, message.body);
    return null;
  }

  /** Sends a message of the node's role. One for a client chart goes to the node that runs it. */
  send(dest: string, body: JsonEvent): void {
    const { nodes, send } = this.#deps;
    if (ADDRESS.test(dest))
      send(nodes[Number(dest.slice(1)) % nodes.length]!, { ...body, actorum_dest: dest });
    else send(dest, body);
  }

  stop(): void {
    for (const chart of this.#charts.values()) chart.stop();
  }

  /** Whether this is a request of the workload or of `requests` that the role of this node does not take. */
  #isOperation(type: string): boolean {
    const { roles, workload } = this.#protocol;
    const { nodes, nodeId } = this.#deps;
    // A wildcard does not count, because it usually only refuses unknown messages.
    if (type === 'topology' || roleOf(roles, nodes, nodeId).node.events.includes(type)) return false;
    if (typeof workload === 'string' && listWorkloadRequests(workload).includes(type)) return true;
    if (typeof workload === 'object' && workload !== null) {
      const { model, operations } = workload;
      if (model ? hasTransitionFor(model, type) : operations.some((item) => Object(item).type === type))
        return true;
    }
    return listClients(this.#protocol)
      .flat()
      .some(([, body]) => Object(body).type === type);
  }

  #perform(client: string, { msg_id: msgId, ...request }: JsonEvent): void {
    const { nodeId, nowMs, send } = this.#deps;
    const previous = this.#sessions.get(client);
    // A client that has timed out sends its next request while its chart is busy, and so gets a new chart.
    previous?.abandon?.();
    const session: Session = {
      address: previous?.abandon === null ? previous.address : this.#startChart(),
      abandon: null,
    };
    this.#sessions.set(client, session);
    const isLatest = () => this.#sessions.get(client) === session;
    const respond = (body: JsonEvent) => {
      if (msgId !== undefined) send(client, { ...body, in_reply_to: msgId });
    };
    const giveUp = () => {
      this.#stopChart(session.address);
      if (isLatest()) this.#sessions.delete(client);
      respond({
        type: 'error',
        code: ERROR.timeout,
        text: `the client chart did not complete "${request.type}" in time`,
      });
    };
    const startMs = nowMs();
    let cancelTimeout = this.#after(LONGEST_TIMEOUT_MS, giveUp);
    session.abandon = () => {
      cancelTimeout();
      cancelTimeout = this.#after(Math.max(0, startMs + SHORTEST_TIMEOUT_MS - nowMs()), giveUp);
    };
    this.#charts.get(session.address)!.perform(nodeId, request as JsonEvent, (completion) => {
      cancelTimeout();
      session.abandon = null;
      if (!isLatest()) this.#stopChart(session.address);
      respond(completion);
    });
  }

  #startChart(): string {
    const { nodes, read, onStep, onError } = this.#deps;
    const address = `c${this.#takeNumber()}`;
    const chart = new ChartClient(this.#protocol, address, {
      nodes,
      read,
      isStrict: false,
      after: (delayMs, fire) => this.#after(delayMs, fire),
      send: (dest, body) => this.#sendFromChart(address, dest, body),
      onStep: (_cause, step) => onStep(step),
      onError,
    });
    this.#charts.set(address, chart);
    return address;
  }

  #stopChart(address: string): void {
    this.#charts.get(address)!.stop();
    this.#charts.delete(address);
  }

  #sendFromChart(address: string, dest: string, body: JsonEvent): void {
    if (!SERVICE_NAMES.includes(dest)) return this.send(dest, { ...body, actorum_src: address });
    if (body.msg_id === undefined) return this.#deps.send(dest, body);
    // A service repeats only the `msg_id`, and all charts of this node count theirs from the same number.
    const wireId = this.#takeNumber();
    this.#serviceCalls.set(wireId, { address, msgId: body.msg_id as number });
    this.#deps.send(dest, { ...body, msg_id: wireId });
  }

  #receiveFromService(src: string, body: JsonEvent): Message | null {
    const call = this.#serviceCalls.get(body.in_reply_to);
    if (call === undefined) return { src, body };
    this.#serviceCalls.delete(body.in_reply_to);
    this.#charts.get(call.address)?.receive(src, { ...body, in_reply_to: call.msgId });
    return null;
  }

  #takeNumber(): number {
    this.#lastNumber += this.#deps.nodes.length;
    return this.#lastNumber;
  }

  /** Starts a timer. @returns a function that cancels it */
  #after(delayMs: number, fire: () => void): () => void {
    const { timers, endTurn } = this.#deps;
    this.#timerCount += 1;
    const name = `client chart ${this.#timerCount}`;
    timers.set(name, delayMs, () => {
      fire();
      endTurn();
    });
    return () => timers.clear(name);
  }
}
