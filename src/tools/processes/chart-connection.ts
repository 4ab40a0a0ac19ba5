import type { JsonEvent } from '../../../machines/operations.ts';
import { ChartClient } from '../../core/maelstrom/protocol/chart-client.ts';
import { createReadings } from '../../core/maelstrom/protocol/replica.ts';
import { fitDelay, wallMs } from '../../core/platform/clock.ts';
import type { Tracer } from '../../core/trace/tracer.ts';
import { messageOf } from '../../core/util/format.ts';
import type { Prng } from '../../core/util/prng.ts';
import { type ReplyShapes, replyProblem } from '../workloads/replies.ts';
import type { Reply, Request } from '../workloads/workload.ts';
import type { ProcessClient } from './clients.ts';
import type { Network } from './network.ts';
import type { QueuedMonitor } from './queued-monitor.ts';

export type ChartConnectionOptions = {
  readonly monitor: QueuedMonitor;
  readonly nodes: readonly string[];
  readonly network: Network;
  readonly replies: ReplyShapes;
  readonly prng: Prng;
  readonly nowMs: () => number;
  readonly tracer: Tracer | undefined;
  /** Called if the chart fails. */
  onError(problem: string): void;
};

/** A client chart in the process of the test. Its messages take the same network as those of the nodes. */
export class ChartConnection implements ProcessClient {
  readonly id: string;
  server: string | undefined;
  readonly #options: ChartConnectionOptions;
  readonly chart: ChartClient;
  #isClosed = false;
  #settle: ((reply: Reply) => void) | null = null;

  constructor(id: string, options: ChartConnectionOptions) {
    const { monitor, nodes, network, prng, nowMs, tracer, onError } = options;
    this.id = id;
    this.#options = options;
    // Without latency, the network delivers at once, which must not be in the middle of a step.
    network.attachPeerClient(id, {
      receive: (src, body) => queueMicrotask(() => this.chart.receive(src, body as JsonEvent)),
    });
    this.chart = new ChartClient(monitor.protocol, id, {
      nodes,
      isStrict: true,
      read: createReadings({ nowMs, wallMs }, () => prng.seed()),
      after(delayMs, fire) {
        const timer = setTimeout(fire, fitDelay(delayMs));
        return () => clearTimeout(timer);
      },
      send: (dest, body) => network.route(id, JSON.stringify({ src: id, dest, body })),
      onStep(cause, step) {
        for (const transition of step.transitions) tracer?.step(id, transition);
        monitor.observeClient(id, cause, step);
      },
      onError: (error) => {
        this.#isClosed = true;
        this.#settle?.('no reply');
        onError(messageOf(error));
      },
    });
  }

  call(node: string, request: Request): Promise<Reply> {
    if (this.#isClosed) return Promise.resolve('no reply');
    const { network, replies } = this.#options;
    this.server = node;
    return new Promise((resolve) => {
      this.#settle = resolve;
      this.chart.perform(node, request, (reply, server) => {
        this.server = server;
        const problem = replyProblem(replies, request.type, reply, node);
        if (problem !== undefined) network.onViolation(this.id, problem);
        this.#settle?.(problem === undefined ? reply : 'malformed reply');
      });
    });
  }

  close(): void {
    this.#isClosed = true;
    this.chart.stop();
    this.#settle?.('no reply');
  }
}
