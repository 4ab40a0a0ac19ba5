import { membershipOf } from '../../../machines/raft/membership.ts';
import type { Membership } from '../../../machines/raft/types.ts';
import { invariant } from '../../../machines/util/assert.ts';
import { membersByRole } from '../../core/maelstrom/protocol/roles.ts';
import type { StoreOptions } from '../../core/replica/replica.ts';
import { SERVICE_NAMES } from '../../core/trace/format.ts';
import type { Tracer } from '../../core/trace/tracer.ts';
import type { Prng } from '../../core/util/prng.ts';
import { NodeFailures } from '../faults/assumptions.ts';
import { losesData } from '../faults/data-loss.ts';
import { lacksMessages } from '../faults/deploy.ts';
import type { FaultyCluster, FaultyNode, MemberChange, WriteOutcome } from '../faults/fault.ts';
import { someFault } from '../faults/grammar.ts';
import { FaultScheduler } from '../faults/scheduler.ts';
import type { StartRefusal } from './drive.ts';
import { type HostEnvironment, type HostWatcher, SimulatedHost } from './host.ts';
import { MembershipTracker } from './membership-tracker.ts';
import type { Network } from './network.ts';
import { type SimulationOptions, simulatedNodes, spareNodes } from './options.ts';
import { BUGS } from './planted-bugs.ts';
import type { Schedule } from './schedule.ts';

/** Is told what happens in a cluster. */
export type ClusterWatcher = HostWatcher & {
  /** Called before a machine crashes and loses its memory, and after an unusable disk has ended its node. */
  onCrash?(host: SimulatedHost): void;
  /** Called when a node stays down because its disk is corrupt. */
  onLoss?(host: SimulatedHost): void;
  /** Called when a node stays down because its log contradicts a leader's. Without this callback, that fails the run. */
  onDivergence?(host: SimulatedHost): void;
  /** @see FaultyCluster.mayMaintain */
  mayMaintain?(): boolean;
};

export type ClusterOptions = Pick<HostEnvironment, 'createCore' | 'wireProtocol'> & {
  readonly options: SimulationOptions;
  readonly schedule: Schedule;
  readonly network: Network;
  readonly prng: Prng;
  readonly tracer: Tracer | null;
  /** Only for workloads without a log. */
  readonly store?: Omit<StoreOptions, 'incarnationId' | 'restored'>;
  readonly watcher: ClusterWatcher;
  record(fault: string, nodes: readonly string[], text: string): void;
  /** Lets a new client send one request to this node. */
  request(kind: 'read' | 'write', node: string): void;
  burst(count: number): void;
};

/** The longest time until a node whose disk has failed is restarted. */
const REVIVAL_MS = 2500;

/** A message holds only a few entries, and more messages may be in flight to make up for that. */
const SMALL_MESSAGES = { maxMessageBytes: 1024, maxInflightMessages: 256 };

/** The name of the operator on the network. */
const OPERATOR = 'c-operator';
const MAX_VOTERS = 7;

/** The nodes of a simulation, and their faults. */
export class SimulatedCluster {
  readonly hosts: readonly SimulatedHost[];
  /** The names of the nodes that run or have run, in the order of their first start. Clients may use them. */
  readonly names: string[];
  readonly memberships = new MembershipTracker();
  /** Nodes that refused to start. */
  readonly refused: string[] = [];
  readonly faults: FaultScheduler;
  readonly #options: ClusterOptions;
  readonly #failures: NodeFailures | undefined;
  /** The nodes that have crashed for good. */
  readonly stopped: Set<string>;
  #syncMs: number;
  #isBootstrapped = false;
  /** The number of requests that the operator has sent. */
  #requests = 0;

  constructor(options: ClusterOptions) {
    this.#options = options;
    const { schedule, prng, network, record, tracer } = options;
    this.#syncMs = options.options.syncMs;
    this.names = simulatedNodes(options.options);
    const initialMembers = this.names.slice();
    const { protocol } = options.options;
    this.#failures = protocol && new NodeFailures(protocol, initialMembers);
    this.stopped = this.#failures?.stopped ?? new Set();
    this.memberships.see('', [{ index: 0, membership: membershipOf(initialMembers) }]);
    this.hosts = [
      ...initialMembers.map((name) => this.#create(name, initialMembers, false)),
      ...spareNodes(options.options).map((name) => this.#create(name, [name], true)),
    ];
    network.attach(OPERATOR, () => {});
    this.faults = new FaultScheduler({
      clock: schedule,
      prng: prng.fork(),
      cluster: this.#forFaults(),
      roles: membersByRole(protocol?.roles ?? [], initialMembers),
      expectsLeader: () => options.store === undefined,
      record,
      tracer,
    });
  }

  /** Starts all nodes except the spares, and starts the faults. */
  start(): void {
    const { nemesis, timedFaults, protocol, syncMs } = this.#options.options;
    const startNodes = () => {
      for (const host of this.hosts) if (this.names.includes(host.name)) host.start();
    };
    if (protocol === undefined) startNodes();
    if (timedFaults === undefined) this.faults.begin(nemesis);
    else for (const inject of timedFaults) this.faults.repeat(inject);
    if (protocol === undefined) return;
    // A user's nodes start at the same moment, so that faults, and only faults, can lose their first messages.
    this.#syncMs = 0;
    startNodes();
    this.#syncMs = syncMs;
  }

  /** Ends all faults, and starts every node whose disk is not corrupt. */
  heal(): void {
    this.#options.network.calm();
    this.#syncMs = 0;
    const { tracer, record } = this.#options;
    tracer?.fault({ fault: 'recovery', text: 'all faults end, and every node runs' });
    this.faults.heal();
    record('heal', [], '');
    // A deploy that has begun is completed.
    const latest = Math.max(...this.hosts.flatMap((host) => [host.build, host.latestBuild]));
    const build = lacksMessages(latest) ? latest + 1 : latest;
    for (const host of this.hosts) {
      host.build = build;
      if (host.node !== null && host.startedBuild !== build) this.#crash(host, 'lost');
    }
    for (const host of this.hosts) if (host.hasRun) this.#revive(host);
    for (const { name, isDown, hasRun } of this.hosts) {
      invariant(
        !isDown || !hasRun || this.refused.includes(name) || this.stopped.has(name),
        'every node runs after healing',
        () => name,
      );
    }
  }

  /** Figures about the disks, for the report. */
  get stats() {
    const sum = (of: (host: SimulatedHost) => number) =>
      this.hosts.reduce((total, host) => total + of(host), 0);
    return {
      /** The number of commits to the disk of each node. */
      commits: Object.fromEntries(this.hosts.map(({ name, drive }) => [name, drive.commits])),
      /** The numbers of acknowledged syncs, and of starts at which a node restored all acknowledged data. */
      syncs: sum(({ diskChecker }) => diskChecker.syncs),
      restarts: sum(({ diskChecker }) => diskChecker.restarts),
      /** How often a node has discarded its state to make room for a snapshot. */
      discards: sum(({ discards }) => discards),
      refused: this.refused,
    };
  }

  #create(name: string, cluster: readonly string[], joins: boolean): SimulatedHost {
    const { schedule, prng, network, options, store, watcher } = this.#options;
    const { workload, rywWaitMs, checkpointEntries, trailingEntries } = options;
    // The state of a short run grows as fast as its log. With every backlog retained, no run would test a snapshot.
    const backlogShare = trailingEntries === 0 ? 0 : 1;
    const isChecked = someFault(options.nemesis, (fault, parameter) => fault.corruptsRecords?.(parameter));
    const isSmall = someFault(options.nemesis, ({ needsSmallMessages }) => needsSmallMessages);
    const host: SimulatedHost = new SimulatedHost(name, cluster, {
      schedule,
      prng: prng.fork(),
      drive: { prng: prng.fork(), isChecked, journalBytes: options.journalBytes },
      raftStepper: options.bug === undefined ? undefined : BUGS[options.bug].stepper,
      workload,
      rywWaitMs,
      settings: { checkpointEntries, trailingEntries, backlogShare, ...(isSmall && SMALL_MESSAGES) },
      joins,
      losesData: options.nemesis.some(losesData),
      wireProtocol: this.#options.wireProtocol,
      isUserProtocol: options.protocol !== undefined,
      createCore: this.#options.createCore,
      ...(store === undefined ? {} : { store }),
      syncMs: () => this.#syncMs,
      watcher,
      onCommit: (number) => this.#isCrashPoint(host, number),
      onFailure: () => this.#reviveLater(host),
      onDiscard: () => this.#restartAfterDiscard(host),
      onRefusal: (refusal) => this.#refuse(host, refusal),
      send: (src, dest, body) => {
        this.faults.trigger(src, String(body.type), dest.startsWith('c'));
        if (dest.startsWith('c') && !network.peerClients.has(dest))
          return network.sendForClient(src, dest, body);
        if (SERVICE_NAMES.includes(dest)) return network.sendForService(src, dest, body);
        network.send(src, dest, body);
        this.faults.observeSend(src);
      },
    });
    network.attach(
      name,
      (line) => host.deliver(line),
      () => host.node !== null,
      (packet) => host.hand(packet),
    );
    return host;
  }

  /** Whether the machine has to crash in this commit. If so, it crashes right after the current event. */
  #isCrashPoint(host: SimulatedHost, number: number): boolean {
    const { options, schedule } = this.#options;
    const { crashAt } = options;
    if (crashAt === null || crashAt.node !== host.name || crashAt.commit !== number) return false;
    const outcome = crashAt.kept === 'all' ? 'kept' : 'lost';
    schedule.after(0, () => this.faults.kill(host, outcome, crashAt.downMs));
    return true;
  }

  /**
   * Restarts a node whose disk has failed. The node may notice the failure only after the fault has ended, and then no
   * fault restarts it.
   */
  #reviveLater(host: SimulatedHost): void {
    const { incarnation } = host;
    this.#options.schedule.after(REVIVAL_MS, () => {
      if (host.incarnation === incarnation) this.#revive(host);
    });
  }

  #restartAfterDiscard(host: SimulatedHost): void {
    const { watcher, record, tracer } = this.#options;
    const nodes = [host.name];
    const text = `${host.name} has discarded its state for a snapshot`;
    watcher.onCrash?.(host);
    tracer?.fault({ fault: 'crash', nodes, text });
    tracer?.fault({ fault: 'restart', nodes, text: `${host.name} starts again, from its disk` });
    record('discard', nodes, text);
    host.restartAfterDiscard();
  }

  #refuse(host: SimulatedHost, { refused, text }: StartRefusal): void {
    const { record, watcher, tracer } = this.#options;
    const { name } = host;
    watcher.onCrash?.(host);
    record('refused', [name], text);
    const { nowMs } = this.#options.schedule;
    this.faults.bands.push({
      fault: 'refused',
      nodes: [name],
      text: `${name}: ${text}`,
      fromMs: nowMs,
      toMs: nowMs,
    });
    // The rest of the text is advice for an operator.
    const cause = text.split(/[:;]/, 1)[0];
    tracer?.fault({ fault: 'crash', nodes: [name], text: `${name} does not run: ${cause}` });
    if (refused === 'diverged' && watcher.onDivergence) watcher.onDivergence(host);
    else if (refused === 'diverged' || refused === 'corrupt') this.#checkLoss(host, refused, text);
    else return;
    if (!this.refused.includes(name)) this.refused.push(name);
    watcher.onLoss?.(host);
  }

  #checkLoss({ name }: SimulatedHost, refused: StartRefusal['refused'], text: string): void {
    invariant(
      refused === 'corrupt' && this.memberships.corrupt.has(name),
      'a disk that nothing has corrupted lets its node start',
      () => ({
        name,
        text,
      }),
    );
  }

  #forFaults(): Omit<FaultyCluster, 'prng' | 'draw'> {
    const { network, schedule } = this.#options;
    const hosts = () => this.hosts.filter(({ hasRun }) => hasRun);
    // Faults get their nodes from here.
    const hostOf = (node: FaultyNode) => node as SimulatedHost;
    return {
      get nodes() {
        return hosts();
      },
      failures: this.#failures,
      listPeerClients: () => [...network.peerClients],
      listOldMessages: (dest) => network.listOldMessages(dest),
      cut: (links) => network.links.cut(links),
      disturb: (fault, links) => network.links.disturb(fault, links),
      pause: (node) => this.#pause(hostOf(node)),
      crash: (node, outcome) => this.#crash(hostOf(node), outcome),
      crashForGood: (node) => this.#crashForGood(hostOf(node)),
      start: (node) => this.#start(hostOf(node)),
      request: (kind, { name }) => this.#options.request(kind, name),
      burst: this.#options.burst,
      revive: (node) => this.#revive(hostOf(node)),
      mayLose: ({ name }) => {
        const { corrupt } = this.memberships;
        if (corrupt.has(name) || !this.memberships.canLose(name, schedule.nowMs)) return false;
        corrupt.add(name);
        return true;
      },
      mayMaintain: () => this.#options.watcher.mayMaintain?.() ?? false,
      isBootstrapped: () => {
        const initialMembers = simulatedNodes(this.#options.options);
        this.#isBootstrapped ||= this.hosts.every(
          ({ name, diskChecker }) => !initialMembers.includes(name) || diskChecker.hasLog,
        );
        return this.#isBootstrapped;
      },
      canMakeUpFor: (node) => {
        const { name, diskChecker } = hostOf(node);
        const others = this.hosts.filter(
          (host) => host.name !== name && host.diskChecker.covers(diskChecker),
        );
        return this.memberships.needsOneOf(new Set(others.map((host) => host.name)), name);
      },
      members: () => this.#members(),
      changeMembers: (change) => this.#changeMembers(change),
    };
  }

  #pause(host: SimulatedHost): () => void {
    const { tracer } = this.#options;
    const nodes = [host.name];
    host.pause();
    tracer?.fault({ fault: 'pause', nodes, text: `${host.name} is paused` });
    return () => {
      host.resume();
      tracer?.fault({ fault: 'resume', nodes, text: `${host.name} resumes` });
    };
  }

  #crash(host: SimulatedHost, outcome: WriteOutcome): number | null {
    this.#options.watcher.onCrash?.(host);
    const left = host.crash(outcome);
    const text = `${host.name} crashes and loses its unsynced writes`;
    this.#options.tracer?.fault({
      fault: 'crash',
      nodes: [host.name],
      text: left === null ? text : `${text}, except ${left} records`,
    });
    return left;
  }

  #crashForGood(host: SimulatedHost): boolean {
    const { name } = host;
    if (this.stopped.has(name) || !this.memberships.canLose(name, this.#options.schedule.nowMs)) return false;
    this.memberships.corrupt.add(name);
    this.stopped.add(name);
    if (!host.isDown) this.#crash(host, 'lost');
    return true;
  }

  /** Starts a node from its disk, unless it runs. If the disk cannot be used, the node stays down. */
  #start(host: SimulatedHost): void {
    const { name, isDown, hasRun } = host;
    if (!isDown || this.stopped.has(name)) return;
    if (!this.names.includes(name)) this.names.push(name);
    const text = `${name} starts ${hasRun ? 'again, from its disk' : 'for the first time'}`;
    this.#options.tracer?.fault({ fault: 'restart', nodes: [name], text });
    host.start();
  }

  #revive(host: SimulatedHost): void {
    if (host.isUp && !host.drive.hasFailed) return;
    if (host.failure !== null || host.drive.hasFailed) this.#crash(host, 'lost');
    this.#start(host);
  }

  #members(): ReturnType<FaultyCluster['members']> {
    const leader = this.hosts.find(({ isRunning, leads }) => isRunning && leads);
    const membership = leader?.raft?.context.membership;
    if (leader === undefined || membership === undefined || membership.outgoing.length > 0) return null;
    const { voters, learners } = membership;
    const outside = this.hosts
      .map(({ name }) => name)
      .filter((name) => ![...voters, ...learners].includes(name));
    return { leader: leader.name, voters, learners, outside };
  }

  /** Nodes that have never run start with an empty disk before they join. */
  #changeMembers(change: MemberChange): string | null {
    const { network, schedule, prng } = this.#options;
    const at = this.hosts
      .find(({ isRunning, leads }) => isRunning && leads)
      ?.raft?.context.memberships.at(-1);
    if (at === undefined) return null;
    const target = changed(at.membership, change);
    const { voters } = target;
    if (voters.length === 0 || voters.length > MAX_VOTERS || !this.memberships.canBecome(target)) return null;
    this.memberships.ask(target, schedule.nowMs);
    const joining = [...change.add, ...change.learners];
    for (const host of this.hosts) if (joining.includes(host.name) && !host.hasRun) this.#start(host);
    const via = prng.pick(this.names);
    this.#requests += 1;
    const body = { type: 'change_members', ...change, if_index: at.index, msg_id: this.#requests };
    network.sendForClient(OPERATOR, via, body);
    return via;
  }
}

/** The membership after the change. */
function changed(
  { voters, learners }: Membership,
  { add, remove, learners: fresh }: MemberChange,
): Membership {
  const without = (names: readonly string[], gone: readonly string[]) =>
    names.filter((name) => !gone.includes(name));
  return {
    voters: [...new Set([...without(voters, [...remove, ...fresh]), ...add])].sort(),
    outgoing: [],
    learners: [...new Set([...without(learners, [...remove, ...add]), ...fresh])].sort(),
  };
}
