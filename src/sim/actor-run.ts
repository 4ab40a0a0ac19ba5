import { invariant } from '../../machines/assert.ts';
import { sameJson } from '../../machines/json.ts';
import { counted } from '../page/numbers.ts';
import { judgeActors } from '../scenario/judge.ts';
import { SETTLE_MS } from '../scenario/replay.ts';
import type { Scenario } from '../scenario/scenario.ts';
import { actorsWorkload } from '../scenario/workload.ts';
import type { TraceSink } from '../trace/format.ts';
import type { Figure } from '../workloads/workload.ts';
import type { EndedCall } from './clients.ts';
import type { SimulatedHost } from './host.ts';
import type { SimulationOptions } from './options.ts';
import { type Course, until } from './run.ts';
import { LogRun } from './simulation.ts';
import { Subscribers } from './subscribers.ts';

/** A run of Raft with the user's machines: clients send the events of a scenario, and subscribers follow the actors. */
export class ActorRun extends LogRun {
  readonly #subscribers: Subscribers;
  readonly #scenario: Scenario;
  /** The most detailed log line of nodes whose results differ; empty for none. */
  #disagreement = '';

  constructor(
    scenario: Scenario,
    options: SimulationOptions,
    observe: (line: string) => void = () => {},
    records: TraceSink | null = null,
  ) {
    super(options, observe, records, { workload: actorsWorkload(scenario), machines: scenario.types });
    this.#scenario = scenario;
    this.#subscribers = new Subscribers(this.schedule, this.dice.fork(), (key, value) =>
      this.clients.observe({ f: 'watch', key }, value),
    );
  }

  override onStart(host: SimulatedHost): void {
    super.onStart(host);
    this.#subscribers.serve(host);
    host.node?.notices.subscribe(({ kind, text }) => {
      if (kind === 'disagreement' && text.length > this.#disagreement.length) this.#disagreement = text;
    });
  }

  protected override onEnd(ended: EndedCall): void {
    super.onEnd(ended);
    const { f, key } = ended.call.operation;
    const { shownIndex } = ended.outcome;
    if (f === 'send' && shownIndex !== undefined) this.#subscribers.add(String(key), shownIndex);
  }

  protected override *recover(): Course {
    yield until(this.schedule.nowMs + SETTLE_MS);
    yield* super.recover();
    this.recoveryMs = (this.recoveryMs ?? 0) + SETTLE_MS;
    this.#subscribers.end();
    if (this.#disagreement !== '') throw new Error(this.#disagreement);
    this.#compareNodes();
  }

  protected override figures(): readonly Figure[] {
    const { snapshots, connections, gaps } = this.#subscribers;
    const told =
      gaps === 0 ? '' : `; ${counted(gaps, 'time')} no node had the missed ones any more (status 410)`;
    return [
      [
        'subscribers',
        `got ${counted(snapshots, 'snapshot')} over ${counted(connections, 'connection')}${told}`,
      ],
      ...super.figures(),
    ];
  }

  /** The checker sees the trail of one node. All nodes at the same index must have the same actors. */
  #compareNodes(): void {
    const all = this.cluster.hosts.flatMap(({ node, failure }) =>
      failure === null ? (node?.raftReplica?.registers ?? []) : [],
    );
    for (const one of all) {
      const first = all.find(({ appliedIndex }) => appliedIndex === one.appliedIndex) ?? one;
      for (const name of new Set([...first.entries().keys(), ...one.entries().keys()])) {
        const [a = null, b = null] = [first, one].map((registers) => registers.entries().get(name));
        if (sameJson(a, b)) continue;
        // The checker can name the cause, if it finds one.
        if (judgeActors(this.#scenario, this.clients.history).valid === false) return;
        invariant(false, 'all nodes have the same actors', () => ({ name, states: [a, b] }));
      }
    }
  }
}
