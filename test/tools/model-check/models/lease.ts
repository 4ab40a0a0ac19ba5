import type { SnapshotFrom } from 'xstate';
import { type LeaseEvent, leaseMachine } from '../../../../machines/server/lease.machine.ts';
import { stateText } from '../../../../src/core/runtime/plain-data.ts';
import { createStepper, type Stepper } from '../../../../src/core/runtime/step.ts';
import type { Model, Property } from '../../../../src/tools/model-check/model.ts';

/**
 * One lease, with renewals, expiries and changes of leader in every order. One actor stands for the cluster, because
 * `check raft` checks what it assumes: entries commit in order, a new leader keeps a prefix of the uncommitted ones, and
 * a majority confirms only the current leader. Time passes in ticks. The leader's clock counts each of them, which is
 * the worst case.
 */

export type LeaseLimits = {
  readonly renewals: number;
  /** How often a leader appends an expiry. It may do so at any time, as with a late retry. */
  readonly expirations: number;
  readonly elections: number;
  readonly ticks: number;
};

type Lease = SnapshotFrom<typeof leaseMachine>;

/** An entry with the leader's stamps. Times are in ticks, and `sentAt` is the real time of the client's request. */
type Entry =
  | { readonly type: 'renew'; readonly nowMs: number; readonly sentAt: number }
  | Extract<LeaseEvent, { type: 'expire' }>
  | { readonly type: 'time'; readonly nowMs: number };

/** A leader: the lease as it has applied it, its lease clock, and the due time in its memory. */
type Leader = { readonly lease: Lease; readonly nowMs: number; readonly rememberedDueMs: number };

type Cluster = {
  /** What may still happen. */
  readonly left: LeaseLimits;
  readonly realTime: number;
  readonly leader: Leader;
  readonly uncommitted: readonly Entry[];
  /** The latest time in a committed entry. */
  readonly loggedMs: number;
  /** A renewal for which a majority has confirmed a leader. That leader serves it even if it is deposed meanwhile. */
  readonly confirmed: { readonly sentAt: number; readonly deposed: Leader | null } | null;
  /** The client relies on the lease up to this real time. */
  readonly promisedUntil: number;
  /** The logged time at the first election since the latest renewal in the log; null before that election. */
  readonly restartedMs: number | null;
  readonly endedAt: number | null;
};

const DESCRIPTIONS = {
  tick: 'lets one tick pass',
  confirm: 'gets a renewal, and a majority confirms the leader',
  serve: 'serves the confirmed renewal',
  appendExpiry: 'appends an expiry',
  appendTime: 'appends the time',
  commit: 'commits and applies the next entry',
  elect: 'elects another leader, and loses the uncommitted entries',
} as const;

type Event = { readonly type: keyof typeof DESCRIPTIONS };
type LeaseStepper = Stepper<typeof leaseMachine>;

const CLUSTER = 'cluster';
const TTL = 1;

/** @param machine another version of the chart, for tests that plant a bug */
export function leaseModel(limits: LeaseLimits, machine = leaseMachine): Model<Cluster, Event, null> {
  const stepper = createStepper(machine);
  const grant = { type: 'grant', ttlMs: TTL, nowMs: 0 } as const;
  const lease = stepper.step(stepper.start(undefined).snapshot, grant).snapshot;
  const initialCluster: Cluster = {
    left: limits,
    realTime: 0,
    leader: { lease, nowMs: 0, rememberedDueMs: 0 },
    uncommitted: [],
    loggedMs: 0,
    confirmed: null,
    promisedUntil: TTL,
    restartedMs: null,
    endedAt: null,
  };
  return {
    actors: [CLUSTER],
    symmetries: [new Map()],
    shared: null,
    start: () => ({ local: initialCluster, sent: [], note: null }),
    step: (_id, cluster, event) => [{ local: takeStep(stepper, cluster, event), sent: [], note: null }],
    timeouts: (_id, cluster) => listEvents(cluster),
    externalEvents: () => [],
    record: (shared) => shared,
    view: ({ leader, confirmed, ...rest }) => [
      rest,
      viewLeader(leader),
      confirmed?.sentAt,
      confirmed?.deposed && viewLeader(confirmed.deposed),
    ],
    show: ({ realTime, promisedUntil, leader: { lease, nowMs, rememberedDueMs } }) =>
      `${stateText(lease.value)}, due at ${lease.context.dueMs} in the log and ${rememberedDueMs} in memory, ` +
      `lease clock ${nowMs}; real time ${realTime}, promised until ${promisedUntil}`,
    describe: ({ type }) => DESCRIPTIONS[type],
    isRepeatable: () => false,
    properties: PROPERTIES,
  };
}

function viewLeader({ lease, nowMs, rememberedDueMs }: Leader): unknown {
  return [lease.value, lease.context, nowMs, rememberedDueMs];
}

function listEvents({ left, leader, uncommitted, loggedMs, confirmed, endedAt }: Cluster): readonly Event[] {
  const isEnabled: { readonly [type in Event['type']]: boolean } = {
    tick: left.ticks > 0 && endedAt === null,
    confirm: left.renewals > 0 && confirmed === null && endedAt === null,
    serve: confirmed !== null,
    appendExpiry: left.expirations > 0 && endedAt === null,
    appendTime: uncommitted.length === 0 && leader.nowMs > loggedMs && endedAt === null,
    commit: uncommitted.length > 0,
    elect: left.elections > 0 && endedAt === null,
  };
  return (Object.keys(isEnabled) as Event['type'][])
    .filter((type) => isEnabled[type])
    .map((type) => ({ type }));
}

function takeStep(stepper: LeaseStepper, cluster: Cluster, { type }: Event): Cluster {
  const { left, leader, realTime, confirmed } = cluster;
  const { nowMs, rememberedDueMs } = leader;
  const spend = (limit: keyof LeaseLimits) => ({ ...cluster, left: { ...left, [limit]: left[limit] - 1 } });
  switch (type) {
    case 'tick':
      return {
        ...spend('ticks'),
        realTime: realTime + 1,
        leader: advanceClock(leader),
        confirmed: confirmed?.deposed
          ? { ...confirmed, deposed: advanceClock(confirmed.deposed) }
          : confirmed,
      };
    case 'confirm':
      return { ...spend('renewals'), confirmed: { sentAt: realTime, deposed: null } };
    case 'serve':
      return serveRenewal(stepper, cluster);
    case 'appendExpiry':
      return append(spend('expirations'), { type: 'expire', nowMs, leaderDueMs: rememberedDueMs });
    case 'appendTime':
      return append(cluster, { type: 'time', nowMs });
    case 'commit':
      return commitEntry(stepper, cluster);
    case 'elect':
      return electLeader(stepper, spend('elections'));
  }
}

function advanceClock(leader: Leader): Leader {
  return { ...leader, nowMs: leader.nowMs + 1 };
}

function append(cluster: Cluster, entry: Entry): Cluster {
  return { ...cluster, uncommitted: [...cluster.uncommitted, entry] };
}

function acknowledge(cluster: Cluster, sentAt: number): Cluster {
  return { ...cluster, promisedUntil: Math.max(cluster.promisedUntil, sentAt + TTL) };
}

function serveRenewal(stepper: LeaseStepper, before: Cluster): Cluster {
  if (before.confirmed === null) return before;
  const { sentAt, deposed } = before.confirmed;
  const cluster = { ...before, confirmed: null };
  const { lease, nowMs, rememberedDueMs } = deposed ?? cluster.leader;
  const inMemory = stepper.at(lease, { ttlMs: TTL, dueMs: Math.max(lease.context.dueMs, rememberedDueMs) });
  const [effect] = stepper.step(inMemory, { type: 'keepAlive', nowMs }).effects;
  if (effect?.type === 'deferToLog')
    return append(cluster, { type: 'renew', nowMs: cluster.leader.nowMs, sentAt });
  if (effect?.type !== 'remember') return cluster;
  const leader = deposed === null ? { lease, nowMs, rememberedDueMs: effect.dueMs } : cluster.leader;
  return acknowledge({ ...cluster, leader }, sentAt);
}

function commitEntry(stepper: LeaseStepper, before: Cluster): Cluster {
  const [entry, ...uncommitted] = before.uncommitted;
  if (entry === undefined) return before;
  const cluster = { ...before, uncommitted, loggedMs: entry.nowMs };
  if (entry.type === 'time') return cluster;
  const { snapshot: lease, effects } = stepper.step(cluster.leader.lease, entry);
  const applied = { ...cluster, leader: { ...cluster.leader, lease } };
  if (effects[0]?.type === 'remove') return { ...applied, endedAt: cluster.realTime };
  if (effects[0]?.type !== 'store' || entry.type !== 'renew') return applied;
  return acknowledge({ ...applied, restartedMs: null }, entry.sentAt);
}

function electLeader(stepper: LeaseStepper, cluster: Cluster): Cluster {
  const { leader, loggedMs, confirmed, restartedMs } = cluster;
  const lease = stepper.step(leader.lease, { type: 'term.ended', lastLoggedMs: loggedMs }).snapshot;
  return {
    ...cluster,
    leader: { lease, nowMs: loggedMs, rememberedDueMs: 0 },
    uncommitted: [],
    confirmed: confirmed && { ...confirmed, deposed: confirmed.deposed ?? leader },
    restartedMs: restartedMs ?? loggedMs,
  };
}

function clusterProperty(holds: (cluster: Cluster) => boolean): Property<Cluster, null, Event>['holds'] {
  return ({ actors }) => holds(actors[CLUSTER]!);
}

const PROPERTIES: readonly Property<Cluster, null, Event>[] = [
  {
    kind: 'always',
    name: 'a lease lasts for its TTL after the client has sent an acknowledged renewal',
    holds: clusterProperty(({ endedAt, promisedUntil }) => endedAt === null || endedAt > promisedUntil),
    witness: {
      name: 'an expiry in the log of a new leader, after a renewal',
      holds: clusterProperty(
        ({ uncommitted, restartedMs, promisedUntil }) =>
          promisedUntil > TTL && restartedMs !== null && uncommitted.some(({ type }) => type === 'expire'),
      ),
    },
  },
  {
    kind: 'always',
    name: 'without a renewal, changes of leader restart the TTL only once',
    holds: clusterProperty(
      ({ leader, restartedMs }) => restartedMs === null || leader.lease.context.dueMs <= restartedMs + TTL,
    ),
    witness: {
      name: 'a second change of leader at a later time',
      holds: clusterProperty(
        ({ left, restartedMs, loggedMs }) =>
          left.elections > 0 && restartedMs !== null && loggedMs > restartedMs,
      ),
    },
  },
  {
    kind: 'sometimes',
    name: 'a renewal stays out of the log',
    holds: clusterProperty(({ leader }) => leader.rememberedDueMs > leader.lease.context.dueMs),
  },
  { kind: 'sometimes', name: 'a lease expires', holds: clusterProperty(({ endedAt }) => endedAt !== null) },
];
