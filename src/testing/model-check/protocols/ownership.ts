import type { SnapshotFrom } from 'xstate';
import {
  type Claim,
  type OwnershipEffect,
  type OwnershipEvent,
  ownershipMachine,
} from '../../../../machines/durable/ownership.machine.ts';
import { createStepper } from '../../../runtime/step.ts';
import {
  type ExternalEvent,
  type Model,
  type Outcome,
  type Property,
  type Sent,
  stateText,
} from '../model.ts';

/**
 * How workers on PostgreSQL share the partitions: their `ownership` charts, and one actor for the functions of the schema.
 * Each partition holds a counter. An owner reads it once, and then commits increments from its cache.
 */

export type OwnershipLimits = {
  readonly nodes: number;
  readonly partitions: number;
  readonly writes: number;
  /** How often a lease ends: in the database, whatever its worker believes, or only for its worker. */
  readonly timeouts: number;
  readonly stops: number;
  /** How often a statement arrives once more, at any later time. */
  readonly duplicates: number;
};

type Worker = {
  readonly chart: SnapshotFrom<typeof ownershipMachine>;
  /** The number of its session. */
  readonly joins: number;
  /** The counter of each partition, as it has read or written it. */
  readonly cache: { readonly [partition: number]: number };
  readonly isCommitting: boolean;
};
type Partition = { readonly session: string | null; readonly epoch: number; readonly counter: number };
type Database = {
  /** Those that have not ended, oldest first. */
  readonly sessions: readonly string[];
  readonly partitions: readonly Partition[];
  readonly duplicates: number;
  readonly hasOverwritten: boolean;
};
type Local = Worker | Database;

type Statement = { readonly session: string; readonly isCopy?: true } & (
  | Extract<OwnershipEffect, { type: 'join' | 'renew' | 'acquire' | 'release' }>
  | { readonly type: 'commit'; readonly claim: Claim; readonly counter: number }
);
type Answer = {
  readonly type: 'answer';
  readonly session: string;
  /** Null confirms a commit. */
  readonly event: OwnershipEvent | null;
  readonly counters?: readonly number[];
};
type Event =
  | Statement
  | Answer
  | { readonly type: 'expire'; readonly worker: string }
  | { readonly type: 'write' | 'tick' | 'drained' | 'lost' | 'stop' };
type Left = Pick<OwnershipLimits, 'writes' | 'timeouts' | 'stops'>;

const DATABASE = 'database';
const workerOf = (session: string) => session.split('.')[0] as string;

/** @param planted another version of the chart, or a database without the fence, for tests that plant a bug */
export function ownershipModel(
  limits: OwnershipLimits,
  { machine = ownershipMachine, isFenced = true } = {},
): Model<Local, Event, Left> {
  const workers = Array.from({ length: limits.nodes }, (_, index) => `w${index + 1}`);
  const stepper = createStepper(machine);

  function carryOut(
    id: string,
    worker: Worker,
    { snapshot, effects }: ReturnType<typeof stepper.start>,
    counters: readonly number[] = [],
  ) {
    let { joins, cache, isCommitting } = worker;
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
    return { local: { chart: snapshot, joins, cache, isCommitting }, sent, note: null };
  }

  function stepWorker(id: string, worker: Worker, event: Event): readonly Outcome<Local, Event>[] {
    const { chart, joins, cache, isCommitting } = worker;
    const [session, same] = [`${id}.${joins}`, [{ local: worker, sent: [], note: null }]];
    if (chart.status !== 'active') return same;
    if (event.type === 'write') {
      const claims = isCommitting
        ? []
        : chart.context.held.filter((one) => !chart.context.surplus.includes(one));
      const outcomes = claims.map((claim) => {
        const counter = (cache[claim[0]] ?? 0) + 1;
        const sent = [{ to: DATABASE, event: { type: 'commit', session, claim, counter } as const }];
        return {
          local: { ...worker, cache: { ...cache, [claim[0]]: counter }, isCommitting: true },
          sent,
          note: null,
        };
      });
      return outcomes.length === 0 ? same : outcomes;
    }
    const isMember = chart.matches('member');
    if (event.type !== 'answer')
      return event.type === 'lost' && !isMember
        ? same
        : [carryOut(id, worker, stepper.step(chart, event as OwnershipEvent))];
    if (event.session !== session || chart.matches('outside')) return same;
    if (event.event === null) return [{ local: { ...worker, isCommitting: false }, sent: [], note: null }];
    return [carryOut(id, worker, stepper.step(chart, event.event), event.counters)];
  }

  const partitions = Array.from({ length: limits.partitions }, () => ({
    session: null,
    epoch: 0,
    counter: 0,
  }));
  return {
    actors: [DATABASE, ...workers],
    symmetries: [new Map()],
    shared: { writes: limits.writes, timeouts: limits.timeouts, stops: limits.stops },
    start(id) {
      if (id === DATABASE)
        return {
          local: { sessions: [], partitions, duplicates: limits.duplicates, hasOverwritten: false },
          sent: [],
          note: null,
        };
      const first = stepper.start(undefined);
      return carryOut(id, { chart: first.snapshot, joins: 0, cache: {}, isCommitting: false }, first);
    },
    step: (id, local, event) =>
      'chart' in local ? stepWorker(id, local, event) : stepDatabase(local, event, isFenced),
    timeouts(_id, local) {
      if (!('chart' in local)) return [];
      if (local.chart.matches('outside') || local.chart.matches({ member: 'serving' }))
        return [{ type: 'tick' }];
      return local.chart.matches({ member: 'draining' }) && !local.isCommitting ? [{ type: 'drained' }] : [];
    },
    externalEvents: (left) => workers.flatMap((worker) => externalEventsOf(worker, left)),
    record: (left) => left,
    view: (local) =>
      'chart' in local ? { ...local, chart: [local.chart.value, local.chart.context] } : local,
    show: (local) =>
      'chart' in local
        ? `${stateText(local.chart.value)}, holds ${local.chart.context.held.map(([one]) => one).join(' and ') || 'nothing'}`
        : local.partitions
            .map(({ session, epoch, counter }) => `${session ?? 'free'} epoch ${epoch} counter ${counter}`)
            .join(', '),
    isRepeatable: () => false,
    properties: PROPERTIES,
  };
}

function externalEventsOf(worker: string, left: Left): readonly ExternalEvent<Event, Left>[] {
  const one = (limit: keyof Left, to: string, event: Event) =>
    left[limit] === 0 ? [] : [{ to, event, shared: { ...left, [limit]: left[limit] - 1 }, isCertain: true }];
  return [
    ...one('writes', worker, { type: 'write' }),
    ...one('timeouts', DATABASE, { type: 'expire', worker }),
    ...one('timeouts', worker, { type: 'lost' }),
    ...one('stops', worker, { type: 'stop' }),
  ];
}

function ended(database: Database, worker: string): Database {
  const isOther = (session: string | null) => session === null || workerOf(session) !== worker;
  const partitions = database.partitions.map((one) =>
    isOther(one.session) ? one : { ...one, session: null },
  );
  return { ...database, sessions: database.sessions.filter(isOther), partitions };
}

function stepDatabase(database: Database, event: Event, isFenced: boolean): readonly Outcome<Local, Event>[] {
  if (event.type === 'expire') return [{ local: ended(database, event.worker), sent: [], note: null }];
  const statement = event as Statement;
  const { session, isCopy, type } = statement;
  const [local, answer] = execute(database, statement, isFenced);
  if (isCopy) return [{ local, sent: [], note: null }];
  const counters = answer?.type === 'acquired' ? local.partitions.map(({ counter }) => counter) : [];
  const sent: Sent<Event>[] = [
    { to: workerOf(session), event: { type: 'answer', session, event: answer, counters } },
  ];
  const once = { local, sent, note: null };
  if (database.duplicates === 0 || (type !== 'acquire' && type !== 'release')) return [once];
  const copy = { to: DATABASE, event: { ...statement, isCopy: true } as const };
  return [once, { local: { ...local, duplicates: local.duplicates - 1 }, sent: [...sent, copy], note: null }];
}

/** The functions of src/stores/postgres/schema.ts. */
function execute(
  database: Database,
  statement: Statement,
  isFenced: boolean,
): [Database, OwnershipEvent | null] {
  const { sessions, partitions } = database;
  const { session } = statement;
  const claimsIn = (all: readonly Partition[]) =>
    all.flatMap((one, index): Claim[] => (one.session === session ? [[index, one.epoch]] : []));
  const isValid = ([index, epoch]: Claim) =>
    partitions[index]?.session === session && partitions[index].epoch === epoch;
  if (statement.type === 'join') {
    const rest = ended(database, workerOf(session));
    return [{ ...rest, sessions: [...rest.sessions, session] }, { type: 'joined' }];
  }
  if (statement.type === 'commit') {
    const { claim, counter } = statement;
    if (isFenced && !isValid(claim)) return [database, { type: 'lost' }];
    const before = partitions[claim[0]] as Partition;
    const hasOverwritten = database.hasOverwritten || counter !== before.counter + 1;
    return [
      { ...database, partitions: partitions.with(claim[0], { ...before, counter }), hasOverwritten },
      null,
    ];
  }
  if (statement.type === 'release') {
    if (statement.isLast)
      return [
        sessions.includes(session) ? ended(database, workerOf(session)) : database,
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
function heldIn({ [DATABASE]: database, ...workers }: Actors): readonly (readonly number[])[] {
  return Object.entries(workers as { [name: string]: Worker })
    .filter(([id, { joins }]) => (database as Database).sessions.includes(`${id}.${joins}`))
    .map(([, { chart }]) => chart.context.held.map(([partition]) => partition));
}

function isBalanced(actors: Actors): boolean {
  const running = Object.values(actors).filter(
    (one) => 'chart' in one && one.chart.status === 'active',
  ) as Worker[];
  const counts = heldIn(actors).map((held) => held.length);
  if (running.length === 0) return true;
  if (counts.length < running.length || running.some(({ chart }) => chart.context.isStopping)) return false;
  const total = counts.reduce((sum, count) => sum + count, 0);
  return (
    total === (actors[DATABASE] as Database).partitions.length &&
    Math.max(...counts) - Math.min(...counts) <= 1
  );
}

const PROPERTIES: readonly Property<Local, Left, Event>[] = [
  {
    kind: 'always',
    name: 'no commit overwrites a step that its worker has not seen',
    holds: ({ actors }) => !(actors[DATABASE] as Database).hasOverwritten,
  },
  {
    kind: 'always',
    name: 'no two workers with a lease run the same partition',
    holds: ({ actors }) => new Set(heldIn(actors).flat()).size === heldIn(actors).flat().length,
  },
  {
    kind: 'eventually',
    name: 'after the last fault, the running workers share all partitions evenly',
    holds: ({ actors, shared }) => shared.timeouts + shared.stops === 0 && isBalanced(actors),
  },
];
