import type { AnyEventObject } from 'xstate';
import type { ChartClient } from '../../core/maelstrom/protocol/chart-client.ts';
import type { ProtocolDefinition, ScriptedRequest } from '../../core/maelstrom/protocol/definition.ts';
import type { Prng } from '../../core/util/prng.ts';
import type { Recorder } from './recorder.ts';
import { drawRequestTimes, nextRequest, toScriptedReply } from './requests.ts';
import type { Call, CallOutcome, Clients, OpenCall, Reply, Request, Workload } from './workload.ts';

/** How soon a client tries again to reach a node that is down. So its request is the first one to a restarted node. */
export const RECONNECT_MS = 10;
/**
 * With this timeout, a client without a chart waits until the driver lets it give up. It must outlast the time limit for
 * a reply, which grows with the delays of the charts.
 */
export const NO_TIMEOUT_MS = Number.MAX_SAFE_INTEGER;

export type DriverOptions = {
  /** The workload's own clients, which choose the operations. */
  readonly drawn: Clients;
  /** The number of clients under load. */
  readonly count: number;
  readonly prng: Prng;
  readonly recorder: Recorder;
  /** Clients are named `c` and a number, beginning with this one. With null, their labels are their names. */
  readonly firstAddress: number | null;
  nowMs(): number;
  isUp(node: string): boolean;
};

/** @param server the node that has served the call. A client chart chooses it itself */
export type OnReply = (reply: Reply, server: string) => void;
export type OnOutcome = (outcome: CallOutcome, reply: Reply) => void;

/**
 * Performs the operations of a workload's clients, and records the history. Each client has one open call at a time.
 * `sim` and `test` supply the timers and the network.
 */
export abstract class ClientDriver {
  readonly drawn: Clients;
  readonly recorder: Recorder;
  readonly charts = new Map<string, ChartClient>();
  /** Called before each request. @param made null for one that is not the workload's */
  onCall: ((label: string, made: { readonly client: number; readonly call: Call } | null) => void) | null =
    null;
  readonly #options: DriverOptions;
  readonly #addresses = new Map<string, string>();
  /** The process of each idle client in the history, by its label. */
  readonly #processes = new Map<string, number>();
  /** The operations whose outcomes the clients wait for, by their labels. */
  readonly #busy = new Map<string, OpenCall>();
  /** The calls that have outlasted their timeouts, because a request can block. */
  readonly #kept = new WeakSet<OpenCall>();
  /** The number of calls of each client, which is the `msg_id` of its latest one if it follows Maelstrom. */
  readonly #callCounts = new Map<string, number>();
  /** The calls that clients without a chart have given up. */
  #givenUp: { readonly call: OpenCall; readonly msgId: number }[] = [];
  #patience: { readonly timeoutMs: number; canBlock(calls: readonly OpenCall[]): boolean } | null = null;
  #nextProcess = 0;
  #nextClient: number;

  constructor(options: DriverOptions) {
    this.#options = options;
    this.#nextClient = options.count;
    this.drawn = options.drawn;
    this.recorder = options.recorder;
  }

  /** Whether a client has got a reply after its timeout: to the request with this id, or else to any. */
  abstract hasLateReply(name: string, msgId?: number): boolean;
  /** Ends the call of a client without a chart, as its timeout does. */
  protected abstract timeOut(name: string): void;
  protected abstract after(delayMs: number, run: () => void): void;
  /** Gives a call to the client's chart, or else sends its request and waits for the reply until the timeout. */
  protected abstract exchange(name: string, call: Call, onReply: OnReply, isExtra: boolean): void;

  /** The clients so far, in the order of their addresses. */
  get labels(): Iterable<string> {
    return this.#addresses.keys();
  }

  /** Whether a client without a chart waits for a reply or its timeout. */
  get awaitsReply(): boolean {
    return this.charts.size === 0 && [...this.#busy.values()].some((call) => !this.#kept.has(call));
  }

  /** The name that nodes see for a client. */
  addressOf(label: string): string {
    const { firstAddress } = this.#options;
    if (firstAddress === null) return label;
    return this.#addresses.getOrInsertComputed(label, () => `c${firstAddress + this.#addresses.size}`);
  }

  /**
   * Call it before a load without faults. Its clients then do not give up while a request that can block is open.
   * Otherwise a lock would go to a client that never releases it, and that would excuse all later requests.
   */
  waitWhileBlocked(protocol: ProtocolDefinition, { listNonBlocking }: Workload, timeoutMs: number): void {
    if (listNonBlocking === undefined || protocol.client !== null || protocol.mayIgnoreRequests) return;
    const canBlock = (calls: readonly OpenCall[]) =>
      listNonBlocking(calls, this.recorder.events).length < calls.length;
    this.#patience = { timeoutMs, canBlock };
  }

  /** Starts the clients of the load. @param awaitTurn calls `go` when the client may begin its next operation */
  protected runLoad(awaitTurn: (client: number, go: () => void) => void): void {
    for (let client = 0; client < this.#options.count; client += 1) {
      this.#processes.set(`c${client}`, this.reserveProcess());
      const go = () => this.#performUnderLoad(client, () => awaitTurn(client, go));
      awaitTurn(client, go);
    }
  }

  #performUnderLoad(client: number, done: OnOutcome): void {
    const label = `c${client}`;
    const call = this.drawn.next(client);
    const patience = this.#patience;
    if (patience === null) return this.perform(label, client, call, done);
    this.perform(label, client, { ...call, timeoutMs: NO_TIMEOUT_MS }, done);
    const open = this.#busy.get(label)!;
    this.after(patience.timeoutMs, () => {
      if (this.#busy.get(label) !== open) return;
      if (patience.canBlock(this.listOpen())) this.#kept.add(open);
      else this.timeOut(open.client);
    });
  }

  /** Lets each client make its call after a delay, and go on as long as it continues. Each call waits for its node. */
  runScript(script: readonly Call[], untilMs: number, drawDelayMs = () => 0): void {
    const { nowMs, isUp } = this.#options;
    for (const [client, first] of script.entries()) {
      const send = (call: Call) => {
        if (isUp(call.node))
          this.perform(`c${client + 1}`, client, call, () => {
            if (this.drawn.continues?.(client)) send(this.drawn.next(client));
          });
        else if (nowMs() <= untilMs) this.after(RECONNECT_MS, () => send(call));
      };
      this.after(drawDelayMs(), () => send(first));
    }
  }

  /** Lets a new client send these requests beside the workload. The history notes them, but its checker ignores them. */
  runExtra(label: string, requests: readonly ScriptedRequest[], loadMs: number): void {
    const { prng, nowMs, isUp } = this.#options;
    const fromMs = nowMs();
    const timesMs = drawRequestTimes(requests.length, loadMs, prng);
    const replies: AnyEventObject[] = [];
    const sendNext = () => {
      const next = nextRequest(requests, replies);
      const elapsedMs = nowMs() - fromMs;
      if (next === null || elapsedMs >= loadMs) return;
      const waitMs = isUp(next.node) ? timesMs[replies.length]! - elapsedMs : RECONNECT_MS;
      if (waitMs > 0) return this.after(Math.max(waitMs, 1), sendNext);
      this.sendExtra(label, next.node, next.request, (reply) => {
        replies.push(toScriptedReply(reply));
        this.after(0, sendNext);
      });
    };
    sendNext();
  }

  /** Sends one request that is not the workload's. */
  sendExtra(label: string, node: string, request: Request, onReply: OnReply, timeoutMs?: number): void {
    const name = this.addressOf(label);
    this.onCall?.(label, null);
    this.recorder.extraRequest(name, node, request);
    this.exchange(name, { node, request, operation: { f: request.type }, timeoutMs }, onReply, true);
  }

  /**
   * Makes one call of the workload. After an unknown outcome, the operation may still be in flight, so the client continues
   * as a new process.
   * @param client its number in the workload; -1 for one that the workload does not follow
   */
  perform(label: string, client: number, call: Call, done?: OnOutcome, recorder = this.recorder): void {
    const { nowMs } = this.#options;
    const name = this.addressOf(label);
    const process = this.#processes.get(label) ?? this.reserveProcess();
    this.#processes.delete(label);
    this.onCall?.(label, { client, call });
    recorder.began(process, call, name);
    const open = { client: name, node: call.node, request: call.request };
    this.#busy.set(label, open);
    const beganMs = nowMs();
    const msgId = (this.#callCounts.get(name) ?? 0) + 1;
    this.#callCounts.set(name, msgId);
    const onReply: OnReply = (reply, node) => {
      this.#busy.delete(label);
      if (reply === 'no reply' && this.charts.size === 0)
        this.#givenUp.push({ call: { ...open, beganMs }, msgId });
      const outcome = this.drawn.ended(client, call, reply);
      if (node !== call.node) recorder.redirect(process, node);
      recorder.ended(process, { ...call, node }, outcome, nowMs() - beganMs);
      if (outcome.type !== 'info') this.#processes.set(label, process);
      done?.(outcome, reply);
    };
    this.exchange(name, call, onReply, false);
  }

  /** Lets a client of the load, or one from `reserveClient`, make one call. */
  begin(client: number, call: Call, recorder: Recorder) {
    let outcome: CallOutcome | null = null;
    const done = (ended: CallOutcome) => {
      outcome = ended;
    };
    this.perform(`c${client}`, client, call, done, recorder);
    return { name: this.addressOf(`c${client}`), outcome: () => outcome };
  }

  /** Lets the clients without a chart stop waiting for their replies. */
  giveUp(): void {
    for (const { client } of [...this.#busy.values()]) this.timeOut(client);
  }

  /** The operations that have not ended. Only a client chart must also complete a request that is not the workload's. */
  listOpen(): OpenCall[] {
    if (this.charts.size === 0) return [...this.#busy.values()];
    return [...this.charts].flatMap(([client, { open }]) => (open ? { client, ...open } : []));
  }

  /** The calls that clients without a chart have given up, and that have got no late reply either. */
  listUnanswered(): OpenCall[] {
    this.#givenUp = this.#givenUp.filter(({ call, msgId }) => !this.hasLateReply(call.client, msgId));
    return this.#givenUp.map(({ call }) => call);
  }

  /** The numbers of the clients that wait for no outcome. */
  listIdle(): number[] {
    return [...Array(this.#nextClient).keys()].filter((client) => !this.#busy.has(`c${client}`));
  }

  /** Returns the number of a client that has made no call yet. */
  reserveClient(): number {
    return this.#nextClient++;
  }

  protected reserveProcess(): number {
    return this.#nextProcess++;
  }
}
