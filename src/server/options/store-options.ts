import { join } from 'node:path';
import { HEAP_LIMIT_BYTES } from '../../core/platform/index.ts';
import { UsageError } from '../../core/util/index.ts';
import { readHostAndPort } from '../transport/sockets.ts';
import { DEFAULTS, type FormatOption } from './node-options.ts';
import {
  ACTOR_FIELDS,
  CONFLICT_FIELDS,
  type Fields,
  findGiven,
  MEMBER_FIELDS,
  POSTGRES_FIELDS,
  RAFT_FIELDS,
} from './option-fields.ts';

/** Selects the settings of one store, and refuses the options of the others. */

/** How long a follower may be silent while it catches up, before the leader makes it start over. */
const CATCH_UP_GRACE_MS = 10_000;

/** Refuses options of the Raft store that contradict each other. */
export function checkRaft(given: Fields, formatOption: FormatOption): void {
  if (given.join !== undefined && given.cluster !== undefined) {
    throw new UsageError(
      `${formatOption('join')} and ${formatOption('cluster')} are mutually exclusive`,
      'a joining node discovers the members automatically',
    );
  }
  if (given.heartbeatMs < Math.max(2, given.electionTimeoutMs)) return;
  throw new UsageError(
    `${formatOption('heartbeatMs')} is ${given.heartbeatMs}`,
    `it must be below ${formatOption('electionTimeoutMs')}, which is ${given.electionTimeoutMs}`,
  );
}

/** Returns the settings of the Raft store. */
export function readRaft(given: Fields, etcd: ReturnType<typeof checkEtcd>) {
  const { electionTimeoutMs, heartbeatMs } = given;
  const settings = {
    // The checkpoint interval is a trade-off. A short one rewrites hot keys more often. A long one holds more changes
    // in memory, and makes log replay at start-up slower.
    checkpointEntries: 50_000,
    checkpointBytes: Math.min(6 * 1024 * 1024, Math.floor(HEAP_LIMIT_BYTES / 128)),
    // Caps the log that the leader keeps on disk for a follower that is catching up.
    retainedBytes: 1024 * 1024 * 1024,
    graceChecks: Math.ceil(CATCH_UP_GRACE_MS / electionTimeoutMs),
    electionTimeoutMs,
    heartbeatMs,
  };
  const joinUrl = given.join === undefined ? null : new URL(given.join).origin;
  return { kind: 'raft', settings, joinUrl, isManualInit: given.manualInit === true, etcd } as const;
}

/** Validates `cluster`, and returns the initial members with their addresses, and the data directory. */
export function checkMember({ cluster, id, clusterName, dataDir }: Fields, formatOption: FormatOption) {
  const members = cluster ?? {};
  for (const [name, hostAndPort] of Object.entries(members)) {
    if (name !== '' && readHostAndPort(hostAndPort) !== null) continue;
    throw new UsageError(
      `${formatOption('cluster')} has "${name}" at "${hostAndPort}"`,
      'each node needs a name, a host and a port, such as n1 at 10.0.0.1:7071',
    );
  }
  const directory = { dataDir: dataDir ?? join('actorum-data', id), isDataDirNamed: dataDir !== undefined };
  if (cluster === undefined || Object.hasOwn(cluster, id)) return { members, clusterName, ...directory };
  throw new UsageError(
    `${formatOption('cluster')} does not name ${id}`,
    `start this node with one of its names as ${formatOption('id')}: ${Object.keys(cluster).join(', ')}`,
  );
}

/**
 * Returns the settings of the conflict store, or null if the options select another store.
 * @throws UsageError if options for the conflict store are mixed with options for another store
 */
export function checkConflictStore(given: Fields, formatOption: FormatOption) {
  const workload = `${formatOption('workload')} lww-kv`;
  if (given.workload === undefined) {
    const stray = findGiven(given, CONFLICT_FIELDS);
    if (stray === undefined) return null;
    throw new UsageError(
      `${formatOption(stray)} is for the conflict store`,
      `add ${workload}, or leave it out`,
    );
  }
  const stray = given.store === undefined ? findGiven(given, ACTOR_FIELDS, RAFT_FIELDS) : 'store';
  if (stray !== undefined) {
    throw new UsageError(
      `${formatOption(stray)} and ${workload} are mutually exclusive`,
      `leave one out: the conflict store has no actors and no leader, keeps its keys on disk, and needs all its nodes in ${formatOption('cluster')}`,
    );
  }
  const settings = {
    mode: given.mode ?? DEFAULTS.mode,
    clockOffsetMs: given.clockOffsetMs ?? 0,
    gossipIntervalMs: given.gossipIntervalMs ?? DEFAULTS.gossipIntervalMs,
    tombstoneGraceMs: given.tombstoneGraceMs ?? DEFAULTS.tombstoneGraceMs,
  };
  return { kind: 'conflict', settings } as const;
}

/**
 * Returns the PostgreSQL settings, or null if `store` is not set.
 * @throws UsageError if options for PostgreSQL are mixed with options for another store
 */
export function checkPostgres(given: Fields, formatOption: FormatOption) {
  const { store, storeSchema: schema = DEFAULTS.storeSchema, leaseMs = DEFAULTS.leaseMs, advertise } = given;
  if (store === undefined) {
    const stray = findGiven(given, POSTGRES_FIELDS);
    if (stray === undefined) return null;
    throw new UsageError(
      `${formatOption(stray)} is for PostgreSQL`,
      `add ${formatOption('store')} postgres://…, or leave it out`,
    );
  }
  const stray = findGiven(given, MEMBER_FIELDS, RAFT_FIELDS);
  if (stray === undefined) return { kind: 'postgres', store, schema, leaseMs, advertise } as const;
  throw new UsageError(
    `${formatOption(stray)} is for the Raft store, and ${formatOption('store')} names PostgreSQL`,
    'leave it out: workers keep nothing on disk, and find each other through the database',
  );
}

/**
 * Returns the settings of the etcd port, or null without one.
 * @throws UsageError if the store is not Raft, or the port is the peer port or less protected than the HTTP port
 */
export function checkEtcd(given: Fields, listen: string, formatOption: FormatOption) {
  const { etcd, etcdAdvertise, etcdClientCa, tls } = given;
  const [port, clientCa] = [formatOption('etcd'), formatOption('etcdClientCa')];
  if (etcdClientCa !== undefined && (etcd === undefined || tls === undefined))
    throw new UsageError(
      `${clientCa} needs ${port} and ${formatOption('tls.cert')}`,
      'add them, or leave it out',
    );
  if (etcdAdvertise !== undefined && etcd === undefined)
    throw new UsageError(`${formatOption('etcdAdvertise')} needs ${port}`, 'add it, or leave both out');
  if (etcd === undefined) return null;
  const other = (['store', 'workload'] as const).find((field) => given[field] !== undefined);
  if (other !== undefined)
    throw new UsageError(
      `${port} and ${formatOption(other)} are mutually exclusive`,
      "leave one out: only the Raft store serves etcd's protocol",
    );
  if (given.tokenFile !== undefined && etcdClientCa === undefined) {
    throw new UsageError(
      `${port} would bypass ${formatOption('tokenFile')}, because etcd's clients send no such token`,
      `authenticate them with client certificates, with TLS and ${clientCa} (docs/etcd.md)`,
    );
  }
  if (tls !== undefined && etcdClientCa === undefined) {
    throw new UsageError(
      `${port} with TLS needs ${clientCa}`,
      `name a CA that signs only etcd's clients; a certificate signed by ${formatOption('tls.ca')} also admits its holder as a node`,
    );
  }
  const bound = readHostAndPort(etcd)!;
  if (bound.port !== 0 && etcd === listen) {
    throw new UsageError(
      `${port} ${etcd} is this node's peer address, whose port is the HTTP port plus 1 by default`,
      `choose another port, or move the peer port with ${formatOption('listen')}`,
    );
  }
  return { ...bound, advertisedUrl: etcdAdvertise };
}
