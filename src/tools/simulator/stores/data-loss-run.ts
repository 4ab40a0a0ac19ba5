import type { RaftContext } from '../../../../machines/raft/context.ts';
import type { RaftEvent } from '../../../../machines/raft/events.ts';
import { lastIndex } from '../../../../machines/raft/log.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import type { ActorStep } from '../../../core/runtime/chart-actor.ts';
import type { TraceSink } from '../../../core/trace/format.ts';
import { counted } from '../../../core/util/format.ts';
import { inWords } from '../../../core/util/usage.ts';
import { UNCHECKED } from '../../workloads/model-workload.ts';
import { held, waived } from '../../workloads/verdict.ts';
import type { Figure, HistoryVerdict } from '../../workloads/workload.ts';
import type { ClusterWatcher } from '../cluster.ts';
import type { SimulatedHost } from '../host.ts';
import { type SimulationOptions, simulatedNodes } from '../options.ts';
import { type Amended, type Phase, SimulatedRun, until, workloadOf } from '../run.ts';
import { Branches } from './branches.ts';
import { hashOf, type RaftSnapshot } from './log-run.ts';

/** After the end of all faults, the nodes get this time to elect a leader, and to catch up with it or stop. */
const SETTLES_MS = 10_000;
/** The nodes that serve must have this time to apply the same entries. */
const APPLIES_MS = 1000;

type DataLossStats = {
  /** How many nodes have stopped because their committed log contradicted their leader's. */
  readonly contradictions: number;
  /** How many nodes serve at the end. */
  readonly serving: number;
};

/**
 * A run of Raft with the faults of `data-loss.ts`. It may lose writes or stop, so the paper's properties and the history
 * of the clients are not checked. These properties remain:
 *
 * - All nodes that serve agree.
 * - No cluster starts a second time while a member has its data.
 * - No node gives up a committed entry if it knows that the entry is committed.
 */
export class DataLossRun extends SimulatedRun<DataLossStats> implements ClusterWatcher {
  readonly #branches = new Branches();
  /** The nodes that have stopped because of a contradiction, and still have that disk. */
  readonly #diverged = new Set<string>();
  /** For each candidate with an empty log: the initial members that have had data since it asked for votes. */
  readonly #holders = new Map<string, Set<string>>();
  #contradictions = 0;
  #serving = 0;

  constructor(options: SimulationOptions, observe: (line: string) => void, records: TraceSink | null) {
    super(options, observe, records, {
      workload: { ...workloadOf(options), check: () => UNCHECKED },
    });
  }

  protected override *recover(): Phase {
    yield until(this.schedule.nowMs + SETTLES_MS);
    const agree = () => new Set(this.#listServing().map(describeState)).size <= 1;
    yield until(this.schedule.nowMs + APPLIES_MS, agree);
    this.#serving = this.#listServing().length;
    invariant(agree(), 'all nodes that serve agree', () =>
      Object.fromEntries(this.#listServing().map((host) => [host.name, describeState(host)])),
    );
  }

  #listServing(): readonly SimulatedHost[] {
    return this.cluster.hosts.filter(
      ({ raft, node }) => raft?.context.leader != null && node?.raftReplica?.readGate.obstacle === null,
    );
  }

  override onStep(host: SimulatedHost, step: ActorStep): void {
    super.onStep(host, step);
    if (step.actor !== 'raft') return;
    const [before, after] = [step.before as RaftSnapshot | null, step.snapshot as RaftSnapshot];
    invariant(
      !this.#diverged.has(host.name),
      'a node that has met a contradiction stays down',
      () => host.name,
    );
    this.cluster.faults.observe();
    this.cluster.memberships.see(host.name, after.context.memberships);
    if (before === null) return;
    if (after.context.term > before.context.term) this.#recordHolders(host.name, after.context);
    if (after.matches('leader') && !before.matches('leader')) {
      this.#branches.elect(after.context);
      if (lastIndex(before.context.log) === 0) this.#checkBootstrap(host.name);
    }
    this.#branches.check(before.context, step.event as RaftEvent, after.context);
  }

  #recordHolders(candidate: string, { log }: RaftContext): void {
    if (lastIndex(log) > 0) return;
    const members = simulatedNodes(this.options);
    const holders = this.cluster.hosts.filter(
      ({ name, diskChecker }) => members.includes(name) && diskChecker.hasLog && !diskChecker.isReplaced,
    );
    this.#holders.set(candidate, new Set(holders.map(({ name }) => name)));
  }

  #checkBootstrap(leader: string): void {
    const holders = [...(this.#holders.get(leader) ?? [])];
    invariant(
      holders.length === 0,
      'no cluster starts a second time while a member has its data',
      () => `${leader} leads with an empty log, beside the data of ${inWords(holders, 'and')}`,
    );
  }

  onDiskReplacement({ name }: SimulatedHost): void {
    this.#diverged.delete(name);
    for (const holders of this.#holders.values()) holders.delete(name);
  }

  onDivergence({ name }: SimulatedHost): void {
    if (!this.#diverged.has(name)) this.#contradictions += 1;
    this.#diverged.add(name);
  }

  protected override amend(verdict: HistoryVerdict): Amended {
    const judgements = [
      held('agreement'),
      waived('the history', 'lost writes and outages, because these faults can cause both'),
    ];
    if (this.#contradictions > 0)
      judgements.push(waived('availability', "a node stopped because its log contradicted its leader's"));
    return { verdict, judgements };
  }

  protected override stats() {
    return {
      invariantChecks: this.#branches.checks,
      contradictions: this.#contradictions,
      serving: this.#serving,
    };
  }

  protected override figures(): readonly Figure[] {
    const serving = counted(this.#serving, 'node serves', 'nodes serve');
    return [['raft', `${counted(this.#contradictions, 'contradiction')}, ${serving} at the end`]];
  }
}

function describeState(host: SimulatedHost): string {
  return `the hash ${hashOf(host)} at #${host.node?.raftReplica?.state.appliedIndex}`;
}
