import type { MaelstromEvent } from '../../../machines/maelstrom/events.ts';
import type { Json } from '../../../machines/util/json.ts';
import type { ActorStep } from '../runtime/chart-actor.ts';
import { NAMELESS } from '../trace/format.ts';
import type { Tracer } from '../trace/tracer.ts';

/** Traces one real node: the steps of its actors, and the messages that it sends and receives. */
export class NodeTracer {
  readonly #tracer: Tracer;
  readonly #tracesMessages: boolean;
  #nodeName = NAMELESS;

  /** @param messages whether to trace messages as well as steps; false if the process that routes them traces them */
  constructor(tracer: Tracer, { messages }: { readonly messages: boolean }) {
    this.#tracer = tracer;
    this.#tracesMessages = messages;
  }

  traceStep(step: ActorStep): void {
    this.#tracer.step(this.#nodeName, step);
  }

  traceSent(src: string, dest: string, body: { readonly [name: string]: Json }): void {
    if (this.#tracesMessages) this.#tracer.sent(src, dest, body as typeof body & { readonly type: string });
  }

  /** Called with each incoming event before the node gets it. */
  traceReceived(event: MaelstromEvent): void {
    if (event.type === 'init.received') this.#setNodeName(event.nodeId, event.nodeIds);
    if (!this.#tracesMessages) return;
    switch (event.type) {
      case 'peers.received':
        for (const { from, ...body } of event.messages)
          this.#tracer.heard(from, this.#nodeName, body.type === 'raw' ? body.body : body);
        return;
      case 'requests.received':
        for (const { client, msgId, op } of event.requests) {
          this.#tracer.heard(client, this.#nodeName, { ...op, ...(msgId === null ? {} : { msg_id: msgId }) });
        }
        return;
      case 'init.received':
        return this.#tracer.heard(event.client, this.#nodeName, { type: 'init' });
    }
  }

  #setNodeName(name: string, nodes: readonly string[]): void {
    if (this.#nodeName !== NAMELESS) return;
    this.#nodeName = name;
    // If another process traces the messages, it also records the names of the nodes.
    if (this.#tracesMessages) this.#tracer.cluster(nodes);
  }
}
