import type { SnapshotFrom } from 'xstate';
import type { RaftEvent } from '../../../../machines/raft/events.ts';
import { membershipOf, membersOf } from '../../../../machines/raft/membership.ts';
import type { raftMachine } from '../../../../machines/raft/raft.machine.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import { hashState } from '../../../core/replica/raft/state-hash.ts';
import type { ActorStep } from '../../../core/runtime/chart-actor.ts';
import type { TraceSink } from '../../../core/trace/format.ts';
import { counted, formatNumber } from '../../../core/util/format.ts';
import { runToEnd } from '../../../core/util/sliced.ts';
import { someFault } from '../../faults/grammar.ts';
import { hasDefiniteResult } from '../../histories/history.ts';
import { checkQuorums } from '../../model-check/models/raft-derived-state.ts';
import type { Figure } from '../../workloads/workload.ts';
import { CLIENT_TIMEOUT_MS, type EndedCall } from '../clients.ts';
import type { ClusterWatcher } from '../cluster.ts';
import type { SimulatedHost } from '../host.ts';
import { type SimulationOptions, simulatedNodes } from '../options.ts';
import { type OwnActors, type Phase, type RunResult, SimulatedRun, until } from '../run.ts';
import { Availability, availabilityLimitMs } from './availability.ts';
import { CatchUpChecker } from './catch-up-checker.ts';
import { Invariants, type RaftView } from './invariants.ts';

/** After the end of all faults, every node must serve every read within this time. */
const RECOVERY_LIMIT_MS = 10_000;
/** After the end of all faults, earlier requests may still change the membership for this time. */
const MEMBERSHIP_SETTLES_MS = 3000;
/** A history with so many results gives the checkers enough to compare, so it is checked only once. */
const ENOUGH_OPERATIONS = 200;

export type SimulationStats = {
  readonly committed: number;
  readonly termsLed: number;
  /** How often a node got its state from a checkpoint: its own after a restart, or another node's. */
  readonly restores: number;
  /** The largest number of entries in a log. */
  readonly longestLog: number;
  /** The number of memberships that the cluster had. */
  readonly memberships: number;
};
export type SimulationResult = RunResult<SimulationStats>;

export type RaftSnapshot = SnapshotFrom<typeof raftMachine>;

/**
 * Simulates one cluster in virtual time: clients and faults for a while, then recovery, then every key is read from
 * every node. The properties of the paper are checked after every step, and the history of the clients at the end. The
 * same options give exactly the same run.
 */
export class LogRun extends SimulatedRun<SimulationStats> implements ClusterWatcher {
  protected readonly invariants: Invariants;
  readonly #availability: Availability;
  readonly #catchUp = new CatchUpChecker();

  constructor(
    options: SimulationOptions,
    observe?: (line: string) => void,
    records?: TraceSink | null,
    actors?: OwnActors,
  ) {
    super(options, observe, records, actors);
    this.invariants = new Invariants(membershipOf(simulatedNodes(options)), actors?.reference);
    this.#availability = new Availability({
      schedule: this.schedule,
      links: this.network.links,
      hosts: this.cluster.hosts,
      memberships: () => this.cluster.memberships.latest,
      limitMs: availabilityLimitMs(options.maxDelayMs),
    });
    this.network.onLossOrDelay = (src, dest, type) => this.#availability.messageFailed(src, dest, type);
  }

  protected override *recover(): Phase {
    const members = yield* this.#awaitReplies();
    yield* this.#checkReplicas();
    this.#checkReaders(members);
    if (this.options.opsPerSecond > 0 && this.#lacksOperations()) yield* this.#playScenario();
  }

  #lacksOperations(): boolean {
    const { drawn, recorder } = this.clients;
    if (!drawn.scenario || recorder.events.filter(hasDefiniteResult).length >= ENOUGH_OPERATIONS)
      return false;
    return (
      this.workload.check(recorder.events, { isCancelled: () => false, circumstances: {} }).valid ===
      'unknown'
    );
  }

  /**
   * The faults may have let so few requests through that the checkers would have nothing to compare. This comes last,
   * because a write would help a follower that cannot catch up by itself.
   */
  *#playScenario(): Phase {
    const { clients, schedule } = this;
    const client = clients.reserveClient();
    for (const step of clients.drawn.scenario!(client)) {
      const call = { ...step()!, node: this.prng.pick(this.#members()).name };
      const { outcome } = clients.begin(client, call, clients.recorder);
      yield until(schedule.nowMs + RECOVERY_LIMIT_MS, () => outcome() !== null);
    }
  }

  protected override stats() {
    const { committedCount, termsLed, checks, restores, longestLog, memberships } = this.invariants;
    return {
      committed: committedCount,
      termsLed,
      invariantChecks: checks,
      restores,
      longestLog,
      memberships,
    };
  }

  protected override figures(): readonly Figure[] {
    const { committed, termsLed, longestLog, restores, memberships } = this.stats();
    const parts = [
      counted(termsLed, 'term with a leader', 'terms with a leader'),
      counted(committed, 'committed entry', 'committed entries'),
      `longest log ${formatNumber(longestLog)}`,
      ...(restores === 0 ? [] : [`${counted(restores, 'restore')} from a snapshot`]),
      ...(memberships <= 1 ? [] : [counted(memberships - 1, 'membership change')]),
    ];
    return [['raft', parts.join(', ')]];
  }

  protected override onEnd({ call, startedMs, outcome, isLost }: EndedCall): void {
    // An operation that the client's own link has lost says nothing about the cluster.
    if (isLost || this.schedule.nowMs > this.options.seconds * 1000) return;
    const { f } = call.operation;
    this.#availability.ended({ f, node: call.node, startedMs, isServed: hasDefiniteResult(outcome) });
  }

  protected override onFault(): void {
    this.#availability.update();
  }

  onStart(_host: SimulatedHost): void {
    this.#availability.update();
  }

  /**
   * Waits until every member has served a read of every key. The cluster may have to elect a leader first.
   * @returns the members
   */
  *#awaitReplies(): Phase<readonly SimulatedHost[]> {
    const healedMs = this.schedule.nowMs;
    // A slow disk may not have finished a commit yet.
    const isUp = () => this.cluster.hosts.every(({ isDown, raft }) => isDown || raft !== null);
    yield until(healedMs + RECOVERY_LIMIT_MS, isUp);
    if (someFault(this.options.nemesis, ({ needsSpares }) => needsSpares))
      yield until(healedMs + MEMBERSHIP_SETTLES_MS);
    const startedMs = this.schedule.nowMs;
    const members = this.#members();
    const silent = new Set(members.map(({ name }) => name));
    for (const name of silent) this.clients.finish(name, () => silent.delete(name));
    yield until(startedMs + RECOVERY_LIMIT_MS, () => silent.size === 0);
    invariant(silent.size === 0, `every node responds within ${RECOVERY_LIMIT_MS} ms after healing`, () => ({
      silent: [...silent],
      nodes: members.map(({ name, raft }) => [name, raft?.value]),
    }));
    this.recoveryMs = this.schedule.nowMs - healedMs;
    // Sessions may still repeat their last reads. In the additional second, every follower learns what is committed.
    yield until(this.schedule.nowMs + CLIENT_TIMEOUT_MS + 1000);
    return members;
  }

  /** The running nodes that are members according to the latest known membership. */
  #members(): readonly SimulatedHost[] {
    const contexts = this.cluster.hosts.flatMap(({ raft }) => raft?.context ?? []);
    // A removed node that does not know of its removal may be in a later term, but it has committed less.
    const latest = contexts.sort((a, b) => a.commitIndex - b.commitIndex || a.term - b.term).at(-1);
    const names = latest === undefined ? [] : membersOf(latest.membership);
    const members = this.cluster.hosts.filter(({ name, isDown }) => names.includes(name) && !isDown);
    invariant(members.length > 0, 'at least one node runs at the end', () => names);
    return members;
  }

  *#checkReplicas(): Phase {
    // A late request may still change the members, and a removed node gets no further entries.
    const applied = () =>
      this.#members().map(({ raft, node }) => raft && node?.raftReplica?.state.appliedIndex);
    const isSame = () => typeof applied()[0] === 'number' && new Set(applied()).size === 1;
    // A write whose messages were late may have been committed a moment ago.
    yield until(this.schedule.nowMs + 1000, isSame);
    invariant(isSame(), 'every node has applied everything a second after recovery', applied);
    // The registers of all members are the result of the same entries, so they agree.
    for (const member of this.#members()) this.onCheckpoint(member);
    const hashes = this.#members().map(hashOf);
    invariant(new Set(hashes).size === 1, 'all members have the same hash of their state', () => hashes);
  }

  /** Checks that all reads have ended, served or not, and that no node remembers more clients than there are. */
  #checkReaders(members: readonly SimulatedHost[]): void {
    // The additional clients are those of the final reads, one for each member, and the operator who changes the
    // membership.
    const clients = this.options.concurrency + this.clients.singles + members.length + 1;
    for (const { name, node } of members) {
      const waiting = node?.raftReplica?.readers.size;
      invariant(waiting === 0, 'no read waits longer than a second after the last request', () => ({
        name,
        waiting,
      }));
      const sessions = node?.raftReplica?.sessions.size ?? 0;
      invariant(sessions <= clients, 'a node remembers each client once', () => ({
        name,
        sessions,
        clients,
      }));
    }
  }

  /** Checks that the registers of a node hold the result of the committed log. */
  onCheckpoint(host: SimulatedHost): void {
    const { raft } = host;
    if (raft !== null) this.invariants.checkState(host.name, viewOf(host, raft));
  }

  /** Checks what a node has applied for the last time before it crashes. */
  onCrash(host: SimulatedHost): void {
    const { raft } = host;
    if (raft !== null) this.invariants.check(host.name, viewOf(host, raft));
    this.invariants.forget(host.name, host.diskChecker.durable.term);
  }

  override onStep(host: SimulatedHost, step: ActorStep): void {
    super.onStep(host, step);
    const isLocalRead =
      step.actor.startsWith('ryw-read') && step.effects.some(({ type }) => type === 'serve');
    if (isLocalRead && host.raft !== null) this.invariants.checkLocalRead(host.name, viewOf(host, host.raft));
    if (step.actor !== 'raft') return;
    const snapshot = step.snapshot as RaftSnapshot;
    const { context } = snapshot;
    this.invariants.check(host.name, viewOf(host, snapshot));
    const before = step.before as RaftSnapshot | null;
    if (before !== null) {
      checkQuorums(before.context, context);
      this.#catchUp.check(before.context, step.event as RaftEvent, context, this.schedule.nowMs);
    }
    this.cluster.faults.observe();
    if (this.cluster.memberships.see(host.name, context.memberships)) this.#availability.disturb();
  }
}

/** The hash of a node's applied state; undefined while the node is down. */
export function hashOf({ node }: SimulatedHost): number | undefined {
  const stateMachine = node?.raftReplica?.stateMachine;
  if (stateMachine === undefined) return undefined;
  stateMachine.validate();
  const items = stateMachine.items.freeze();
  const hash = runToEnd(hashState(items, stateMachine.hashedPrefixes));
  items.close();
  return hash;
}

function viewOf({ node }: SimulatedHost, { context, value }: RaftSnapshot): RaftView {
  const state = node?.raftReplica?.state;
  return {
    context,
    isLeader: typeof value === 'object' && 'leader' in value,
    appliedIndex: state?.appliedIndex ?? 0,
    values: () => state?.stateMachine.listValues() ?? new Map(),
  };
}
