import type { Json } from '../../../machines/util/json.ts';
import type { ChartClient } from '../../core/maelstrom/protocol/chart-client.ts';
import type { Prng } from '../../core/util/prng.ts';
import { hasDefiniteResult } from '../histories/history.ts';
import { ClientDriver, type OnOutcome, type OnReply, RECONNECT_MS } from '../workloads/client-driver.ts';
import { Recorder } from '../workloads/recorder.ts';
import type { Call, CallOutcome, Reply, Workload } from '../workloads/workload.ts';
import type { Network } from './network.ts';
import type { Schedule } from './schedule.ts';
import type { NetworkBody } from './trace.ts';

/** The timeout of a client, as in Maelstrom. */
export const CLIENT_TIMEOUT_MS = 1000;
/** After this time a session repeats a read with the same id. */
const REPEAT_MS = 100;

export type ClientsOptions = {
  readonly workload: Workload;
  readonly count: number;
  /** The nodes that clients may use; more may join. */
  readonly nodes: readonly string[];
  readonly keys: number;
  /** Whether the clients of a user's workload draw a node for each operation. */
  readonly moves?: boolean | undefined;
  /** The size of written values in messages; 0 for plain numbers. The history always contains numbers. */
  readonly valueBytes: number;
  /**
   * For a user's protocol, clients behave as Maelstrom's: they are named c1, c2 and so on, count `msg_id` from 1, and
   * send each request once. They also pause before another final call, because a node may refuse it for ever.
   */
  readonly maelstrom?: { readonly timeoutMs: number } | undefined;
  /** Starts the client with this name, if the protocol has a chart for its clients. */
  readonly openChart?: ((name: string) => ChartClient) | undefined;
  /** May throw, so that a malformed reply reaches neither the workload nor the history. */
  validateReply(call: Call, reply: Reply): void;
  /** Called when an operation has ended. */
  onEnd(ended: EndedCall): void;
};

export type EndedCall = {
  readonly call: Call;
  readonly startedMs: number;
  readonly outcome: CallOutcome;
  readonly reply: Reply;
  /** The client's own link has lost each copy of the request, or its reply. */
  readonly isLost: boolean;
};

/** The clients of a run in virtual time. */
export class Clients extends ClientDriver {
  /** For each client without a chart that waits for a reply, the function that ends its wait. */
  readonly timeouts = new Map<string, () => void>();
  /** The number of clients that `single` and `burst` have added. */
  singles = 0;
  /** `finish` leaves out the final calls for which this is false. */
  needsFinalCall: (call: Call) => boolean = () => true;
  readonly #schedule: Schedule;
  readonly #prng: Prng;
  readonly #network: Network;
  readonly #options: ClientsOptions;
  /** The latest request of each client: how often it was sent, and how many copies and replies were lost. */
  readonly #requests = new Map<string, { readonly msgId: number; sent: number; lost: number }>();
  /** For each client, the ids of the requests whose replies have come after their timeouts. */
  readonly #late = new Map<string, Set<unknown>>();

  constructor(schedule: Schedule, prng: Prng, network: Network, options: ClientsOptions) {
    const { workload, count, nodes, keys, moves, maelstrom } = options;
    const nowMs = () => schedule.nowMs;
    super({
      drawn: workload.clients({ prng: prng.fork(), count, nodes: () => nodes, keys, moves }),
      count,
      prng,
      recorder: new Recorder(nowMs),
      firstAddress: maelstrom === undefined || workload.script !== undefined ? null : 1,
      nowMs,
      isUp: (node) => network.isUp(node),
    });
    this.#schedule = schedule;
    this.#prng = prng;
    this.#network = network;
    this.#options = options;
    network.onClientLoss = (client, msgId) => {
      const request = this.#requests.get(client);
      if (request !== undefined && request.msgId === msgId) request.lost += 1;
    };
  }

  get timeoutMs(): number {
    return this.#options.maelstrom?.timeoutMs ?? CLIENT_TIMEOUT_MS;
  }

  /** Lets all clients perform operations until `untilMs`, each at this rate. */
  run(opsPerSecond: number, untilMs: number): void {
    const [schedule, prng] = [this.#schedule, this.#prng];
    const { script } = this.#options.workload;
    if (script !== undefined) {
      // In some runs the calls overlap, and in others they are far apart.
      const fromMs = prng.between(0, untilMs / 4);
      const spanMs = prng.pick([5, 100, untilMs / 2]);
      this.runScript(script, untilMs, () => fromMs + prng.between(0, spanMs));
    } else if (opsPerSecond > 0) {
      const waitMs = () => prng.waitMs(opsPerSecond);
      this.runLoad((_, go) => schedule.after(waitMs(), () => schedule.nowMs < untilMs && go(), waitMs));
    }
  }

  hasLateReply(name: string, msgId?: number): boolean {
    const ids = this.#late.get(name);
    return ids !== undefined && (msgId === undefined || ids.has(msgId));
  }

  /** Whether the workload has plain reads and writes, for `single`. */
  get takesSingles(): boolean {
    return this.drawn.single !== undefined;
  }

  /** Lets a new client send one read or write to this node, if the workload has such operations. */
  single(kind: 'read' | 'write', node: string): void {
    const call = this.drawn.single?.(kind, node);
    if (call === undefined) return;
    this.singles += 1;
    this.perform(`c-${this.singles}`, -1, call);
  }

  /** Lets new clients each make one call of the workload. */
  burst(count: number): void {
    const { workload, nodes } = this.#options;
    for (let made = 0; made < count && workload.script === undefined; made += 1) {
      this.singles += 1;
      const client = this.#options.count + nodes.length + this.singles;
      this.perform(`c-${this.singles}`, client, this.drawn.next(client));
    }
  }

  /**
   * Repeats each final call of a node until the node serves it.
   * @returns a function that ends the attempts
   */
  finish(node: string, done: () => void, recorder = this.recorder): () => void {
    const calls = this.drawn.finalCalls(node)[Symbol.iterator]();
    let isStopped = false;
    const next = (call: Call | undefined): void => {
      if (call === undefined) return done();
      if (isStopped) return;
      if (!this.needsFinalCall(call)) return next(calls.next().value);
      const onOutcome = (outcome: CallOutcome) => {
        if (hasDefiniteResult(outcome)) next(calls.next().value);
        else if (this.#options.maelstrom) this.#schedule.after(REPEAT_MS, () => next(call));
        else next(call);
      };
      this.perform(`c-${node}`, -1, call, onOutcome, recorder);
    };
    next(calls.next().value);
    return () => {
      isStopped = true;
    };
  }

  /** Records what a client has seen without a request, such as the events of a stream. */
  observe(operation: Call['operation'], value: Json): void {
    const process = this.reserveProcess();
    this.recorder.add({ process, type: 'invoke', ...operation });
    this.recorder.add({ process, type: 'ok', ...operation, value });
  }

  override perform(label: string, client: number, call: Call, done?: OnOutcome, recorder?: Recorder): void {
    const startedMs = this.#schedule.nowMs;
    const onOutcome: OnOutcome = (outcome, reply) => {
      const { sent = 0, lost = 0 } = this.#requests.get(this.addressOf(label)) ?? {};
      const isLost = reply === 'no reply' && lost > 0 && lost >= sent;
      this.#options.onEnd({ call, startedMs, outcome, reply, isLost });
      done?.(outcome, reply);
    };
    super.perform(label, client, call, onOutcome, recorder);
  }

  protected timeOut(name: string): void {
    this.timeouts.get(name)?.();
  }

  protected after(delayMs: number, run: () => void): void {
    this.#schedule.after(delayMs, run);
  }

  protected exchange(name: string, call: Call, onValidReply: OnReply, isExtra: boolean): void {
    const onReply: OnReply = (reply, server) => {
      if (!isExtra) this.#options.validateReply(call, reply);
      onValidReply(reply, server);
    };
    const { node, operation } = call;
    const { f, session } = operation;
    const { maelstrom, openChart } = this.#options;
    if (openChart !== undefined) {
      return this.charts
        .getOrInsertComputed(name, () => openChart(name))
        .perform(node, call.request, onReply);
    }
    const msgId = maelstrom ? (this.#requests.get(name)?.msgId ?? 0) + 1 : this.recorder.events.length;
    const request = { msgId, sent: 0, lost: 0 };
    this.#requests.set(name, request);
    let isOver = false;
    const end = (reply: Reply) => {
      if (isOver) return;
      isOver = true;
      this.#schedule.cancel(timeout);
      this.timeouts.delete(name);
      onReply(reply, node);
    };
    const giveUp = () => end('no reply');
    const timeout = this.#schedule.after(call.timeoutMs ?? this.timeoutMs, giveUp);
    this.timeouts.set(name, giveUp);
    this.#network.attachClient(name, (reply) => {
      if (reply.in_reply_to === msgId && !isOver) end(this.#shrunk(reply));
      else this.#late.set(name, (this.#late.get(name) ?? new Set()).add(reply.in_reply_to));
    });
    const body = { ...this.#grown(call.request as NetworkBody), msg_id: msgId };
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
  #grown(request: NetworkBody): NetworkBody {
    const { valueBytes } = this.#options;
    if (valueBytes === 0) return request;
    const grown = (field: 'value' | 'from' | 'to') =>
      typeof request[field] === 'number' ? { [field]: `${request[field]} `.padEnd(valueBytes, '.') } : {};
    return { ...request, ...grown('value'), ...grown('from'), ...grown('to') };
  }

  /** Replaces a large value in a reply by its number. */
  #shrunk(reply: NetworkBody): Reply & object {
    if (this.#options.valueBytes === 0) return reply as Reply & object;
    const { value } = reply;
    const small: Json | undefined = typeof value === 'string' ? Number.parseInt(value, 10) : value;
    return { ...reply, ...(small === undefined ? {} : { value: small }) } as Reply & object;
  }
}
