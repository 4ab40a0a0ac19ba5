import type { JsonEvent } from '../../../machines/operations.ts';
import type { ProtocolDefinition } from '../../maelstrom/protocol/definition.ts';
import { type ProtocolHost, ProtocolReplica } from '../../maelstrom/protocol/replica.ts';
import { encode } from '../../protocol/codec.ts';
import type { TraceSink } from '../../trace/format.ts';
import { PropertyMonitor } from '../scenario/property-monitor.ts';
import { workloadOf } from '../scenario/protocol.ts';
import { replyProblem } from '../workloads/replies.ts';
import { createServices } from '../workloads/services.ts';
import type { Verdict } from '../workloads/workload.ts';
import { CLIENT_TIMEOUT_MS, type EndedCall } from './clients.ts';
import type { SimulatedHost } from './host.ts';
import type { Body } from './network.ts';
import type { SimulationOptions } from './options.ts';
import { type Phase, RunFailure, SimulatedRun, until } from './run.ts';

/** The time without faults and requests before the final reads, as in Maelstrom. */
const SETTLE_MS = 10_000;
/** How long nodes get for their final reads, and for an `eventually` property. */
const RECOVERY_MS = 30_000;

/** A run of a user's protocol. Its workload's checker and its own properties judge it. */
export class ProtocolRun extends SimulatedRun<object> {
  readonly #monitor: PropertyMonitor;

  constructor(
    protocol: ProtocolDefinition,
    options: SimulationOptions,
    observe: (line: string) => void = () => {},
    records: TraceSink | null = null,
  ) {
    const monitor = new PropertyMonitor(protocol);
    const host: ProtocolHost = {
      isStrict: true,
      isVirtual: true,
      drawSeed: () => this.prng.seed(),
      onStep(id, cause, _step, actor) {
        monitor.observe(id, cause, actor);
        if (monitor.violation !== null) throw new RunFailure(monitor.violation);
      },
      onError(error) {
        throw error;
      },
    };
    super(options, observe, records, {
      workload: workloadOf(protocol),
      createCore: (...parts) => new ProtocolReplica(protocol, host, parts),
    });
    this.#monitor = monitor;
    for (const [name, serve] of createServices(this.prng.fork())) {
      this.network.attach(name, (line) => {
        const { src, body } = JSON.parse(line) as { src: string; body: JsonEvent };
        const reply = { ...serve(src, body), ...('msg_id' in body && { in_reply_to: body.msg_id }) };
        this.network.sendForClient(name, src, reply as Body);
      });
    }
  }

  onStart(host: SimulatedHost): void {
    const setup = this.workload.setup?.(this.cluster.names, this.options.settings);
    if (setup !== undefined) host.deliver(encode('c-setup', host.name, { ...(setup as Body), msg_id: 0 }));
  }

  protected override onEnd({ call: { node, request }, reply }: EndedCall): void {
    if (typeof reply === 'string') return;
    const problem = replyProblem(this.workload.replies, request.type, reply, node);
    if (problem !== undefined) throw new RunFailure(`${node} ${problem}`);
  }

  protected override *recover(): Phase {
    const { schedule, workload } = this;
    const healedMs = schedule.nowMs;
    yield until(healedMs + (workload.settles || workload.script ? SETTLE_MS : CLIENT_TIMEOUT_MS));
    if (workload.script === undefined) yield* this.#makeFinalCalls();
    yield until(schedule.nowMs + RECOVERY_MS, () => !this.#monitor.isWaiting);
    this.recoveryMs = schedule.nowMs - healedMs;
  }

  /** As in Maelstrom, some nodes may refuse all requests, unless the workload compares their final reads. */
  *#makeFinalCalls(): Phase {
    const { names } = this.cluster;
    const waiting = new Set(names);
    for (const name of names) {
      this.clients.finish(name, () => waiting.delete(name));
      yield until(this.schedule.nowMs + RECOVERY_MS, () => !waiting.has(name));
    }
    if (waiting.size === 0 || (waiting.size < names.length && !this.workload.settles)) return;
    throw new RunFailure(
      `${[...waiting].join(', ')} served no request within ${RECOVERY_MS / 1000} s after the last fault`,
    );
  }

  protected override amend(verdict: Verdict): Verdict {
    // A run that has ended early has its failure already.
    return this.recoveryMs === null ? verdict : this.#monitor.judge(verdict, true);
  }

  protected override stats() {
    return { invariantChecks: 0 };
  }

  protected override figures() {
    return [];
  }
}
