import { fateOf, Links } from '../faults/links.ts';
import type { Dice } from '../kit/dice.ts';
import { Tally } from '../kit/tally.ts';
import type { Tracer } from '../trace/tracer.ts';
import { DelayLine } from './delay-line.ts';
import { type Body, exactBody, exactLine, type Message, readMessage } from './envelope.ts';
import type { NodeProcess } from './node-process.ts';
import { createServices, type Service } from './services.ts';

/**
 * The network between nodes and clients, as in Maelstrom. Messages between nodes take time, and faults can drop, repeat
 * or reorder them. Messages from and to clients always arrive, and at once, unless the node is down. Messages from and to
 * services take time, but no fault of the network affects them.
 */

export const LATENCY_KINDS = ['constant', 'uniform', 'exponential'] as const;

/**
 * The latency of messages between nodes. It is drawn for each message, so all kinds but `constant` reorder messages.
 */
export type Latency = {
  /** constant: always the mean; uniform: from 0 to twice the mean; exponential: a few take very long. */
  readonly kind: (typeof LATENCY_KINDS)[number];
  readonly meanMs: number;
};

export type NetworkOptions = {
  readonly latency: Latency;
  readonly dice: Dice;
  readonly nowMs: () => number;
  /** Called when a node does something that Maelstrom would reject. */
  readonly onViolation: (node: string, problem: string) => void;
  /** Called when a node does something unusual that Maelstrom accepts. */
  readonly onNote?: (node: string, text: string) => void;
  /** Called for every message between nodes when it is sent, also if it will be lost. */
  readonly onPeerMessage?: (message: Message) => void;
  /** Records every message, and whether it arrived; null without a trace. */
  readonly tracer?: Tracer | null;
};

/** The receiver of messages to a client. */
export type ClientInbox = { receive(src: string, body: Body): void };

/** Clients outside of the run, through `--listen`. `reply` returns false if `dest` is none of them. */
export type OutsideClients = { reply(src: string, dest: string, body: Body): boolean };

export class Network {
  /** Messages between nodes, and from and to services, by type; lost ones included. */
  readonly sent = new Tally();
  /** Messages that were lost, and requests of clients to nodes that were down, by the reason. */
  readonly lost = { loss: 0, partition: 0, down: 0, overflow: 0 };
  readonly #options: NetworkOptions;
  readonly #startMs: number;
  readonly #delayed: DelayLine;
  readonly #nodes = new Map<string, NodeProcess>();
  readonly #clients = new Map<string, ClientInbox>();
  readonly #services: ReadonlyMap<string, Service>;
  /** Nodes that are not set up yet, each with the only client that reaches it. */
  readonly #reserved = new Map<string, string>();
  /**
   * Deliveries to processes that have written nothing yet. A node with a thread for each message could otherwise handle
   * gossip before its `init`, and answer without knowing its name.
   */
  readonly #early = new Map<string, (() => void)[]>();
  #operators: OutsideClients | null = null;
  /** The current faults of links between nodes. */
  readonly links = new Links();
  /** Separate dice, so that faults do not change the other random draws. */
  readonly #faultDice: Dice;
  readonly onViolation: (node: string, problem: string) => void;
  readonly onNote: (node: string, text: string) => void;

  constructor(options: NetworkOptions) {
    this.#options = options;
    this.onViolation = options.onViolation;
    this.onNote = options.onNote ?? (() => {});
    this.#startMs = options.nowMs();
    this.#delayed = new DelayLine(options.nowMs);
    this.#faultDice = options.dice.fork();
    this.#services = createServices(options.dice.fork());
  }

  /** From now on, this process receives the messages to its node. */
  attachNode(node: NodeProcess): void {
    this.#nodes.set(node.id, node);
    this.#early.set(node.id, []);
  }

  /** A node counts as down for other nodes and all other clients, until this is called again with null. */
  reserve(node: string, client: string | null): void {
    if (client === null) this.#reserved.delete(node);
    else this.#reserved.set(node, client);
  }

  attachClient(id: string, inbox: ClientInbox): void {
    this.#clients.set(id, inbox);
  }

  attachOperators(operators: OutsideClients): void {
    this.#operators = operators;
  }

  /** Drops all delayed messages. */
  close(): void {
    this.#delayed.clear();
  }

  /** Sends the request of a client, as a line. @throws Error if there is no such node */
  request(dest: string, line: string): void {
    const node = this.#nodes.get(dest);
    if (node === undefined) throw new Error(`there is no node ${dest}`);
    const { tracer } = this.#options;
    let id = 0;
    if (tracer) {
      const { src, body } = JSON.parse(line) as Message;
      id = tracer.sent(src, dest, body);
    }
    const only = this.#reserved.get(dest);
    const isUp = node.running && (only === undefined || only === (JSON.parse(line) as Message).src);
    // The client gets no error: it waits until its timeout, and cannot know the outcome.
    this.#deliver(id, node, line, isUp ? null : 'down');
  }

  /** Routes a line that a node wrote. */
  route(sender: string, line: string): void {
    for (const deliver of this.#early.get(sender)?.splice(0) ?? []) deliver();
    const message = readMessage(line, (dest) => this.#nodes.has(dest) || this.#services.has(dest));
    if ('problem' in message) return this.onViolation(sender, message.problem);
    const { src } = message;
    if (src !== sender) {
      // Maelstrom's own demo/python/raft.py forwards requests with the client as `src`.
      if (!this.#nodes.has(src) && !this.#clients.has(src))
        return this.onViolation(sender, `wrote a message from "${src}", which does not exist: ${line}`);
      this.onNote(sender, 'sends messages whose "src" is another node or client; Maelstrom allows it');
    }
    if (this.#nodes.has(message.dest)) {
      this.#carry(message, line);
      return;
    }
    const service = this.#services.get(message.dest);
    if (service !== undefined) return this.#consult(service, { ...message, body: exactBody(message, line) });
    const client = this.#clients.get(message.dest);
    if (client === undefined && this.#operators?.reply(sender, message.dest, message.body) !== true) {
      return this.onViolation(
        sender,
        `wrote to ${JSON.stringify(message.dest)}, which does not exist: ${line}`,
      );
    }
    const { tracer } = this.#options;
    tracer?.received(tracer.sent(sender, message.dest, message.body));
    client?.receive(sender, exactBody(message, line));
  }

  /** Carries a request to a service, and its reply back. */
  #consult(service: Service, request: Message): void {
    const { tracer } = this.#options;
    const { src, dest, body } = request;
    // A reply is for the process that asked. After a restart, another request may have the same id.
    const node = this.#nodes.get(src);
    const id = this.#record(request);
    this.#after(this.#drawDelayMs(), () => {
      tracer?.received(id);
      const answer = {
        ...service(src, body),
        ...(body.msg_id === undefined ? {} : { in_reply_to: body.msg_id }),
      };
      const reply = { src: dest, dest: src, body: answer };
      const replyId = this.#record(reply);
      this.#after(this.#drawDelayMs(), () => {
        if (node !== undefined) return this.#deliver(replyId, node, exactLine(reply), obstacleAt(node));
        // A node has forwarded the request in the name of a client.
        tracer?.received(replyId);
        this.#clients.get(src)?.receive(dest, answer);
      });
    });
  }

  /** Counts a message. @returns its id in the trace */
  #record({ src, dest, body }: Message): number {
    this.sent.count(body.type, this.#options.nowMs() - this.#startMs);
    return this.#options.tracer?.sent(src, dest, body) ?? 0;
  }

  #after(delayMs: number, run: () => void): void {
    if (delayMs === 0) run();
    else this.#delayed.send(delayMs, run);
  }

  #carry(message: Message, line: string): void {
    this.#options.onPeerMessage?.(message);
    const { src, dest } = message;
    const id = this.#record(message);
    // As in Maelstrom, a message with a client as `src` is not delayed.
    const delayMs = this.#nodes.has(src) ? this.#drawDelayMs() : 0;
    const copies = fateOf(this.links.troubleOf(src, dest), this.#faultDice);
    if (copies.length === 0) this.#lose(id, 'loss');
    for (const laterMs of copies) this.#after(delayMs + laterMs, () => this.#arrive(id, src, dest, line));
  }

  #arrive(id: number, src: string, dest: string, line: string): void {
    // The current process of the node: it may have restarted since the message was sent.
    const node = this.#nodes.get(dest) as NodeProcess;
    const state = this.#reserved.has(dest) ? 'down' : obstacleAt(node);
    const obstacle = this.links.isCut(src, dest) ? 'partition' : state;
    if (obstacle !== null || node.hasSpoken) this.#deliver(id, node, line, obstacle);
    else this.#early.get(dest)?.push(() => this.#deliver(id, node, line, null));
  }

  /** @param obstacle why the message is lost; null if it arrives */
  #deliver(id: number, node: NodeProcess, line: string, obstacle: keyof Network['lost'] | null): void {
    if (obstacle !== null) return this.#lose(id, obstacle);
    this.#options.tracer?.received(id);
    node.send(line);
  }

  #lose(id: number, reason: keyof Network['lost']): void {
    this.lost[reason] += 1;
    this.#options.tracer?.lost(id, reason);
  }

  #drawDelayMs(): number {
    const { latency, dice } = this.#options;
    if (latency.meanMs === 0) return 0;
    switch (latency.kind) {
      case 'constant':
        return latency.meanMs;
      case 'uniform':
        return dice.fraction() * 2 * latency.meanMs;
      case 'exponential':
        return -Math.log(1 - dice.fraction()) * latency.meanMs;
    }
  }
}

function obstacleAt(node: NodeProcess): 'down' | 'overflow' | null {
  return !node.running ? 'down' : node.overwhelmed ? 'overflow' : null;
}
