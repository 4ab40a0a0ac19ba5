import { isQuorum } from '../../../../machines/raft/membership.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import type { DirectorySpace } from '../../../../src/core/replica/open-disk.ts';
import type { NodeOptions } from '../../../../src/core/replica/replica.ts';
import type { TraceSink } from '../../../../src/core/trace/format.ts';
import { counted } from '../../../../src/core/util/format.ts';
import type { StoreResponse } from '../../../../src/server/actors/actor-service.ts';
import { ActorTypes } from '../../../../src/server/actors/model/actor-types.ts';
import { NetworkNode } from '../../../../src/server/stores/raft/network-node.ts';
import { deferTurns } from '../../../../src/server/testing/simulator/actor-run.ts';
import { SimulatedExecutor } from '../../../../src/server/testing/simulator/executor.ts';
import type { PeerState, PeerTransport } from '../../../../src/server/transport/peer-transport.ts';
import { NO_PEERS } from '../../../../src/server/transport/peer-transport.ts';
import { servedProtocol } from '../../../../src/server/wire/served-shapes.ts';
import type { SimulatedHost } from '../../../../src/tools/simulator/host.ts';
import type { SimulationOptions } from '../../../../src/tools/simulator/options.ts';
import { type Phase, until, workloadOf } from '../../../../src/tools/simulator/run.ts';
import { LogRun } from '../../../../src/tools/simulator/stores/log-run.ts';
import type { Figure } from '../../../../src/tools/workloads/workload.ts';
import { LeaseClient, type LeaseClientDependencies } from './lease-client.ts';
import { MEMBER_FAULTS } from './member-faults.ts';
import { ServedReferenceState } from './served-reference.ts';

const TYPES = new ActorTypes([]);
const DISK_BYTES = 2 ** 40;
const CHECK_MS = 250;
/** A write may wait five seconds for disk space, and five more for its result. */
const RESPONSE_MS = 11_000;
/** A node needs about six seconds to notice that it is stalled, and its clients may try others that refuse them. */
const WATCH_MS = 12_000;
/** Those two limits hold only on networks and disks that are at most as slow as a seed draws them. */
const USUAL_DELAY_MS = 150;
/** After the last fault, a node without a leader keeps a stream open for up to 30 seconds. */
const RECOVERY_MS = 45_000;
/** For how long the other members may still go by a report of a full disk. */
const REPORT_MS = 7000;

type CreateCore = NonNullable<NodeOptions['createCore']>;

/**
 * A run with the faults of a member (`member-faults.ts`). Its nodes are those of `actorum serve`, with their health
 * reports and their limits on disk space. Beside the workload's clients, it has one `LeaseClient` for each node.
 */
export class ServedRun extends LogRun {
  readonly #leaseClients: LeaseClient[] = [];
  /** The acknowledged writes to the ledger, in the order of their responses. */
  readonly #ledger: { readonly revision: number; readonly acknowledgedMs: number }[] = [];
  /** When each node was last short of space. */
  readonly #fullMs = new Map<string, number>();
  /** Whether a healthy majority always exists. Only then must no client wait long, or lose its lease. */
  readonly #isMajorityHealthy: boolean;
  #locks = 0;

  constructor(
    options: SimulationOptions,
    observe: (line: string) => void = () => {},
    records: TraceSink | null = null,
  ) {
    const createCore: CreateCore = (...parts) => this.#createNode(...parts);
    super(options, observe, records, {
      workload: workloadOf(options),
      createCore,
      wireProtocol: servedProtocol(options.workload),
      reference: ServedReferenceState,
    });
    const { nemesis, moves = [], crashAt, maxDelayMs, syncMs } = options;
    const hasOtherFaults =
      !nemesis.every(({ fault }) => MEMBER_FAULTS.some(({ name }) => name === fault)) ||
      moves.length > 0 ||
      crashAt !== null;
    this.#isMajorityHealthy = !hasOtherFaults && Math.max(maxDelayMs, syncMs) <= USUAL_DELAY_MS;
  }

  protected override *beforeClients(): Phase {
    yield* super.beforeClients();
    const deps: LeaseClientDependencies = {
      schedule: this.schedule,
      prng: this.prng.fork(),
      listNodes: () => this.cluster.hosts.flatMap((one) => nodeOf(one) ?? []),
      onResponse: (node, response) => this.#checkResponse(node, response),
      onLock: () => this.#checkLock(),
      onLostLease: ({ name, node }) =>
        invariant(!this.#isMajorityHealthy, 'no lease is lost beside a healthy majority', () => ({
          name,
          node,
        })),
    };
    for (let number = 1; number <= this.options.nodes; number += 1)
      this.#leaseClients.push(new LeaseClient(number, deps));
    this.#checkRegularly();
  }

  protected override *recover(): Phase {
    for (const client of this.#leaseClients) client.stop();
    const findLagging = () =>
      this.#leaseClients.find((client) => client.askedMs !== null || this.#findMissed(client, 0));
    const endMs = this.schedule.nowMs + RECOVERY_MS;
    while (findLagging() !== undefined && this.schedule.nowMs < endMs)
      yield until(this.schedule.nowMs + CHECK_MS);
    const lagging = findLagging();
    invariant(lagging === undefined, 'every client sees the whole ledger after the last fault', () => ({
      name: lagging?.name,
      node: lagging?.node,
    }));
    yield* super.recover();
  }

  protected override figures(): readonly Figure[] {
    const connections = this.#leaseClients.reduce((sum, client) => sum + client.connections, 0);
    const parts = [
      counted(this.#ledger.length, 'acknowledged write'),
      counted(this.#locks, 'lock'),
      counted(connections, 'connection'),
    ];
    return [['lease clients', parts.join(', ')], ...super.figures()];
  }

  #checkRegularly(): void {
    const { nowMs } = this.schedule;
    for (const { name, isShortOfSpace } of this.cluster.hosts)
      if (isShortOfSpace) this.#fullMs.set(name, nowMs);
    for (const client of this.#leaseClients) {
      client.checkConnection();
      if (this.#isMajorityHealthy) this.#checkWaits(client);
    }
    this.schedule.after(CHECK_MS, () => this.#checkRegularly());
  }

  #checkWaits(client: LeaseClient): void {
    const { name, node, askedMs } = client;
    const isAnswered = askedMs === null || this.schedule.nowMs < askedMs + RESPONSE_MS;
    invariant(isAnswered, `a request gets a response within ${RESPONSE_MS} ms`, () => ({ name, node }));
    const revision = this.#findMissed(client, WATCH_MS);
    const rule = `a watch delivers an acknowledged write within ${WATCH_MS} ms`;
    invariant(revision === undefined, rule, () => ({ name, node, revision }));
  }

  /** Returns the revision of a write that was acknowledged at least `ageMs` ago, and that the client has not seen. */
  #findMissed(client: LeaseClient, ageMs: number): number | undefined {
    const latestMs = this.schedule.nowMs - ageMs;
    return this.#ledger.find((write) => write.acknowledgedMs <= latestMs && !client.hasSeen(write.revision))
      ?.revision;
  }

  #checkResponse(node: NetworkNode, { outcome, index }: StoreResponse): void {
    const { nowMs } = this.schedule;
    if (outcome.type === 'write_ok') this.#ledger.push({ revision: index!, acknowledgedMs: nowMs });
    if (outcome.type !== 'error' || outcome.reason !== 'diskFull') return;
    const hasSpace = (name: string) =>
      !this.#findHost(name).isShortOfSpace && nowMs > (this.#fullMs.get(name) ?? -REPORT_MS) + REPORT_MS;
    const isWrong = isQuorum(node.status().membership, hasSpace);
    invariant(!isWrong, 'a cluster counts as full only if no majority has space', () => ({ node: node.id }));
  }

  #checkLock(): void {
    this.#locks += 1;
    const holders = this.#leaseClients.filter(({ holdsLock }) => holdsLock).map(({ name }) => name);
    invariant(holders.length <= 1, 'a lock has at most one holder', () => ({ holders }));
  }

  #createNode(...[id, voters, storage, ports, options, streams]: Parameters<CreateCore>): NetworkNode {
    const { seed, joins = false, settings = {} } = options;
    const timers = { ...ports.timers, clearAll() {} };
    return new NetworkNode({
      id,
      voters,
      joins,
      storage,
      space: simulateSpace(this.#findHost(id)),
      transport: this.#carryReports(id),
      clusterName: 'simulation',
      types: TYPES,
      executor: new SimulatedExecutor(TYPES, ports),
      settings,
      clock: { nowMs: ports.nowMs, wallMs: ports.wallMs, timers, defer: deferTurns(timers) },
      heapBytes: DISK_BYTES,
      simulated: { streams, wire: ports.wire, options: { ...options, nonce: seed, epochNonce: seed } },
    });
  }

  /** A transport for the health reports. They take the longest delay, and only cut links and stopped nodes lose them. */
  #carryReports(from: string): PeerTransport {
    const deliver = (to: SimulatedHost, text: string) => {
      if (to.isRunning && !this.network.links.isCut(from, to.name))
        nodeOf(to)?.receive([{ text, bytes: text.length }], from);
    };
    return {
      ...NO_PEERS,
      peers: () =>
        this.cluster.hosts.map(({ name, isDown }) => ({ id: name, isConnected: !isDown }) as PeerState),
      send: (to, message) =>
        this.schedule.after(this.options.maxDelayMs, () => deliver(this.#findHost(to), String(message))),
    };
  }

  #findHost(name: string): SimulatedHost {
    return this.cluster.hosts.find((host) => host.name === name)!;
  }
}

function nodeOf({ node }: SimulatedHost): NetworkNode | null {
  return node?.core instanceof NetworkNode ? node.core : null;
}

function simulateSpace(host: SimulatedHost): DirectorySpace {
  return {
    measure() {
      const isFull = host.isShortOfSpace;
      const freeBytes = isFull ? 0 : DISK_BYTES;
      const sizes = { totalBytes: DISK_BYTES, fileBytes: 0, reusableBytes: 0 };
      return { ...sizes, freeBytes, headroomBytes: freeBytes, isFull };
    },
    fillBallast() {},
    async shrink() {},
    dropGarbage: async () => null,
  };
}
