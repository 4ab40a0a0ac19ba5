import { once } from 'node:events';
import { REPAIR_NAMES, REPAIRS, STATUSES } from '../../../machines/server/actor-requests.ts';
import { fromJson } from '../../../machines/util/index.ts';
import type { ActorState, ClusterActor } from '../../client/actor.ts';
import type { ActorFilter } from '../../client/actor-list.ts';
import { Cluster } from '../../client/cluster.ts';
import { ClientConnection } from '../../client/connection.ts';
import { settingsOf } from '../../client/options.ts';
import { ConnectionPool } from '../../client/pool.ts';
import { read } from '../../client/reads.ts';
import { RequestFailed } from '../../client/request-failed.ts';
import type { HistoryStep } from '../../client/snapshots.ts';
import {
  type BulkResult,
  FILTER_NAMES,
  FILTERS,
  type FilterName,
  pickFilters,
} from '../../client/wire/actor-lists.ts';
import { plainText } from '../../client/wire/rich-json.ts';
import { fetchTrusting, type HttpAddress, readHttpAddress, requestJson } from '../../core/platform/index.ts';
import { stateText } from '../../core/runtime/index.ts';
import { formatNumber, shortened, toStateValue, UsageError } from '../../core/util/index.ts';
import { findJsonFault, isFields } from '../../core/wire/index.ts';
import {
  actionOf,
  choice,
  command,
  flagOf,
  type Given,
  helpList,
  integer,
  number,
  ProgressLine,
  parse,
  tlsCaOption,
  tokenFileOption,
  warnAs,
} from '../../tools/cli/index.ts';
import { DEFAULTS } from '../options/node-options.ts';
import { DURATIONS, durationOf } from '../util/duration.ts';
import * as texts from './actor-texts.ts';

const warn = warnAs('actors');

const CHANGES = { ...REPAIRS, delete: { done: 'deleted', help: 'delete an actor and its history' } };
type Change = keyof typeof CHANGES;

/** Also accepts `error`, which is what the API and `--json` call a suspended actor. */
function parseStatus(text: string): string {
  if (text === 'suspended' || text === 'error') return 'error';
  return choice(STATUSES.map(texts.statusName))(text);
}

const BASE = command(
  'actors',
  'Lists, inspects, repairs and deletes the actors of a running cluster. See docs/operate.md for common tasks.',
)
  .usage('<action> [type] [id] --via <url> [options]')
  .argument('[words...]')
  .option('--via <url>', 'HTTP address of any node in the cluster')
  .addOption(tokenFileOption())
  .addOption(tlsCaOption())
  .option('--input <json>', 'with send: the input from which a missing actor is created')
  .option('--value <state>', 'with replace: the new state, such as paid, shipping.packed or JSON')
  .option('--context <json>', 'with replace: the whole new context')
  .option(
    '--limit <n>',
    'maximum number of actors or steps to show; with check-upgrade, of ids per reason (default: 20)',
    integer(1, 1e9),
  )
  .option(
    '--step-timeout-ms <n>',
    `with check-upgrade: the step timeout that the nodes use (default: ${DEFAULTS.stepTimeoutMs})`,
    integer(1, 45_000),
  )
  .option('--timeout-s <n>', 'request timeout in seconds', number(0.1, 1800), 15)
  .option('--json', 'print JSON; list and history print one object per line')
  .optionsGroup('Filters:');

for (const [name, { takes, help }] of Object.entries(FILTERS)) {
  if (takes === 'status')
    BASE.option(`${flagOf(name)} <status>`, 'active, paused, suspended or done', parseStatus);
  else
    BASE.option(
      takes === 'flag' ? flagOf(name) : `${flagOf(name)} <${takes === 'time' ? 'time' : 'text'}>`,
      help,
    );
}

const ACTORS = BASE.option(
  '--where <name=value>',
  'with this value in a field of meta.indexes; may be repeated',
  (text, earlier: string[] = []) => [...earlier, text],
)
  .option('--all', 'apply the action to all actors of the type')
  .addHelpText(
    'after',
    helpList('Actions:', [
      ['count [TYPE]', 'count actors by state, status and version'],
      ['list TYPE', 'list the actors that match the filters'],
      ['show TYPE ID', "show an actor's state, timers, invocations, error and recent steps"],
      ['history TYPE ID', "list an actor's steps, oldest first"],
      ['send TYPE ID EVENT', 'send an event, given as its type or as JSON'],
      ...Object.entries(CHANGES).map(
        ([name, { help }]) => [`${name} ${name === 'migrate' ? '[TYPE]' : 'TYPE'} [ID]`, help] as const,
      ),
      [
        'check-upgrade FILE...',
        'dry run: load all stored actors with new code, and report incompatible actors and dropped work',
      ],
    ]),
  )
  .addHelpText(
    'after',
    `
If you omit [ID], the action applies to all actors that match the filters.

Examples:
  npx actorum actors list order --state charging --older-than 10m --via http://127.0.0.1:7070
  npx actorum actors list order --where customer=c-7 --via http://127.0.0.1:7070
  npx actorum actors show order o-17 --via http://127.0.0.1:7070
  npx actorum actors retry order --status suspended --via http://127.0.0.1:7070
  npx actorum actors check-upgrade order.ts --via http://127.0.0.1:7070

Exit status: 0 success, 1 failure (including a refused change or an incompatible actor), 2 invalid usage.`,
  );

type Options = Given<typeof ACTORS> & Pick<ActorFilter, FilterName>;

/** What an action works with. */
type Session = {
  readonly given: Options;
  readonly filter: ActorFilter;
  readonly address: HttpAddress;
  readonly connection: ClientConnection;
  readonly cluster: Cluster;
  /** Prints a result: as JSON with `--json`, and otherwise as its text. */
  print(result: object, text: () => string): Promise<void>;
};

type Action = {
  /** Those in brackets may be left out. */
  readonly operands: string;
  /** Besides those that all actions take. */
  readonly options: readonly (keyof Options)[];
  /** Resolves with whether all went well. */
  run(session: Session, ...operands: string[]): Promise<boolean>;
};

const SELECTORS = [...FILTER_NAMES, 'where'] as const;
const COMMON = ['operands', 'via', 'tokenFile', 'tlsCa', 'timeoutS', 'json'];
/** How many steps `show` prints. */
const LATEST_STEPS = 5;

const repair = (name: Change, ...options: (keyof Options)[]): Action => ({
  operands: 'TYPE [ID]',
  options: [...SELECTORS, 'all', 'limit', ...options],
  run: (session, type, id?: string) =>
    id === undefined ? repairAll(session, name, type) : repairOne(session, name, type, id),
});

const ACTIONS: { readonly [name: string]: Action } = {
  count: { operands: '[TYPE]', options: SELECTORS, run: count },
  list: { operands: 'TYPE', options: [...SELECTORS, 'limit'], run: list },
  show: { operands: 'TYPE ID', options: [], run: show },
  history: { operands: 'TYPE ID', options: ['limit'], run: history },
  send: { operands: 'TYPE ID EVENT', options: ['input'], run: send },
  ...Object.fromEntries(REPAIR_NAMES.map((name) => [name, repair(name)])),
  replace: repair('replace', 'value', 'context'),
  delete: repair('delete'),
  migrate: { operands: '[TYPE] [ID]', options: [...SELECTORS, 'all', 'limit'], run: migrate },
  'check-upgrade': { operands: 'FILE...', options: ['limit', 'stepTimeoutMs'], run: checkUpgrade },
};

/** A failure that needs no stack. */
class NotDone extends Error {}

/** Resolves with the exit code. @throws UsageError */
export async function actorsCommand(args: readonly string[]): Promise<number> {
  const given = parse(ACTORS, args);
  if (given === null) return 0;
  const [[name, ...operands]] = given.operands;
  const action = checkedAction(name, operands, given);
  const session = sessionOf(given);
  using _cluster = session.cluster;
  try {
    return (await action.run(session, ...operands)) ? 0 : 1;
  } catch (error) {
    if (!(error instanceof RequestFailed || error instanceof NotDone)) throw error;
    const { status, applied = false } = error as Partial<RequestFailed>;
    const text = texts.failureText(error);
    if (status === 400) throw new UsageError(text, 'try: npx actorum actors --help');
    if (given.json) await session.print({ error: { status, text, applied } }, () => '');
    else warn(texts.printable(text));
    return 1;
  }
}

function checkedAction(word: string | undefined, operands: readonly string[], given: Options): Action {
  const name = actionOf(word, Object.keys(ACTIONS));
  const action = ACTIONS[name]!;
  const usage = `write: npx actorum actors ${name} ${action.operands} --via URL`;
  const names = action.operands.split(' ');
  const [missing, excess] = [names[operands.length], operands[names.length]];
  if (missing !== undefined && !missing.startsWith('['))
    throw new UsageError(`${missing.replace('...', '')} is missing`, usage);
  if (excess !== undefined && !action.operands.endsWith('...'))
    throw new UsageError(`unexpected argument "${excess}"`, usage);
  const unusable = operands.find((word) => ['', '.', '..'].includes(word));
  if (unusable !== undefined) throw new UsageError(`an argument is "${unusable}"`, usage);
  const foreign = Object.keys(given).find((one) => ![...COMMON, ...action.options].includes(one));
  if (foreign !== undefined)
    throw new UsageError(`${flagOf(foreign)} does not work with ${name}`, 'leave it out');
  return action;
}

function checkFilter(name: FilterName, value: Options[FilterName]): void {
  const { takes, help } = FILTERS[name];
  if (takes === 'word' && value === '')
    throw new UsageError(`${flagOf(name)} is empty`, `it selects actors ${help}`);
  // "30" would mean milliseconds, and select nearly all actors.
  if (takes === 'time' && value !== undefined && (durationOf(value) === null || !/[a-z]/i.test(`${value}`)))
    throw new UsageError(`${flagOf(name)} is "${value}"`, `it takes ${DURATIONS.replace(/^.*?, or /, '')}`);
}

function sessionOf(given: Options): Session {
  const { via } = given;
  if (via === undefined)
    throw new UsageError('--via is missing', 'pass the address of a node, such as http://127.0.0.1:7070');
  for (const name of FILTER_NAMES) checkFilter(name, given[name]);
  const address = readHttpAddress('--via', via, given);
  const deadlineMs = 1000 * given.timeoutS;
  // There is no other node to ask, so an attempt may take all the time.
  const settings = {
    token: address.token,
    deadlineMs,
    timeoutMs: deadlineMs,
    fetch: fetchTrusting(address.ca),
  };
  const connection = new ClientConnection(new ConnectionPool([address.url], settingsOf(settings)));
  return {
    given,
    filter: { ...pickFilters(given), ...(given.where && { where: parseWhere(given.where) }) },
    address,
    connection,
    cluster: new Cluster(connection),
    async print(result, text) {
      const line = given.json ? plainText(result) : texts.printable(text());
      if (!process.stdout.write(`${line}\n`)) await once(process.stdout, 'drain');
    },
  };
}

function parseWhere(conditions: readonly string[]): NonNullable<ActorFilter['where']> {
  const where = new Map<string, string>();
  for (const condition of conditions) {
    const [, name, text = ''] = /^([^=]+)=(.*)$/s.exec(condition) ?? [];
    if (name === undefined)
      throw new UsageError(`--where is "${condition}"`, 'it takes a name and a value, such as customer=c-7');
    if (where.has(name)) throw new UsageError(`--where names ${name} twice`, 'a field has only one value');
    where.set(name, text);
  }
  return Object.fromEntries(where);
}

/** The types that the asked node runs. */
async function typesOf({ address, given }: Session): Promise<readonly string[]> {
  const options = { ...address, timeoutMs: 1000 * given.timeoutS };
  const { body } = await requestJson(`${address.url}/actors`, options).catch((error: Error) => ({
    body: { text: error.message },
  }));
  if (!isFields(body) || !Array.isArray(body.types))
    throw new NotDone(
      `${address.url}: ${(isFields(body) && body.text) || 'no node responds at that address'}`,
    );
  // Its cluster may still have actors, so "0 actors" or "all compatible" could be false.
  if (body.types.length === 0)
    throw new NotDone(`${address.url} runs no machines; ask a node that was started with --actors FILE`);
  return body.types as string[];
}

async function count(session: Session, only?: string): Promise<boolean> {
  const groups: texts.CountedGroup[] = [];
  for (const type of only === undefined ? await typesOf(session) : [only]) {
    const counted = await session.cluster.actors(type, session.filter).count();
    groups.push(...counted.groups.toSorted((a, b) => b.count - a.count).map((group) => ({ type, ...group })));
  }
  const total = groups.reduce((sum, group) => sum + group.count, 0);
  await session.print({ count: total, groups }, () => texts.countText(groups, total));
  return true;
}

/** Names the states that actors are in, if none is in that of the filter: it may be misspelled, or wait for a migration. */
async function noMatchText({ cluster, filter: { state } }: Session, type: string): Promise<string> {
  const text = `no ${type} matches`;
  if (state === undefined || (await cluster.actors(type, { state }).count()).count > 0) return text;
  const { groups } = await cluster.actors(type).count();
  const states = [...new Set(groups.map(({ value }) => stateText(value as never)))].sort();
  if (states.length === 0) return text;
  return `${text}: none is stored in the state "${state}", only in ${shortened(states.join(', '), 300)}`;
}

async function list(session: Session, type: string): Promise<boolean> {
  const { cluster, filter, given } = session;
  const actors = cluster.actors(type, { ...filter, limit: given.limit });
  if ((await printAll(session, actors, texts.LIST_COLUMNS, texts.listRow)) === 0 && !given.json)
    process.stderr.write(`${texts.printable(await noMatchText(session, type))}\n`);
  return true;
}

async function history(session: Session, type: string, id: string): Promise<boolean> {
  const { cluster, given } = session;
  const steps = cluster.actor(type, id).history({ limit: given.limit });
  if ((await printAll(session, steps, texts.STEP_COLUMNS, texts.stepRow)) === 0 && !given.json)
    process.stderr.write(`${type} ${id} has no history; see meta.history of its machine\n`);
  return true;
}

/** Prints items as they arrive, so that a million need no memory. Resolves with their number. */
async function printAll<T extends object>(
  { print, given: { json } }: Session,
  items: AsyncIterable<T>,
  columns: readonly string[],
  rowOf: (item: T) => readonly string[],
): Promise<number> {
  const table = new texts.TextTable(columns);
  let printed = 0;
  for await (const item of items) {
    printed += 1;
    if (json) await print(item, () => '');
    else if (table.add(rowOf(item)) === 1000) await print({}, () => table.take());
  }
  const rest = json || printed === 0 ? '' : table.take();
  if (rest !== '') await print({}, () => rest);
  return printed;
}

async function show(
  { cluster, connection, given, print }: Session,
  type: string,
  id: string,
): Promise<boolean> {
  const actor = cluster.actor(type, id);
  const snapshot = await actor.getSnapshot();
  if (snapshot === undefined) {
    const path = `/actors/${encodeURIComponent(type)}/${encodeURIComponent(id)}`;
    const { body } = await read(connection, { type: 'getSnapshot', key: `${type}/${id}`, path }, {});
    const { deadLetters = [], deadLetterCount = 0 } = body as Partial<texts.DeadLetters>;
    const letters = { deadLetters, deadLetterCount };
    throw new NotDone(texts.absenceText(`${type} ${id}`, letters));
  }
  const steps: HistoryStep[] = [];
  if (!given.json)
    for await (const step of actor.history()) if (steps.push(step) > LATEST_STEPS) steps.shift();
  await print(snapshot, () => texts.explanationText(`${type} ${id}`, snapshot, steps));
  return true;
}

async function send(
  { cluster, given, print }: Session,
  type: string,
  id: string,
  text: string,
): Promise<boolean> {
  const event = /^\s*[{[]/.test(text) ? objectIn('EVENT', text) : { type: text };
  const input = given.input === undefined ? undefined : jsonIn('--input', given.input, 'JSON');
  const snapshot = await cluster.actor(type, id).send(event as { type: string }, { input });
  await print(snapshot, () => texts.headline(`${type} ${id}`, snapshot));
  return true;
}

function objectIn(name: string, text: string): object {
  return jsonIn(name, text, 'a JSON object') as object;
}

function jsonIn(name: string, text: string, kind: 'JSON' | 'a JSON object'): unknown {
  let problem = 'it is not an object';
  try {
    const value: unknown = fromJson(text);
    const fault = findJsonFault(text, value, 'it');
    if ((kind === 'JSON' || isFields(value)) && fault === null) return value;
    problem = fault ?? problem;
  } catch (error) {
    problem = (error as Error).message;
  }
  throw new UsageError(
    `${name} is ${text}: ${problem}`,
    `it takes ${kind} in single quotes, such as '{"a": 1}'`,
  );
}

function stateOf({ value, context }: Options): ActorState {
  if (value === undefined && context === undefined)
    throw new UsageError('replace needs --value or --context', 'add the new state, such as --value paid');
  return {
    ...(value !== undefined && {
      value: /^\s*\{/.test(value) ? objectIn('--value', value) : toStateValue(value),
    }),
    ...(context !== undefined && { context: objectIn('--context', context) }),
  } as ActorState;
}

async function repairOne(
  { cluster, given, print }: Session,
  name: Change,
  type: string,
  id: string,
): Promise<boolean> {
  const filter = [...SELECTORS, 'all' as const, 'limit' as const].find((one) => given[one] !== undefined);
  if (filter !== undefined)
    throw new UsageError(`${flagOf(filter)} does not work with an id`, 'remove one of them');
  const actor: ClusterActor = cluster.actor(type, id);
  if (name === 'delete') {
    // The cluster would also confirm the deletion of a misspelled id.
    const changed = (await actor.getSnapshot()) === undefined ? 0 : 1;
    if (changed > 0) await actor.delete();
    await print({ changed, refused: [] }, () =>
      changed > 0 ? `deleted ${type} ${id}` : `${type} ${id} does not exist`,
    );
    return true;
  }
  if (name === 'discard') {
    await actor.discard();
    await print({ changed: 1, refused: [] }, () => `${CHANGES.discard.done} ${type} ${id}`);
    return true;
  }
  const snapshot = await (name === 'replace' ? actor.replace(stateOf(given)) : actor[name]());
  await print(snapshot, () => texts.headline(`${type} ${id}`, snapshot));
  return true;
}

async function repairAll(session: Session, name: Change, type: string): Promise<boolean> {
  const { cluster, given, filter, print } = session;
  const { all, limit = Number.POSITIVE_INFINITY } = given;
  if (!all && SELECTORS.every((one) => given[one] === undefined))
    throw new UsageError(
      `this would ${name} every ${type}`,
      'add an id, a filter such as --status suspended, or --all',
    );
  const state = name === 'replace' ? stateOf(given) : null;
  const actors = cluster.actors(type, { ...filter, limit });
  const total = Math.min(limit, (await actors.count()).count);
  const progress = new ProgressLine();
  let result: BulkResult = { changed: 0, refused: [] };
  const onProgress = (soFar: BulkResult) => {
    result = soFar;
    progress.show(() => `${CHANGES[name].done} ${texts.progressText(soFar.changed, total)}`);
  };
  try {
    const options = { all, onProgress };
    await (name === 'replace' ? actors.replace(state!, options) : actors[name](options));
  } catch (error) {
    if (result.changed > 0)
      process.stderr.write(
        `\n${CHANGES[name].done} at least ${texts.actors(result.changed)} before the failure\n`,
      );
    throw error;
  } finally {
    progress.end();
  }
  const isEmpty = result.changed + result.refused.length === 0;
  const text = isEmpty ? await noMatchText(session, type) : texts.bulkText(CHANGES[name].done, result);
  await print(result, () => text);
  return result.refused.length === 0;
}

/** Needs no filter, because it changes only how actors are stored. */
async function migrate(session: Session, only?: string, id?: string): Promise<boolean> {
  if (only !== undefined && id !== undefined) return repairOne(session, 'migrate', only, id);
  const { cluster, given, filter, print } = session;
  const lists = (only === undefined ? await typesOf(session) : [only]).map((type) =>
    cluster.actors(type, { ...filter, ...(given.limit !== undefined && { limit: given.limit }) }),
  );
  let total = 0;
  for (const list of lists) total += (await list.count()).count;
  let sum = { changed: 0, current: 0, refused: [] as BulkResult['refused'] };
  const add = ({ changed, current = 0, refused }: BulkResult) => ({
    changed: sum.changed + changed,
    current: sum.current + current,
    refused: sum.refused.concat(refused),
  });
  const progress = new ProgressLine();
  const onProgress = (soFar: BulkResult) =>
    progress.show(() => {
      const { changed, current, refused } = add(soFar);
      return `checked ${texts.progressText(changed + current + refused.length, total)}, migrated ${formatNumber(changed)}`;
    });
  try {
    for (const list of lists) sum = add(await list.migrate({ all: true, onProgress }));
  } finally {
    progress.end();
  }
  await print(sum, () => texts.bulkText(CHANGES.migrate.done, sum));
  return sum.refused.length === 0;
}

async function checkUpgrade(session: Session, ...files: string[]): Promise<boolean> {
  const { limit = 20, stepTimeoutMs = DEFAULTS.stepTimeoutMs } = session.given;
  const { loadTypes, checkActors, upgradeText } = await import('./check-upgrade.ts');
  const types = await loadTypes(files);
  const report = await checkActors(session.connection, await typesOf(session), types, {
    ids: limit,
    stepTimeoutMs,
  });
  await session.print(report, () => upgradeText(files.join(', '), report));
  return report.isCompatible;
}
