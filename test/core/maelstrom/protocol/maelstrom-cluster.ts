import { Subject } from 'rxjs';
import type { JsonEvent } from '../../../../machines/operations.ts';
import type { ProtocolDefinition } from '../../../../src/core/maelstrom/protocol/definition.ts';
import { type CoreParts, ProtocolReplica } from '../../../../src/core/maelstrom/protocol/replica.ts';
import type { ActorStep } from '../../../../src/core/runtime/chart-actor.ts';
import { VolatileDisk } from '../../../../src/core/storage/volatile-disk.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import { Schedule, simulatedTimers } from '../../../../src/tools/simulator/schedule.ts';
import { createServices } from '../../../../src/tools/workloads/services.ts';

const LATENCY_MS = 1;

/** Nodes as Maelstrom runs them, in virtual time: it knows only nodes and services, and its clients are no charts. */
export class MaelstromCluster {
  readonly schedule = new Schedule();
  /** The steps of all charts, with the node that has taken each. */
  readonly steps: (ActorStep & { readonly node: string })[] = [];
  /** The messages to clients. */
  readonly replies: (JsonEvent & { readonly client: string })[] = [];
  /** The nodes that are cut off from the others. */
  readonly isolated = new Set<string>();
  messageCount = 0;
  readonly #protocol: ProtocolDefinition;
  readonly #nodes: readonly string[];
  readonly #replicas = new Map<string, ProtocolReplica>();
  readonly #prng = new Prng(1);
  readonly #services = createServices(this.#prng.fork());
  #lastMsgId = 0;

  constructor(protocol: ProtocolDefinition, nodes: readonly string[]) {
    this.#protocol = protocol;
    this.#nodes = nodes;
    for (const node of nodes) this.restart(node);
  }

  /** Starts a node without any stored state. */
  restart(node: string): void {
    const { schedule } = this;
    this.#replicas.get(node)?.stop();
    const steps = new Subject<ActorStep>();
    steps.subscribe((step) => this.steps.push({ ...step, node }));
    const ports = {
      nowMs: () => schedule.nowMs,
      wallMs: () => schedule.nowMs,
      timers: simulatedTimers(schedule, (run) => run()),
      wire: { send: (src: string, dest: string, body: JsonEvent) => this.#route(src, dest, body) },
    };
    const storage = { disk: new VolatileDisk(), restored: {}, isDurable: false };
    const deps = {
      isStrict: true,
      isVirtual: true,
      runsClientCharts: true,
      drawSeed: () => this.#prng.seed(),
      onError(error: unknown) {
        throw error;
      },
    };
    const parts = [node, this.#nodes, storage, ports, {}, { steps }] as unknown as CoreParts;
    const replica = new ProtocolReplica(this.#protocol, deps, parts);
    replica.replies.subscribe(({ client, body }) => this.replies.push({ ...(body as JsonEvent), client }));
    this.#replicas.set(node, replica);
    replica.start();
    replica.endTurn();
  }

  advance(ms: number): void {
    const untilMs = this.schedule.nowMs + ms;
    this.schedule.at(untilMs, () => {});
    while (this.schedule.runNext(untilMs));
  }

  /** Sends a request. @returns its `msg_id` */
  send(client: string, node: string, request: { readonly type: string }): number {
    this.#lastMsgId += 1;
    this.#deliver(client, node, { ...request, msg_id: this.#lastMsgId });
    return this.#lastMsgId;
  }

  /** @returns the reply without its ids; null if there is none within that time */
  call<Request extends { type: string }>(client: string, node: string, request: Request, timeoutMs = 1000) {
    const msgId = this.send(client, node, request);
    for (let waitedMs = 0; waitedMs < timeoutMs; waitedMs += 10) {
      this.advance(10);
      const found = this.replies.find((reply) => reply.in_reply_to === msgId);
      if (found === undefined) continue;
      const { client: _, in_reply_to: __, ...reply } = found;
      return reply as JsonEvent;
    }
    return null;
  }

  #route(src: string, dest: string, body: JsonEvent): void {
    this.messageCount += 1;
    const service = this.#services.get(dest);
    const later = (run: () => void) => this.schedule.after(LATENCY_MS, run);
    if (service !== undefined)
      later(() => this.#deliver(dest, src, { ...service(src, body), in_reply_to: body.msg_id } as JsonEvent));
    else if (!this.#nodes.includes(dest)) {
      if (!/^c\d{1,3}$/.test(dest)) throw new Error(`${src} wrote to ${dest}, which Maelstrom does not know`);
      this.replies.push({ ...body, client: dest });
    } else if (this.isolated.has(src) === this.isolated.has(dest))
      later(() => this.#deliver(src, dest, body));
  }

  #deliver(from: string, node: string, body: JsonEvent): void {
    const replica = this.#replicas.get(node)!;
    replica.deliver([{ type: 'raw', from, body }]);
    replica.endTurn();
  }
}
