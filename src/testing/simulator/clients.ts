import type { Json } from '../../../machines/json.ts';
import type { Prng } from '../../util/prng.ts';
import { isServed } from '../histories/history.ts';
import { Recorder } from '../workloads/recorder.ts';
import { listProbes, type Probe } from '../workloads/recovery.ts';
import type { Call, Clients as Drawn, Outcome, Reply, Workload } from '../workloads/workload.ts';
import type { Body, Network } from './network.ts';
import type { Schedule } from './schedule.ts';

/** The timeout of a client, as in Maelstrom. */
export const CLIENT_TIMEOUT_MS = 1000;
/** After this time a session repeats a read with the same id. */
const REPEAT_MS = 100;
/**
 * How soon a session tries again to reach a node that is down. So its read is the first request to a restarted node.
 */
const RECONNECT_MS = 10;

export type ClientsOptions = {
  readonly workload: Workload;
  readonly count: number;
  /** The nodes that clients may use; more may join. */
  readonly nodes: readonly string[];
  readonly keys: number;
  /** The size of written values in messages; 0 for plain numbers. The history always contains numbers. */
  readonly valueBytes: number;
  /**
   * For a user's protocol, clients behave as Maelstrom's: they are named c1, c2 and so on, count `msg_id` from 1, and
   * send each request once. They also pause before another final call, because a node may refuse it for ever.
   */
  readonly maelstrom?: { readonly timeoutMs: number } | undefined;
  /** Called when an operation has ended. */
  onEnd(ended: EndedCall): void;
};

export type EndedCall = {
  readonly call: Call;
  readonly startedMs: number;
  readonly outcome: Outcome;
  readonly reply: Reply;
  /** The client's own link has lost each copy of the request, or its reply. */
  readonly isLost: boolean;
};

/** Performs the operations of a workload's clients in virtual time, and records the history. */
export class Clients {
  readonly recorder = new Recorder(() => this.#schedule.nowMs);
  readonly #schedule: Schedule;
  readonly #prng: Prng;
  readonly #network: Network;
  readonly #options: ClientsOptions;
  readonly #drawn: Drawn;
  /** The latest request of each client: how often it was sent, and how many copies and replies were lost. */
  readonly #requests = new Map<string, { readonly msgId: number; sent: number; lost: number }>();
  readonly #addresses = new Map<string, string>();
  #processes = 0;
  #retries = true;
  /** The number of clients that `single` has added. */
  singles = 0;

  constructor(schedule: Schedule, prng: Prng, network: Network, options: ClientsOptions) {
    this.#schedule = schedule;
    this.#prng = prng;
    this.#network = network;
    this.#options = options;
    network.onClientLoss = (client, msgId) => {
      const request = this.#requests.get(client);
      if (request !== undefined && request.msgId === msgId) request.lost += 1;
    };
    const { workload, count, nodes, keys } = options;
    this.#drawn = workload.clients({ prng: prng.fork(), count, nodes: () => nodes, keys });
  }

  get timeoutMs(): number {
    return this.#options.maelstrom?.timeoutMs ?? CLIENT_TIMEOUT_MS;
  }

  /** The name that nodes see for a client. */
  addressOf(label: string): string {
    const { maelstrom, workload } = this.#options;
    if (maelstrom === undefined || workload.script !== undefined) return label;
    const address = this.#addresses.get(label) ?? `c${this.#addresses.size + 1}`;
    this.#addresses.set(label, address);
    return address;
  }

  /** Lets all clients perform operations until `untilMs`, each at this rate and one at a time. */
  run(opsPerSecond: number, untilMs: number): void {
    const { script } = this.#options.workload;
    if (script !== undefined) return this.#runScript(script, untilMs);
    if (opsPerSecond === 0) return;
    const waitMs = () => this.#prng.waitMs(opsPerSecond);
    for (let client = 0; client < this.#options.count; client += 1) {
      let process = this.#processes++;
      const next = () => {
        this.#schedule.after(
          waitMs(),
          () => {
            if (this.#schedule.nowMs >= untilMs) return;
            this.#perform(`c${client}`, client, process, this.#drawn.next(client), ({ type }) => {
              // The operation may still be in flight, so the client continues as a new process.
              if (type === 'info') process = this.#processes++;
              next();
            });
          },
          waitMs,
        );
      };
      next();
    }
  }

  /** Makes each call once, when its node is up. In some runs the calls overlap, and in others they are far apart. */
  #runScript(script: readonly Call[], untilMs: number): void {
    const fromMs = this.#prng.between(0, untilMs / 4);
    const spanMs = this.#prng.pick([5, 100, untilMs / 2]);
    for (const [client, first] of script.entries()) {
      const send = (call: Call) => {
        if (this.#network.isUp(call.node))
          this.#perform(`c${client + 1}`, client, this.#processes++, call, () => {
            if (this.#drawn.continues?.(client)) send(this.#drawn.next(client));
          });
        else if (this.#schedule.nowMs <= untilMs) this.#schedule.after(RECONNECT_MS, () => send(call));
      };
      this.#schedule.after(fromMs + this.#prng.between(0, spanMs), () => send(first));
    }
  }

  #retry(attempt: () => void): void {
    if (!this.#retries) return;
    if (this.#options.maelstrom) this.#schedule.after(REPEAT_MS, attempt);
    else attempt();
  }

  /** Whether the workload has plain reads and writes, for `single`. */
  get takesSingles(): boolean {
    return this.#drawn.single !== undefined;
  }

  /** Lets a new client send one read or write to this node, if the workload has such operations. */
  single(kind: 'read' | 'write', node: string): void {
    const call = this.#drawn.single?.(kind, node);
    if (call === undefined) return;
    this.singles += 1;
    this.#perform(`c-${this.singles}`, -1, this.#processes++, call, () => {});
  }

  /** Repeats each final call of a node until the node serves it. Without final calls, any operation will do. */
  finish(node: string, done: () => void): void {
    const process = this.#processes++;
    const calls = this.#drawn.finalCalls(node)[Symbol.iterator]();
    const next = (call: Call | undefined) => {
      if (call === undefined) return done();
      this.#perform(`c-${node}`, -1, process, call, (outcome) =>
        isServed(outcome) ? next(calls.next().value) : this.#retry(() => next(call)),
      );
    };
    const first = calls.next().value;
    // A workload that settles allows no write after its final calls.
    if (first === undefined && !this.#options.workload.settles) this.#probe(node, done);
    else next(first);
  }

  /** Sends new operations to a node until it serves one. A write whose outcome is unknown must not be repeated. */
  #probe(node: string, done: () => void): void {
    const client = this.#options.count + this.#options.nodes.indexOf(node);
    this.#perform(`c-${node}`, client, this.#processes++, { ...this.#drawn.next(client), node }, (outcome) =>
      isServed(outcome) ? done() : this.#retry(() => this.#probe(node, done)),
    );
  }

  /** Ends the attempts of `finish`, which would compete with later calls. */
  stopRetries(): void {
    this.#retries = false;
  }

  /** @param hasRead whether some node has served all final reads */
  listProbes(hasRead: boolean): Probe[] {
    return listProbes(this.#drawn, this.#options.nodes[0]!, hasRead);
  }

  /** Makes a call once. */
  attempt(call: Call, done: (isServed: boolean) => void): void {
    this.#perform('c-probe', -1, this.#processes++, call, (outcome) => done(isServed(outcome)));
  }

  /** Records what a client has seen without a request, such as the events of a stream. */
  observe(operation: Call['operation'], value: Json): void {
    const process = this.#processes++;
    this.recorder.add({ process, type: 'invoke', ...operation });
    this.recorder.add({ process, type: 'ok', ...operation, value });
  }

  #perform(
    label: string,
    client: number,
    process: number,
    call: Call,
    done: (outcome: Outcome) => void,
  ): void {
    const { node, operation } = call;
    const { f, session } = operation;
    const { maelstrom } = this.#options;
    const name = this.addressOf(label);
    this.recorder.began(process, call, name);
    const msgId = maelstrom ? (this.#requests.get(name)?.msgId ?? 0) + 1 : this.recorder.events.length;
    const startedMs = this.#schedule.nowMs;
    const request = { msgId, sent: 0, lost: 0 };
    this.#requests.set(name, request);
    let isOver = false;
    const end = (reply: Reply) => {
      if (isOver) return;
      isOver = true;
      this.#schedule.cancel(timeout);
      const outcome = this.#drawn.ended(client, call, reply);
      this.recorder.ended(process, call, outcome);
      const isLost = reply === 'no reply' && request.lost > 0 && request.lost >= request.sent;
      this.#options.onEnd({ call, startedMs, outcome, reply, isLost });
      done(outcome);
    };
    const timeout = this.#schedule.after(this.timeoutMs, () => end('no reply'));
    this.#network.attachClient(name, (reply) => {
      if (reply.in_reply_to === msgId) end(this.#shrunk(reply));
    });
    const body = { ...this.#grown(call.request as Body), msg_id: msgId };
    const isRepeated = !maelstrom && session !== undefined && (f === 'read' || f === 'ryw_read');
    const send = () => {
      if (isOver) return;
      const isUp = this.#network.isUp(node);
      if (isUp || !isRepeated) {
        request.sent += 1;
        this.#network.sendForClient(name, node, body);
      }
      if (isRepeated) this.#schedule.after(isUp ? REPEAT_MS : RECONNECT_MS, send);
    };
    send();
  }

  /** Replaces the numbers in a request by values of the configured size. */
  #grown(request: Body): Body {
    const { valueBytes } = this.#options;
    if (valueBytes === 0) return request;
    const grown = (field: 'value' | 'from' | 'to') =>
      typeof request[field] === 'number' ? { [field]: `${request[field]} `.padEnd(valueBytes, '.') } : {};
    return { ...request, ...grown('value'), ...grown('from'), ...grown('to') };
  }

  /** Replaces a large value in a reply by its number. */
  #shrunk(reply: Body): Reply & object {
    if (this.#options.valueBytes === 0) return reply as Reply & object;
    const { value } = reply;
    const small: Json | undefined = typeof value === 'string' ? Number.parseInt(value, 10) : value;
    return { ...reply, ...(small === undefined ? {} : { value: small }) } as Reply & object;
  }
}
