import { ERROR } from '../../../../machines/error-codes.ts';
import { fromJson, type JsonText } from '../../../../machines/util/index.ts';
import { afterThisTurn, wallMs } from '../../../core/platform/index.ts';
import {
  type ActorFilter,
  type ActorService,
  describeSummary,
  matchesFilter,
  PAGE_CHARACTERS,
} from '../../actors/actor-service.ts';
import type { ActorType } from '../../actors/model/actor-types.ts';
import { nameOf } from '../../actors/model/record.ts';
import type { OwnerDependencies } from '../../actors/owner/ports.ts';
import {
  ABSENT,
  buildDeployError,
  buildReadOutcome,
  SHOWN_DEAD_LETTERS,
  showActor,
  withDeadLetters,
} from '../../actors/owner/reads.ts';
import type { StepRefusal } from '../../actors/step/result.ts';
import type { Shown } from '../../actors/step/show.ts';
import { type HttpError, unavailable } from '../../util/http-error.ts';
import type { OutboxMessage } from '../../wire/actor-changes.ts';
import type { Outcome } from '../../wire/operations.ts';
import { timeField } from '../../wire/stored-actors.ts';
import { type Database, DatabaseFailure, isCorruption, type Query } from './database.ts';
import {
  decodeGroup,
  decodeListed,
  findMissedGroups,
  type Group,
  type GroupColumns,
  lookUp,
  type PageRow,
  SELECT_GROUPS,
  type Select,
  selectPageGroups,
} from './lookups.ts';
import { readUsedUpRates } from './permits.ts';
import { type ActorColumns, decodeRowColumns, decodeStepColumns, partitionOf, toText } from './rows.ts';
import { selectTexts, TEXT_BYTES, VIEW_BYTES, WHOLE_VIEW } from './schema.ts';
import type { Topology } from './worker.ts';

type Reads = Pick<
  ActorService,
  'read' | 'readRow' | 'history' | 'list' | 'counts' | 'messages' | 'hasElsewhere' | 'findDeletion'
>;
type ReadDependencies = Pick<OwnerDependencies, 'types' | 'executor' | 'hasOtherCode' | 'maxPromises'>;
/**
 * A row returned by the SQL function `read_actors`. If the actor does not exist, the columns of `actor_rows` are null.
 */
type Found = { readonly position: number; readonly dead_letters: number; readonly oldest: string } & Pick<
  ActorColumns,
  'index' | 'since_ms' | 'view' | 'details' | 'listing'
>;

/** The maximum number of lookups that are batched into one SQL query. Further lookups start a new batch. */
const MAX_READS = 100;
/** The number of concurrent queries for one kind of lookup. Further lookups wait, and share the next query. */
const MAX_QUERIES = 3;
/** Builds a SQL window expression for the total size in bytes of all rows before the current row. */
const earlier = (bytes: string, order: string) =>
  `coalesce(sum(${bytes}) over (order by ${order} rows between unbounded preceding and 1 preceding), 0)`;

/** Rethrows a database error as an `HttpError` with status 503. Rethrows any other error unchanged. */
export function asUnavailable(error: unknown): never {
  if (isCorruption(error)) throw unavailable(error.message);
  throw error instanceof DatabaseFailure
    ? unavailable(`the database does not respond: ${error.message}`)
    : error;
}

/**
 * Creates the read operations of the actor API. They query the database directly instead of asking the worker that owns
 * the actor. Writes are acknowledged only after they commit, so these reads are linearizable while the lease holds.
 * @param read runs a SELECT, and fails if this worker has no lease
 */
export function openReads(database: Database, read: Query, deps: ReadDependencies): Reads {
  const query = <Row>(text: string, ...values: unknown[]) => read<Row>(text, values).catch(asUnavailable);

  return {
    hasElsewhere: inBatches(async (types: readonly string[]) => {
      const [row] = await database.rows<{ topology: Topology }>('topology', [], read).catch(asUnavailable);
      const known = new Set(row?.topology.codes.flat().map(([type]) => type));
      return types.map((type) => known.has(type));
    }),

    ...openActorReads(database, read, deps),

    async history(type, id, { after, limit }) {
      type Row = {
        latest: number;
        index: number | null;
        before: number;
        cause: JsonText;
        view: JsonText;
        emitted: JsonText;
      };
      const rows = await query<Row>(
        `select a.index as latest, s.index, s.before, s.cause, ${WHOLE_VIEW} as view, s.emitted
         from $schema.actor_rows a left join lateral (
           select *, ${earlier(`octet_length(cause) + ${VIEW_BYTES} + octet_length(emitted)`, 'index')} as earlier
           from $schema.steps s where name = a.name and index > $2 and index >= a.born and number >= a.first_step
           order by index limit $3) s on s.earlier <= ${PAGE_CHARACTERS}
         where a.name = $1 order by s.index`,
        toText(nameOf(type, id)),
        after,
        limit,
      );
      const [first] = rows;
      if (first === undefined) return null;
      const items = rows.flatMap(({ index, ...step }) =>
        index === null ? [] : { index, step: decodeStepColumns(step) },
      );
      const { latest } = first;
      const isTruncated = (first.index === null ? latest : first.before) > after;
      return { items, hasMore: (items.at(-1)?.index ?? latest) < latest, isTruncated, index: latest };
    },

    findDeletion: openDeletionRead(query),

    async list(type, filter, options) {
      const [actorType, { where }] = [deps.types.get(type)!, filter];
      const groups = await readGroups(query, type, filter);
      return where === undefined
        ? listGroups(query, actorType, filter, options, groups)
        : lookUp(query, actorType, { ...filter, where }, options, groups);
    },

    async messages(after, limit) {
      const rows = await query<{ message: string | null; is_dead_letter: boolean }>(
        `select case when ${earlier('characters', 'id')} <= ${PAGE_CHARACTERS} then message end as message, is_dead_letter
         from (select * from $schema.outbox where id > $1 order by id limit $2) page
         order by id`,
        toText(after ?? ''),
        limit + 1,
      );
      const items = rows
        .slice(0, limit)
        .flatMap(({ message, is_dead_letter: isDeadLetter }): OutboxMessage[] =>
          message === null
            ? []
            : [{ ...(fromJson(message) as OutboxMessage), ...(isDeadLetter && { isDeadLetter }) }],
        );
      return { items, hasMore: rows.length > items.length, index: 0 };
    },

    async counts(type, filter) {
      const groups = await readGroups(query, type, filter);
      const rows = await query<{ since_ms: number | null; older: number | null }>(
        `select (select min(since_ms) from $schema.actor_rows where summary = g.summary collate "C") as since_ms,
           case when $2::bigint is not null then
             (select count(*) from $schema.actor_rows where summary = g.summary collate "C" and since_ms <= $2) end as older
         from unnest($1::text[]) with ordinality g (summary, place) order by place`,
        groups.map(({ summary }) => summary),
        filter.beforeMs,
      );
      const counts = groups.map((group, position) => ({
        ...describeSummary(group, rows[position]?.since_ms ?? 0),
        count: rows[position]?.older ?? group.count,
      }));
      return { groups: counts.filter(({ count }) => count > 0), index: 0 };
    },
  };
}

/**
 * Lists the actors that match a filter without `where`.
 * @param expected the groups that matched the filter in an earlier query
 */
async function listGroups(
  query: Select,
  type: ActorType,
  filter: ActorFilter,
  options: Parameters<ActorService['list']>[2],
  expected: readonly Group[],
): ReturnType<ActorService['list']> {
  const [prefix, { beforeMs }, { after, limit, withRows }] = [nameOf(type.name, ''), filter, options];
  const [, afterMs = 0, afterId = ''] =
    (beforeMs === undefined ? ['', 0, after ?? ''] : after?.match(/^(\d{1,16})\/(.*)$/s)) ?? [];
  const order = beforeMs === undefined ? 'name' : 'since_ms, name';
  const range = beforeMs === undefined ? 'name > $4' : '(since_ms, name) > ($5, $4) and since_ms <= $6';
  const rows = await query<PageRow>(
    `select name, index, since_ms, due_ms, needs_recovery, fits, listing,
       ${withRows ? selectTexts('intact_text', 'fits') : 'null'}, ${selectPageGroups(order)}
     from (select) one left join (
       select *, ${earlier(withRows ? TEXT_BYTES : '0', order)} <= ${PAGE_CHARACTERS} as fits
       from (
         select a.* from unnest($2::text[]) g (summary), lateral (
           select * from $schema.actor_rows where summary = g.summary collate "C" and ${range} order by ${order} limit $3) a
         order by ${order} limit $3) page) sized on true
     order by ${order}`,
    toText(prefix),
    expected.map(({ summary }) => summary),
    limit + 1,
    toText(prefix + afterId),
    ...(beforeMs === undefined ? [] : [afterMs, beforeMs]),
  );
  const missed = findMissedGroups(rows, filter, expected);
  if (missed.length > 0) return listGroups(query, type, filter, options, [...expected, ...missed]);
  const found = rows.filter(({ fits }) => fits !== null);
  const page = found.slice(0, limit).filter(({ fits }) => fits);
  const items = page.map((columns) => {
    const listed = decodeListed(type, columns, withRows);
    if (beforeMs === undefined) return listed;
    return { ...listed, position: `${timeField(columns.since_ms)}/${listed.actor.id}` };
  });
  return { items, hasMore: found.length > page.length, index: 0 };
}

async function readGroups(query: Select, type: string, filter: ActorFilter): Promise<readonly Group[]> {
  const rows = await query<GroupColumns>(SELECT_GROUPS, toText(nameOf(type, '')));
  return rows.map(decodeGroup).filter((group) => matchesFilter(filter, group));
}

function openDeletionRead(query: Select): Reads['findDeletion'] {
  const find = inBatches((asked: readonly { readonly name: string; readonly after: number }[]) =>
    query<{ index: number | null }>(
      `select (select max(index) from $schema.steps s where s.name = w.name and index > w.after and number = -1) as index
       from unnest($1::text[], $2::bigint[]) with ordinality w (name, after, place) order by place`,
      asked.map(({ name }) => toText(name)),
      asked.map(({ after }) => after),
    ),
  );
  return async (type, id, after) => (await find({ name: nameOf(type, id), after })).index ?? 0;
}

function openActorReads(
  database: Database,
  read: Query,
  deps: ReadDependencies,
): Pick<Reads, 'read' | 'readRow'> {
  const find = inBatches((names: readonly string[]) =>
    database
      .rows<Found>(
        'read_actors',
        [names.map(toText), names.map(partitionOf), SHOWN_DEAD_LETTERS.limit, SHOWN_DEAD_LETTERS.characters],
        read,
      )
      .catch(asUnavailable),
  );
  const readRow: Reads['readRow'] = async (type, id) => {
    const found = await find(nameOf(type, id));
    return { row: found.listing === null ? null : decodeRowColumns(found), index: found.position };
  };
  const readActor: Reads['read'] = async (type, id) => {
    const name = nameOf(type, id);
    const found = await find(name).catch((error: HttpError) => error);
    if (found instanceof Error)
      return {
        outcome: { type: 'error', code: ERROR.temporarilyUnavailable, text: found.message },
        index: null,
      };
    const responseWith = (outcome: Outcome) => ({
      outcome: withDeadLetters(
        outcome,
        fromJson(found.oldest) as readonly OutboxMessage[],
        found.dead_letters,
      ),
      index: found.position,
    });
    if (found.listing === null) return responseWith(ABSENT);
    const row = decodeRowColumns(found);
    const actor = await new Promise<Shown | StepRefusal>((resolve) => showActor(deps, name, row, resolve));
    if ('code' in actor) return { outcome: actor, index: null };
    if (actor.fault !== undefined && deps.hasOtherCode?.(type))
      return { outcome: buildDeployError(actor.fault), index: null };
    const stored = { name, row, index: found.index, sinceMs: found.since_ms };
    // Few reads need the state of a rate, so the first result stands unless it has asked for one.
    const asked: string[] = [];
    const outcome = buildReadOutcome(deps, actor, stored, wallMs(), (key) => void asked.push(key));
    if (asked.length === 0) return responseWith(outcome);
    const usedUp = await readUsedUpRates(read, name, asked).catch(asUnavailable);
    return responseWith(buildReadOutcome(deps, actor, stored, wallMs(), (key) => usedUp.get(key)));
  };
  return { read: readActor, readRow };
}

/**
 * Returns a function that combines concurrent calls into few calls of `all`. Batches grow while the database is slow or
 * far away, so the number of round trips does not grow with the load.
 * @param all returns one result per item, in order. If it returns fewer, the remaining items go into the next batch
 */
export function inBatches<T, R>(
  all: (items: readonly T[]) => Promise<readonly R[]>,
): (item: T) => Promise<R> {
  const waiting: { readonly item: T; resolve(result: R): void; reject(error: unknown): void }[] = [];
  let running = 0;
  async function drain(): Promise<void> {
    while (waiting.length > 0) {
      const batch = waiting.splice(0, MAX_READS);
      try {
        const results = await all(batch.map(({ item }) => item));
        for (const result of results) batch.shift()?.resolve(result);
        waiting.unshift(...batch);
      } catch (error) {
        // Fail the waiting calls, too. Otherwise each batch of them would wait for a timeout of its own.
        for (const { reject } of [...batch, ...waiting.splice(0)]) reject(error);
      }
    }
    running -= 1;
  }
  return (item) =>
    new Promise((resolve, reject) => {
      waiting.push({ item, resolve, reject });
      if (running === MAX_QUERIES) return;
      running += 1;
      afterThisTurn(drain);
    });
}
