import { readHttpAddress, requestJson } from '../../core/platform/index.ts';
import {
  AdminError,
  type AdminTransport,
  type ChangeOptions,
  changeMembers,
  fetchMembers,
  listMembers,
  type Members,
  type MembershipChange,
  transferLeadership,
} from '../../core/replica/index.ts';
import { formatBytes, isUsageError, UsageError } from '../../core/util/index.ts';
import { isFields } from '../../core/wire/index.ts';
import {
  actionOf,
  command,
  flagOf,
  type Given,
  helpList,
  parse,
  seconds,
  tlsCaOption,
  tokenFileOption,
  warnAs,
} from '../../tools/cli/index.ts';
import { httpTransport, identifyStore } from '../stores/raft/admin-transport.ts';
import type { RecoverOptions } from './recover.ts';

const warn = warnAs('admin');

const ADMIN = command(
  'admin',
  'Shows or changes the members of a running cluster without downtime. "recover" rebuilds a cluster that has permanently lost its majority; it works on the data directories of stopped nodes instead of --via.',
)
  .usage('<action> [nodes] --via <url> [options]')
  .argument('[words...]')
  .option('--via <url>', 'HTTP address of any node in the cluster')
  .addOption(tokenFileOption())
  .addOption(tlsCaOption())
  .option('--learner', 'with add: leave the nodes as learners, which receive the log but do not vote')
  .option('--local', "with members: show the --via node's own view, which works without a leader")
  .option('--timeout-s <n>', 'give up after this many seconds', seconds, 60)
  .option('--accept-data-loss', 'with recover: perform the recovery. Acknowledged writes may be lost')
  .option('--json', 'print the final members as JSON, or {"error": {"code", "text"}}')
  .addHelpText(
    'after',
    helpList('Actions:', [
      [
        'init',
        'bootstrap a new cluster of nodes started with --manual-init. All initial members must be running',
      ],
      ['members', "show the voters, learners and leader, and each node's replication progress"],
      [
        'add NODE...',
        'add running nodes as learners, and promote them to voters once they have caught up. Nodes started with "actorum serve --join" add themselves',
      ],
      ['remove NODE...', 'remove nodes; the leader may be one of them. Stop their processes afterwards'],
      ['replace OLD,… NEW,…', 'add new nodes, wait until they have caught up, then swap all in one change'],
      ['transfer NODE', 'make this voter the leader'],
      ['compact', "compact the key history and defragment the --via node's database, without downtime"],
      [
        'recover DIR...',
        'compare the data directories of stopped nodes, and say which log is the longest and what may be lost. With --accept-data-loss, that node becomes the only member of a new cluster',
      ],
    ]),
  )
  .addHelpText(
    'after',
    `
Examples:
  npx actorum admin members --via http://127.0.0.1:7070
  npx actorum admin transfer n2 --via http://127.0.0.1:7070
  npx actorum admin remove n3 --via http://127.0.0.1:7070
  npx actorum admin recover data/n1 data/n2                    (all nodes stopped; the others are lost)

The conflict store supports members, add and remove (docs/conflict-store.md).

Exit status: 0 success, 1 failure, 2 invalid usage. Every command is safe to repeat.`,
  );

const ACTIONS = ['members', 'add', 'remove', 'replace', 'transfer', 'recover', 'init', 'compact'] as const;
type Action = Exclude<(typeof ACTIONS)[number], 'recover'>;

const HINT = 'try: npx actorum admin --help';

function readOptions(args: readonly string[]) {
  const given = parse(ADMIN, args);
  if (given === null) return null;
  const [[first, ...rest]] = given.operands;
  const action = actionOf(first, ACTIONS);
  if (action === 'recover') return recoverOptions(rest, given);
  for (const [option, only] of Object.entries({
    acceptDataLoss: 'recover',
    learner: 'add',
    local: 'members',
  })) {
    if (option in given && action !== only)
      throw new UsageError(`${flagOf(option)} does not work with ${action}`, `it works with ${only} only`);
  }
  if (given.via === undefined) {
    throw new UsageError('--via is missing', 'pass the address of a node, such as http://127.0.0.1:7070');
  }
  return {
    action,
    change: changeOf(action, rest, given.learner === true),
    to: action === 'transfer' ? rest[0]! : null,
    address: readHttpAddress('--via', given.via, given),
    isLocal: given.local === true,
    timeoutMs: 1000 * given.timeoutS,
    isJson: given.json,
  };
}

function recoverOptions(
  directories: readonly string[],
  { via, json, acceptDataLoss }: Given<typeof ADMIN>,
): RecoverOptions {
  if (via !== undefined || json) {
    const option = json ? '--json' : '--via';
    throw new UsageError(
      `${option} does not work with recover`,
      'pass the data directories of stopped nodes',
    );
  }
  if (directories.length > 0) return { directories, acceptsLoss: acceptDataLoss === true };
  throw new UsageError('recover needs a directory', 'pass the data directories of all remaining nodes');
}

const NO_NAMES = { least: 0, most: 0, wanted: 'no names' };
const SOME_NAMES = { least: 1, most: 50, wanted: 'one name or more' };
const NAME_COUNTS = {
  init: NO_NAMES,
  compact: NO_NAMES,
  members: NO_NAMES,
  add: SOME_NAMES,
  remove: SOME_NAMES,
  replace: { least: 2, most: 2, wanted: 'two lists of names (such as n1,n2 n6,n7)' },
  transfer: { least: 1, most: 1, wanted: 'one name' },
};

/**
 * Turns the names on the command line into a change.
 * @throws UsageError when there are too few or too many names, or one appears twice
 */
function changeOf(action: Action, names: readonly string[], asLearners: boolean): MembershipChange {
  const { least, most, wanted } = NAME_COUNTS[action];
  if (names.length < least || names.length > most)
    throw new UsageError(`${action} takes ${wanted}, not ${names.length}`, HINT);
  const all = names.flatMap((name) => (action === 'replace' ? name.split(',') : [name]));
  if (all.includes('')) throw new UsageError('one of the names is empty', HINT);
  const twice = all.find((name, index) => all.indexOf(name) !== index);
  if (twice !== undefined) throw new UsageError(`${twice} is named twice`, HINT);
  switch (action) {
    case 'add':
      return asLearners ? { learners: all } : { add: all };
    case 'remove':
      return { remove: all };
    case 'replace': {
      const [old = '', fresh = ''] = names;
      return { remove: old.split(','), add: fresh.split(',') };
    }
    default:
      return {};
  }
}

type AdminOptions = Exclude<NonNullable<ReturnType<typeof readOptions>>, RecoverOptions>;

/**
 * Shows or changes the members of a running cluster.
 * @returns the exit code
 */
export async function adminCommand(args: readonly string[]): Promise<number> {
  const options = readOptions(args);
  if (options === null) return 0;
  if ('directories' in options) return (await import('./recover.ts')).recoverCluster(options);
  let store: 'raft' | 'conflict';
  try {
    store = await identifyStore(options.address);
  } catch (error) {
    if (isUsageError(error)) throw error;
    return fail(options, 0, `cannot connect to ${options.address.url}: ${(error as Error).message}`);
  }
  try {
    if (store === 'conflict' || options.action === 'init' || options.action === 'compact') {
      const response = await (store === 'conflict' ? askConflictStore(options) : postToNode(options));
      process.stdout.write(`${options.isJson ? JSON.stringify(response) : describe(response)}\n`);
      return 0;
    }
    const members = await carryOut(options, httpTransport(options.address));
    process.stdout.write(options.isJson ? `${JSON.stringify(asJson(members))}\n` : table(members));
    return 0;
  } catch (error) {
    if (!(error instanceof AdminError)) throw error;
    return fail(options, error.code, error.message);
  }
}

type NodeResponse =
  | { readonly nodes: readonly string[]; readonly unreachable: readonly string[] }
  | { readonly bootstrapped: boolean }
  | { readonly beforeBytes: number; readonly afterBytes: number };

/** Carries out an action that concerns only the asked node. */
function postToNode(options: AdminOptions): Promise<NodeResponse> {
  if (options.action === 'compact') progress()("copying the node's data");
  return askNode(options, options.action, {});
}

/** Shows or changes the members of the conflict store. The asked node decides alone, and tells the others. */
function askConflictStore(options: AdminOptions): Promise<NodeResponse> {
  const { action, change, address } = options;
  if (action === 'members') return askNode(options, 'members', null);
  if ((action === 'add' || action === 'remove') && change.learners === undefined)
    return askNode(options, 'members', change);
  throw new UsageError(
    `${address.url} is a node of the conflict store, and ${action === 'add' ? '--learner' : action} is for the Raft store`,
    'the conflict store has the actions members, add and remove',
  );
}

/** @param posted the body of a POST request; null for a GET request */
async function askNode(
  { address, timeoutMs }: AdminOptions,
  path: string,
  posted: object | null,
): Promise<NodeResponse> {
  const request = { ...address, timeoutMs, ...(posted !== null && { method: 'POST', body: posted }) };
  const { status, body } = await requestJson(`${address.url}/${path}`, request).catch((error: Error) => {
    throw new AdminError(0, `${error.message}; the node may still complete it`);
  });
  if (status === 200) return body as NodeResponse;
  const advice = status === 404 ? "; --via must be a node's HTTP URL, not its etcd port" : '';
  const { code = 0, text = `the node responded with ${status}${advice}` } = isFields(body) ? body : {};
  throw new AdminError(Number(code), String(text));
}

function describe(response: NodeResponse): string {
  if ('nodes' in response)
    return response.nodes
      .map((name) =>
        response.unreachable.includes(name) ? `${name}  member, unreachable` : `${name}  member`,
      )
      .join('\n');
  if ('bootstrapped' in response)
    return response.bootstrapped ? 'The cluster has been bootstrapped.' : 'The cluster already exists.';
  const { beforeBytes, afterBytes } = response;
  const sizes = `from ${formatBytes(beforeBytes)} to ${formatBytes(afterBytes)}`;
  if (afterBytes <= beforeBytes) return `Compacted the node's files ${sizes}.`;
  return `Compacted the node's files. They grew ${sizes}, because the checkpoint added more than was freed.`;
}

async function carryOut(options: AdminOptions, transport: AdminTransport): Promise<Members> {
  const { action, change, to, timeoutMs } = options;
  const how: ChangeOptions = { deadlineMs: timeoutMs, tell: progress() };
  if (action === 'remove' || action === 'replace') await refuseNonMembers(transport, change.remove ?? []);
  if (to !== null) await transferLeadership(transport, to, how);
  else if (action !== 'members') return changeMembers(transport, change, how);
  return membersNow(transport, options);
}

/** Refuses names that are no members. Otherwise a typing error would look like a node that is removed already. */
async function refuseNonMembers(transport: AdminTransport, names: readonly string[]): Promise<void> {
  const members = await fetchMembers(transport);
  if (typeof members === 'string') return;
  const all = listMembers(members);
  const unknown = names.find((name) => !all.includes(name));
  if (unknown === undefined) return;
  throw new AdminError(14, `${unknown} is not a member; the members are ${all.join(', ')}`);
}

async function membersNow(transport: AdminTransport, { isLocal, timeoutMs }: AdminOptions): Promise<Members> {
  const endMs = transport.nowMs() + timeoutMs;
  for (;;) {
    const members = await fetchMembers(transport, [null], isLocal);
    if (typeof members !== 'string') return members;
    if (transport.nowMs() >= endMs) {
      throw new AdminError(0, `${members}; --local shows the node's own view, which needs no leader`);
    }
    await transport.sleep(100);
  }
}

/** Prints each message once, and only on a terminal. */
function progress(): (text: string) => void {
  let last = '';
  return (text) => {
    if (text === last || !process.stderr.isTTY) return;
    last = text;
    warn(text);
  };
}

function fail({ isJson }: AdminOptions, code: number, text: string): number {
  if (isJson) process.stdout.write(`${JSON.stringify({ error: { code, text } })}\n`);
  warn(text);
  return 1;
}

function asJson({ isConfirmed, ...members }: Members): object {
  return { ...members, confirmed: isConfirmed };
}

function table(members: Members): string {
  const { leader, index, match, voters, outgoing, learners, recovering = [], isConfirmed } = members;
  const width = Math.max(4, ...listMembers(members).map((name) => name.length));
  const rows = listMembers(members).map((name) => {
    const isVoter = voters.includes(name);
    const role = learners.includes(name) ? 'learner' : isVoter ? 'voter' : 'leaving';
    const note =
      name === leader
        ? ', leads'
        : isVoter && outgoing.length > 0 && !outgoing.includes(name)
          ? ', joining'
          : '';
    const held = Object.hasOwn(match, name) ? `log up to ${match[name]}` : '';
    const loss = recovering.includes(name) ? ', not voting until it has recovered its log' : '';
    const absence = members.unreachable?.includes(name) ? ', unreachable' : '';
    return `${name.padEnd(width)}  ${`${role}${note}`.padEnd(15)}  ${held}${loss}${absence}`.trimEnd();
  });
  const doubt = isConfirmed ? '' : '; this is the view of one node, which no leader has confirmed';
  return `${rows.join('\n')}\nmembers since index ${index} of the log${doubt}\n`;
}
