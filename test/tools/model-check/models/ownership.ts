import type { SnapshotFrom } from 'xstate';
import {
  type Claim,
  type OwnershipEffect,
  type OwnershipEvent,
  ownershipMachine,
} from '../../../../machines/server/ownership.machine.ts';
import { stateText } from '../../../../src/core/runtime/plain-data.ts';
import { createStepper } from '../../../../src/core/runtime/step.ts';
import type {
  EventOutcome,
  ExternalEvent,
  Model,
  Property,
  Sent,
} from '../../../../src/tools/model-check/model.ts';

/**
 * How workers on PostgreSQL share the partitions: their `ownership` charts, and one actor for the functions of the schema.
 * Each partition holds a counter. An owner reads it once, and then commits increments from its cache.
 *
 * A promotion replaces the server, and leaves the old one running. No write completes on the old server, which a worker
 * cannot tell from a long delay. But each read may reach either server. The one assumption about clocks is that a
 * server waits for the end of a lease at least as long as its worker does: the worker's message `lapsed` stands for
 * that time.
 */

export type OwnershipLimits = {
  readonly nodes: number;
  readonly partitions: number;
  readonly writes: number;
  readonly reads: number;
  readonly promotions: number;
  /** How often a lease ends: in the database, whatever its worker believes, or only for its worker. */
  readonly timeouts: number;
  readonly stops: number;
  /** How often a statement arrives once more, at any later time. */
  readonly duplicates: number;
};

const TWO_WORKERS = {
  nodes: 2,
  partitions: 2,
  writes: 0,
  reads: 0,
  promotions: 0,
  timeouts: 0,
  stops: 0,
  duplicates: 0,
};

/** The searches that together exercise every property. */
export const OWNERSHIP_SEARCHES: { readonly [name: string]: OwnershipLimits } = {
  'a lease that ends': { ...TWO_WORKERS, writes: 2, timeouts: 1 },
  'a promoted standby': { ...TWO_WORKERS, partitions: 1, writes: 1, reads: 2, promotions: 1 },
  'a shutdown and a late statement': { ...TWO_WORKERS, stops: 1, duplicates: 1 },
};

type Worker = {
  readonly chart: SnapshotFrom<typeof ownershipMachine>;
  /** The number of its session. */
  readonly joins: number;
  /** The counter of each partition, as it has read or written it. */
  readonly cache: { readonly [partition: number]: number };
  readonly isCommitting: boolean;
  /** The session whose lease covers its reads. */
  readonly lease: string | null;
};
/** What a read finds on a server: the leases that it has granted, and the sum of all counters. */
type Server = { readonly leases: readonly string[]; readonly total: number };
type Partition = { readonly session: string | null; readonly epoch: number; readonly counter: number };
type Database = {
  /** The sessions that have not ended, oldest first. */
  readonly sessions: readonly string[];
  readonly partitions: readonly Partition[];
  /** The leases that this server has granted, and those of the replaced one whose end it waits for. */
  readonly leases: readonly string[];
  readonly awaited: readonly string[];
  readonly replaced: Server | null;
  readonly promotions: number;
  readonly duplicates: number;
  readonly hasOverwritten: boolean;
};
type Local = Worker | Database;

type Statement = { readonly session: string; readonly isCopy?: true } & (
  | Extract<OwnershipEffect, { type: 'join' | 'renew' | 'acquire' | 'release' }>
  | { readonly type: 'commit'; readonly claim: Claim; readonly counter: number }
);
type DatabaseResponse = {
  readonly type: 'response';
  readonly session: string;
  /** Null confirms a commit. */
  readonly event: OwnershipEvent | null;
  readonly counters?: readonly number[];
};
type Event =
  | Statement
  | DatabaseResponse
  | Read
  | { readonly type: 'expire'; readonly worker: string }
  | { readonly type: 'lapsed'; readonly session: string }
  | { readonly type: 'write' | 'tick' | 'drained' | 'lost' | 'stop' | 'promote' };
/** `least` is the highest total that any client had seen when the read began. */
type Read = { readonly type: 'read'; readonly least: number; readonly session?: string | null };
/** A client has seen this total, in the response to a write or a read. */
type Note = { readonly total: number; readonly least: number };
type RemainingEvents = Pick<OwnershipLimits, 'writes' | 'reads' | 'timeouts' | 'stops'>;
type Shared = RemainingEvents & { readonly seen: number; readonly hasStaleRead: boolean };

/** The safeguards of the store. A test plants a bug by turning one off. */
const SAFEGUARDS = {
  /** The database refuses a commit of another session or epoch. */
  isFenced: true,
  /** A worker without a lease refuses reads. */
  readsNeedLease: true,
  /** A server refuses a read under a lease that it has not granted. */
  checksServer: true,
  /** A new server grants no lease until those of the old one have ended. */
  awaitsLeases: true,
};
type Safeguards = typeof SAFEGUARDS;
type Rules = Safeguards & {
  readonly stepper: ReturnType<typeof createStepper<typeof ownershipMachine>>;
  /** Without reads, leases decide nothing. The model then leaves them out, which saves states. */
  readonly hasReads: boolean;
};

const DATABASE = 'database';
const workerOf = (session: string) => session.split('.')[0]!;

/** @param planted another version of the chart, or safeguards that are off, for tests that plant a bug */
export function ownershipModel(
  limits: OwnershipLimits,
  { machine = ownershipMachine, ...planted }: Partial<Safeguards & { machine: typeof ownershipMachine }> = {},
): Model<Local, Event, Shared> {
  const safeguards = { ...SAFEGUARDS, ...planted };
  const workers = Array.from({ length: limits.nodes }, (_, index) => `w${index + 1}`);
  const rules = { ...safeguards, stepper: createStepper(machine), hasReads: limits.reads > 0 };
  const { writes, reads, timeouts, stops, promotions, duplicates } = limits;
  const database: Database = {
    sessions: [],
    partitions: Array.from({ length: limits.partitions }, () => ({ session: null, epoch: 0, counter: 0 })),
    leases: [],
    awaited: [],
    replaced: null,
    promotions,
    duplicates,
    hasOverwritten: false,
  };
  return {
    actors: [DATABASE, ...workers],
    symmetries: [new Map()],
    shared: { writes, reads, timeouts, stops, seen: 0, hasStaleRead: false },
    start(id) {
      if (id === DATABASE) return withoutMessages(database);
      const first = rules.stepper.start(undefined);
      return carryOut(
        id,
        { chart: first.snapshot, joins: 0, cache: {}, isCommitting: false, lease: null },
        first,
      );
    },
    step: (id, local, event) =>
      'chart' in local ? stepWorker(id, local, event, rules) : stepDatabase(local, event, rules),
    timeouts(_id, local) {
      if (!('chart' in local)) return local.promotions > 0 ? [{ type: 'promote' }] : [];
      if (local.chart.matches('outside') || local.chart.matches({ member: 'serving' }))
        return [{ type: 'tick' }];
      return local.chart.matches({ member: 'draining' }) && !local.isCommitting ? [{ type: 'drained' }] : [];
    },
    externalEvents: (shared) => workers.flatMap((worker) => externalEventsOf(worker, shared)),
    record(shared, _id, note) {
      const { total, least } = note as Note;
      // Only a later read needs to know what clients have seen.
      const seen = shared.reads === 0 ? 0 : Math.max(shared.seen, total);
      return { ...shared, seen, hasStaleRead: shared.hasStaleRead || total < least };
    },
    view: (local) =>
      'chart' in local ? { ...local, chart: [local.chart.value, local.chart.context] } : local,
    show: (local) => ('chart' in local ? showWorker(local) : showDatabase(local)),
    isRepeatable: () => false,
    properties: PROPERTIES,
  };
}

function showWorker({ chart }: Worker): string {
  const held = chart.context.held.map(([one]) => one).join(' and ');
  return `${stateText(chart.value)}, holds ${held || 'nothing'}`;
}

function showDatabase({ partitions, replaced }: Database): string {
  const parts = partitions.map(
    ({ session, epoch, counter }) => `${session ?? 'free'} epoch ${epoch} counter ${counter}`,
  );
  if (replaced !== null) parts.push(`the replaced server has the total ${replaced.total}`);
  return parts.join(', ');
}

function externalEventsOf(worker: string, shared: Shared): readonly ExternalEvent<Event, Shared>[] {
  const offer = (limit: keyof RemainingEvents, to: string, event: Event) =>
    shared[limit] === 0
      ? []
      : [{ to, event, shared: { ...shared, [limit]: shared[limit] - 1 }, isCertain: true }];
  return [
    ...offer('writes', worker, { type: 'write' }),
    ...offer('reads', worker, { type: 'read', least: shared.seen }),
    ...offer('timeouts', DATABASE, { type: 'expire', worker }),
    ...offer('timeouts', worker, { type: 'lost' }),
    ...offer('stops', worker, { type: 'stop' }),
  ];
}

function withoutMessages(local: Local): EventOutcome<Local, Event> {
  return { local, sent: [], note: null };
}

function carryOut(
  id: string,
  worker: Worker,
  { snapshot, effects }: ReturnType<Rules['stepper']['start']>,
  counters: readonly number[] = [],
): EventOutcome<Local, Event> {
  let { joins, cache, isCommitting, lease } = worker;
  const sent: Sent<Event>[] = [];
  for (const effect of effects) {
    if (effect.type === 'join') joins += 1;
    if (effect.type === 'abandon') [cache, isCommitting] = [{}, false];
    else if (effect.type === 'adopt')
      cache = { ...cache, ...Object.fromEntries(effect.claims.map(([one]) => [one, counters[one]])) };
    else if (effect.type !== 'drain' && effect.type !== 'wait')
      sent.push({ to: DATABASE, event: { ...effect, session: `${id}.${joins}` } });
  }
  // A worker that stops without a session may have left one in the database.
  if (snapshot.status === 'done') sent.push({ to: DATABASE, event: { type: 'expire', worker: id } });
  // A worker reads under its lease until it joins again, or stops.
  if (lease !== null && (snapshot.status === 'done' || joins > worker.joins)) {
    sent.push({ to: DATABASE, event: { type: 'lapsed', session: lease } });
    lease = null;
  }
  return { local: { chart: snapshot, joins, cache, isCommitting, lease }, sent, note: null };
}

function stepWorker(
  id: string,
  worker: Worker,
  event: Event,
  rules: Rules,
): readonly EventOutcome<Local, Event>[] {
  const { chart, lease } = worker;
  const [session, unchanged] = [`${id}.${worker.joins}`, [withoutMessages(worker)]];
  if (chart.status !== 'active') return unchanged;
  if (event.type === 'write') return write(worker, session);
  if (event.type === 'read') {
    if (lease === null && rules.readsNeedLease) return unchanged;
    return [{ local: worker, sent: [{ to: DATABASE, event: { ...event, session: lease } }], note: null }];
  }
  if (event.type === 'lost' && !chart.matches('member')) return unchanged;
  if (event.type !== 'response')
    return [carryOut(id, worker, rules.stepper.step(chart, event as OwnershipEvent))];
  if (event.session !== session || chart.matches('outside')) return unchanged;
  if (event.event === null) return [withoutMessages({ ...worker, isCommitting: false })];
  const leased = event.event.type === 'joined' && rules.hasReads ? { ...worker, lease: session } : worker;
  return [carryOut(id, leased, rules.stepper.step(chart, event.event), event.counters)];
}

/** Increments the counter of any partition that the worker runs. */
function write(worker: Worker, session: string): readonly EventOutcome<Local, Event>[] {
  const { held, surplus } = worker.chart.context;
  const claims = held.filter((one) => !surplus.includes(one));
  if (worker.isCommitting || claims.length === 0) return [withoutMessages(worker)];
  return claims.map((claim) => {
    const counter = (worker.cache[claim[0]] ?? 0) + 1;
    return {
      local: { ...worker, cache: { ...worker.cache, [claim[0]]: counter }, isCommitting: true },
      sent: [{ to: DATABASE, event: { type: 'commit', session, claim, counter } }],
      note: null,
    };
  });
}

function endSessionsOf(database: Database, worker: string): Database {
  const isOther = (session: string | null) => session === null || workerOf(session) !== worker;
  const partitions = database.partitions.map((one) =>
    isOther(one.session) ? one : { ...one, session: null },
  );
  return { ...database, sessions: database.sessions.filter(isOther), partitions };
}

function serverOf({ leases, partitions }: Database): Server {
  return { leases, total: partitions.reduce((sum, { counter }) => sum + counter, 0) };
}

/** Promotes a synchronous standby with the state `database`. It refuses all statements of earlier sessions. */
function promote(database: Database, replaced: Server): Database {
  return {
    ...database.sessions.map(workerOf).reduce(endSessionsOf, database),
    leases: [],
    awaited: [...database.awaited, ...database.leases],
    replaced,
    promotions: database.promotions - 1,
  };
}

function read(
  database: Database,
  { session, least }: Read,
  rules: Rules,
): readonly EventOutcome<Local, Event>[] {
  const servers = [serverOf(database), ...(database.replaced === null ? [] : [database.replaced])];
  return servers.map(({ leases, total }) => {
    const isRefused = rules.checksServer && session != null && !leases.includes(session);
    return { local: database, sent: [], note: isRefused ? null : ({ total, least } satisfies Note) };
  });
}

function stepDatabase(database: Database, event: Event, rules: Rules): readonly EventOutcome<Local, Event>[] {
  if (event.type === 'expire') return [withoutMessages(endSessionsOf(database, event.worker))];
  if (event.type === 'promote') return [withoutMessages(promote(database, serverOf(database)))];
  if (event.type === 'read') return read(database, event, rules);
  if (event.type === 'lapsed') {
    const without = (sessions: readonly string[]) => sessions.filter((one) => one !== event.session);
    return [
      withoutMessages({ ...database, leases: without(database.leases), awaited: without(database.awaited) }),
    ];
  }
  if (event.type === 'join' && rules.awaitsLeases && database.awaited.length > 0) return [];
  const statement = event as Statement;
  const { session, isCopy, type } = statement;
  const [local, response] = execute(database, statement, rules);
  if (isCopy) return [withoutMessages(local)];
  const counters = response?.type === 'acquired' ? local.partitions.map(({ counter }) => counter) : [];
  const reply = (chartEvent: OwnershipEvent | null): Sent<Event>[] => [
    { to: workerOf(session), event: { type: 'response', session, event: chartEvent, counters } },
  ];
  const note = response === null ? ({ total: serverOf(local).total, least: 0 } satisfies Note) : null;
  const withoutDuplicate = { local, sent: reply(response), note };
  // The standby has the commit, and is promoted before it confirms it. So the old server never shows it.
  if (response === null && database.promotions > 0)
    return [
      withoutDuplicate,
      { local: promote(local, serverOf(database)), sent: reply({ type: 'lost' }), note: null },
    ];
  if (database.duplicates === 0 || (type !== 'acquire' && type !== 'release')) return [withoutDuplicate];
  const copy = { to: DATABASE, event: { ...statement, isCopy: true } as const };
  return [
    withoutDuplicate,
    {
      local: { ...local, duplicates: local.duplicates - 1 },
      sent: [...withoutDuplicate.sent, copy],
      note: null,
    },
  ];
}

/** The functions of src/server/stores/postgres/migrations/functions.sql. */
function execute(
  database: Database,
  statement: Statement,
  { isFenced, hasReads }: Rules,
): [Database, OwnershipEvent | null] {
  const { sessions, partitions } = database;
  const { session } = statement;
  const claimsIn = (all: readonly Partition[]) =>
    all.flatMap((one, index): Claim[] => (one.session === session ? [[index, one.epoch]] : []));
  const isValid = ([index, epoch]: Claim) =>
    partitions[index]?.session === session && partitions[index].epoch === epoch;
  if (statement.type === 'join') {
    const cleaned = endSessionsOf(database, workerOf(session));
    const leases = hasReads ? [...cleaned.leases, session] : [];
    return [{ ...cleaned, sessions: [...cleaned.sessions, session], leases }, { type: 'joined' }];
  }
  if (statement.type === 'commit') {
    const { claim, counter } = statement;
    if (isFenced && !isValid(claim)) return [database, { type: 'lost' }];
    const before = partitions[claim[0]]!;
    const hasOverwritten = database.hasOverwritten || counter !== before.counter + 1;
    return [
      { ...database, partitions: partitions.with(claim[0], { ...before, counter }), hasOverwritten },
      null,
    ];
  }
  if (statement.type === 'release') {
    if (statement.isLast)
      return [
        sessions.includes(session) ? endSessionsOf(database, workerOf(session)) : database,
        { type: 'released' },
      ];
    const freed = statement.claims.filter(isValid).map(([index]) => index);
    const after = partitions.map((one, index) => (freed.includes(index) ? { ...one, session: null } : one));
    return [{ ...database, partitions: after }, { type: 'released' }];
  }
  if (!sessions.includes(session)) return [database, { type: 'lost' }];
  const owned = claimsIn(partitions).map(([index]) => index);
  if (statement.type === 'renew') {
    const free = partitions.filter((one) => one.session === null).length;
    const [total, rank] = [partitions.length, sessions.indexOf(session)];
    return [database, { type: 'renewed', total, free, sessions: sessions.length, rank, owned }];
  }
  let wanted = statement.share - owned.length;
  const after = partitions.map((one) =>
    one.session === null && wanted-- > 0 ? { ...one, session, epoch: one.epoch + 1 } : one,
  );
  return [
    { ...database, partitions: after },
    { type: 'acquired', claims: claimsIn(after) },
  ];
}

type Actors = { readonly [name: string]: Local };

/** The partitions of each worker whose session the database has not ended. */
function listHeldPartitions({ [DATABASE]: database, ...workers }: Actors): readonly (readonly number[])[] {
  return Object.entries(workers as { [name: string]: Worker })
    .filter(([id, { joins }]) => (database as Database).sessions.includes(`${id}.${joins}`))
    .map(([, { chart }]) => chart.context.held.map(([partition]) => partition));
}

function isBalanced(actors: Actors): boolean {
  const running = Object.values(actors).filter(
    (one) => 'chart' in one && one.chart.status === 'active',
  ) as Worker[];
  const counts = listHeldPartitions(actors).map((held) => held.length);
  if (running.length === 0) return true;
  if (counts.length < running.length || running.some(({ chart }) => chart.context.isStopping)) return false;
  const total = counts.reduce((sum, count) => sum + count, 0);
  return (
    total === (actors[DATABASE] as Database).partitions.length &&
    Math.max(...counts) - Math.min(...counts) <= 1
  );
}

/** Whether two workers are committing the same next value of one counter. */
function hasRivalCommits(actors: Actors): boolean {
  const writers = Object.values(actors).filter((one): one is Worker => 'chart' in one && one.isCommitting);
  return (actors[DATABASE] as Database).partitions.some(
    ({ counter }, index) => writers.filter(({ cache }) => cache[index] === counter + 1).length > 1,
  );
}

const PROPERTIES: readonly Property<Local, Shared, Event>[] = [
  {
    kind: 'always',
    name: 'no read is older than what a client had seen before it began',
    holds: ({ shared }) => !shared.hasStaleRead,
    witness: {
      name: 'a read that can reach a replaced server which lacks a write',
      holds: ({ actors, shared }) => {
        const { replaced } = actors[DATABASE] as Database;
        return shared.reads > 0 && replaced !== null && replaced.total < shared.seen;
      },
    },
  },
  {
    kind: 'always',
    name: 'no commit overwrites a step that its worker has not seen',
    holds: ({ actors }) => !(actors[DATABASE] as Database).hasOverwritten,
    witness: {
      name: 'two workers that commit to one partition',
      holds: ({ actors }) => hasRivalCommits(actors),
    },
  },
  {
    kind: 'always',
    name: 'no two workers with a lease run the same partition',
    holds: ({ actors }) =>
      new Set(listHeldPartitions(actors).flat()).size === listHeldPartitions(actors).flat().length,
    witness: {
      name: 'two workers with a lease, and a partition that has changed its owner',
      holds: ({ actors }) => {
        const { sessions, partitions } = actors[DATABASE] as Database;
        return sessions.length > 1 && partitions.some(({ epoch }) => epoch > 1);
      },
    },
  },
  {
    kind: 'eventually',
    name: 'after the last fault, the running workers share all partitions evenly',
    holds: ({ actors, shared }) =>
      shared.timeouts + shared.stops + (actors[DATABASE] as Database).promotions === 0 && isBalanced(actors),
    witness: {
      name: 'a worker with two partitions more than another',
      holds: ({ actors }) => {
        const counts = listHeldPartitions(actors).map((held) => held.length);
        return Math.max(...counts) - Math.min(...counts) > 1;
      },
    },
  },
];
