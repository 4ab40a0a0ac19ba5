import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DEFAULT_LIMITS } from '../../machines/raft/settings.ts';
import { parseOptions } from '../host/command-line.ts';
import { LOG_FORMATS, LOG_LEVELS } from '../host/log.ts';
import { type ClientToken, readClientTokens } from '../host/token.ts';
import { NATS_RULE, readNatsAddress } from '../transport/nats-address.ts';
import { formatHostAndPort, readHostAndPort, type Tls } from '../transport/sockets.ts';
import { numberOption, oneOf, UsageError } from '../util/usage.ts';

export const SERVE_HELP = `Usage: actorum serve [options]

Runs a node of a replicated key-value store. Applications use it over HTTP, and nodes find each other over TCP or NATS.

Examples:
  npx actorum serve                                              one node on this machine
  npx actorum serve --id n2 --join http://127.0.0.1:7070 --http 127.0.0.1:7072    add a second one

  npx actorum serve --id n1 --cluster n1=10.0.0.1:7071,n2=10.0.0.2:7071,n3=10.0.0.3:7071 --http 10.0.0.1:7070 \\
    --tls-cert n1.pem --tls-key n1-key.pem --tls-ca ca.pem       one of three machines (docs/deploy.md)

Options:
  --id NAME                   the name of this node (default n1)
  --cluster NAME=ADDRESS,…    all first members, and where other nodes reach them (default: this node alone). The
                              node's data directory remembers later members
  --join URL                  become a member of a running cluster, through the HTTP address of any member
  --data-dir DIR              the directory for durable state (default actorum-data/NAME)
  --actors FILE               run the XState machines that this module exports; may be repeated (docs/actors.md)
  --http ADDRESS              the address for applications and operators (default 127.0.0.1:7070)
  --transport WAY             how nodes reach each other: tcp (default), or nats://HOST:PORT
  --nats-creds FILE           the credentials file for the NATS server
  --listen ADDRESS            the address for other nodes (default: the one in --cluster, or the port after that of --http)
  --cluster-name NAME         only nodes with the same name connect to each other (default actorum)

Security; without it, only addresses of this machine are allowed:
  --tls-cert FILE, --tls-key FILE, --tls-ca FILE
                              certificate and key of this node, and the CA that has signed the certificates of all nodes
  --token-file FILE           tokens for clients, one a line, each followed by read, write or admin. Without TLS,
                              other nodes must have one of the admin tokens, too
  --insecure                  allow other machines without TLS
  --rate-limit N              requests a second that one address may send; others get 429 (default: no limit)

Less common:
  --config FILE               read options from a JSON file: {"id": "n1", "http": "127.0.0.1:7070"}. Environment variables
                              work, too: ACTORUM_DATA_DIR=/var/lib/actorum
  --log-level LEVEL           ${LOG_LEVELS.join(', ')} (default info)
  --log-format FORMAT         text or json (default text)
  --election-timeout-ms N     shortest time without a leader before an election; the longest is twice that (default ${DEFAULT_LIMITS.electionTimeoutMs})
  --heartbeat-ms N            interval between heartbeats of the leader (default ${DEFAULT_LIMITS.heartbeatMs})
  --step-timeout-ms N         deadline for one step of an actor; at most 3/4 of the election timeout (default 5/8 of it: 250)
  -h, --help                  print this text
`;

const OPTIONS = {
  id: { type: 'string', default: 'n1' },
  cluster: { type: 'string' },
  join: { type: 'string' },
  'data-dir': { type: 'string' },
  actors: { type: 'string', multiple: true },
  http: { type: 'string', default: '127.0.0.1:7070' },
  transport: { type: 'string', default: 'tcp' },
  listen: { type: 'string' },
  'nats-creds': { type: 'string' },
  'cluster-name': { type: 'string', default: 'actorum' },
  'tls-cert': { type: 'string' },
  'tls-key': { type: 'string' },
  'tls-ca': { type: 'string' },
  'token-file': { type: 'string' },
  insecure: { type: 'boolean', default: false },
  'rate-limit': { type: 'string' },
  'log-level': { type: 'string', default: 'info' },
  'log-format': { type: 'string', default: 'text' },
  'step-timeout-ms': { type: 'string' },
  'election-timeout-ms': { type: 'string', default: String(DEFAULT_LIMITS.electionTimeoutMs) },
  'heartbeat-ms': { type: 'string', default: String(DEFAULT_LIMITS.heartbeatMs) },
  config: { type: 'string' },
  help: { type: 'boolean', short: 'h', default: false },
} as const;

export type ServeOptions = NonNullable<ReturnType<typeof readServeOptions>>;

/**
 * Reads the options: from the command line, else from the environment, else from the configuration file.
 * @returns null if the help is wanted
 * @throws UsageError that names the option, its value and what is allowed
 */
export function readServeOptions(args: readonly string[], environment: NodeJS.ProcessEnv) {
  const outer = [...fromEnvironment(environment), ...args];
  const { config, help } = parseOptions('serve', outer, OPTIONS);
  if (help) return null;
  const given = parseOptions('serve', [...(config === undefined ? [] : fromFile(config)), ...outer], OPTIONS);
  const { id, join: joinUrl, insecure, transport } = given;
  if (!/^[\w.-]{1,64}$/.test(id)) {
    throw new UsageError(`--id is "${id}"`, 'it takes 1 to 64 letters, digits, dots, dashes and underscores');
  }
  if (joinUrl !== undefined && given.cluster !== undefined) {
    throw new UsageError(
      '--join and --cluster exclude each other',
      'a node that joins learns the members by itself',
    );
  }
  const nats = transport.includes('://') ? readNatsAddress(transport) : null;
  const isNats = nats !== null;
  const farServer = nats?.servers.find((server) => !isLoopback(readHostAndPort(server)?.host ?? ''));
  if (farServer !== undefined && !nats?.needsTls && !insecure) {
    throw new UsageError(
      `--transport leads to another machine, ${farServer}, without TLS`,
      'write tls:// instead of nats://, or add --insecure in a network that you trust',
    );
  }
  if (!isNats && transport !== 'tcp') {
    throw new UsageError(
      `--transport is "${transport}"`,
      `it takes tcp, or the address of a NATS server: ${NATS_RULE}`,
    );
  }
  const members = membersOf(given.cluster, id, isNats);
  const http = hostAndPort('--http', given.http);
  // Other machines can reach the node where its clients do.
  const usual = formatHostAndPort({ ...http, port: http.port === 0 ? 0 : http.port + 1 });
  const listen = given.listen ?? members[id] ?? usual;
  const tls = tlsOf(given);
  const delay = { min: 1, max: 60_000, whole: true };
  const electionTimeoutMs = numberOption('--election-timeout-ms', given['election-timeout-ms'], delay);
  const listeners = [
    ['--http', http.host],
    ...(isNats ? [] : [['--listen', hostAndPort('--listen', listen).host]]),
  ];
  const open = listeners.find(([, host]) => !isLoopback(host ?? ''));
  if (open !== undefined && tls === null && !insecure) {
    throw new UsageError(
      `${open[0]} ${open[1]} is open to other machines, and there is no TLS`,
      'add --tls-cert, --tls-key and --tls-ca (docs/deploy.md), or --insecure in a network that you trust',
    );
  }
  const tokens = tokensIn(given['token-file']);
  // With TLS the certificates identify the nodes, and with NATS its server does.
  const secrets =
    tokens === null || tls !== null || isNats
      ? null
      : tokens.filter(({ rights }) => rights === 'admin').map(({ text }) => text);
  if (secrets?.length === 0 && (joinUrl !== undefined || Object.keys(members).length > 1)) {
    throw new UsageError(
      `--token-file ${given['token-file']} has no admin token, which nodes without TLS need to connect`,
      'add the same line "TOKEN admin" on all nodes',
    );
  }
  return {
    id,
    members,
    joinUrl: joinUrl === undefined ? null : urlOption('--join', joinUrl),
    dataDir: given['data-dir'] ?? join('actorum-data', id),
    actors: given.actors ?? [],
    stepTimeoutMs: stepTimeoutOf(given['step-timeout-ms'], electionTimeoutMs),
    http,
    nats: isNats ? { url: transport, credentials: textOf('--nats-creds', given['nats-creds']) } : null,
    listen,
    /** Another port is as good. */
    isAnyPort: listen === usual && isLoopback(http.host),
    clusterName: given['cluster-name'],
    tls,
    tokens,
    /** Other nodes must know one of these; null if they need none. */
    secrets,
    isOpen: open !== undefined,
    rateLimit:
      given['rate-limit'] === undefined
        ? Number.POSITIVE_INFINITY
        : numberOption('--rate-limit', given['rate-limit'], { min: 1, max: 1e9 }),
    logLevel: oneOf('--log-level', given['log-level'], LOG_LEVELS),
    logFormat: oneOf('--log-format', given['log-format'], LOG_FORMATS),
    settings: {
      // A checkpoint looks up each changed item in the database. Applying the log after a restart only copies data.
      checkpointEntries: 50_000,
      electionTimeoutMs,
      heartbeatMs: numberOption('--heartbeat-ms', given['heartbeat-ms'], {
        ...delay,
        max: Math.max(1, electionTimeoutMs - 1),
      }),
    },
  };
}

/** A leader sends no heartbeat during a step. If that deposed it, the step would block one leader after the other. */
function stepTimeoutOf(text: string | undefined, electionTimeoutMs: number): number {
  if (text === undefined) return Math.ceil((electionTimeoutMs * 5) / 8);
  const ms = numberOption('--step-timeout-ms', text, { min: 1, max: 45_000, whole: true });
  const neededMs = Math.ceil((ms * 4) / 3);
  if (electionTimeoutMs >= neededMs) return ms;
  throw new UsageError(
    `--step-timeout-ms ${ms} is too long for the election timeout of ${electionTimeoutMs} ms`,
    `lower it, or add --election-timeout-ms ${neededMs} on all nodes`,
  );
}

/** `ACTORUM_DATA_DIR=x` stands for `--data-dir=x`. */
function fromEnvironment(environment: NodeJS.ProcessEnv): string[] {
  return Object.keys(OPTIONS).flatMap((name) => {
    const value = environment[`ACTORUM_${name.toUpperCase().replaceAll('-', '_')}`];
    return value === undefined || value === '' ? [] : argument(name, value);
  });
}

/** @throws UsageError when the file cannot be read or is no object */
function fromFile(file: string): string[] {
  let content: unknown;
  try {
    content = JSON.parse(readFileSync(file, 'utf8'));
  } catch (error) {
    throw new UsageError(
      `--config ${file}: ${(error as Error).message}`,
      'it takes a JSON file with options',
    );
  }
  if (typeof content !== 'object' || content === null || Array.isArray(content)) {
    throw new UsageError(`--config ${file} contains no object`, 'write options such as {"id": "n1"}');
  }
  return Object.entries(content).flatMap(([name, value]) => {
    const isMembers = name === 'cluster' && typeof value === 'object' && value !== null;
    const text = isMembers
      ? Object.entries(value)
          .map(([id, address]) => `${id}=${address}`)
          .join()
      : String(value);
    return argument(name, text);
  });
}

function argument(name: string, value: string): string[] {
  const isFlag = Object.hasOwn(OPTIONS, name) && OPTIONS[name as keyof typeof OPTIONS].type === 'boolean';
  if (!isFlag) return [`--${name}=${value}`];
  return value === 'true' || value === '1' ? [`--${name}`] : [];
}

/** The first members and their addresses; an empty address if NATS finds them. */
function membersOf(
  text: string | undefined,
  id: string,
  isNats: boolean,
): { readonly [node: string]: string } {
  if (text === undefined) return {};
  const members = new Map<string, string>();
  for (const part of text.split(',')) {
    const [name = '', address = '', ...rest] = part.trim().split('=');
    if (name === '' || rest.length > 0 || (!isNats && readHostAndPort(address) === null)) {
      throw new UsageError(
        `--cluster has "${part}"`,
        'it takes a list such as n1=10.0.0.1:7071,n2=10.0.0.2:7071',
      );
    }
    if (members.has(name))
      throw new UsageError(`--cluster names ${name} twice`, 'give each node its own name');
    members.set(name, address);
  }
  if (members.has(id)) return Object.fromEntries(members);
  const all = [...members.keys()].join(', ');
  throw new UsageError(
    `--cluster does not name ${id}`,
    `start this node with one of its names as --id: ${all}`,
  );
}

function hostAndPort(option: string, text: string) {
  const found = readHostAndPort(text);
  if (found !== null) return found;
  throw new UsageError(`${option} is "${text}"`, 'it takes a host and a port, such as 127.0.0.1:7070');
}

/** @throws UsageError unless the text is an HTTP address */
export function urlOption(option: string, text: string): string {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url !== null && /^https?:$/.test(url.protocol)) return url.origin;
  throw new UsageError(
    `${option} is "${text}"`,
    'it takes the HTTP address of a node, such as http://127.0.0.1:7070',
  );
}

function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127\./.test(host);
}

type TlsFiles = { readonly [name in 'tls-cert' | 'tls-key' | 'tls-ca']?: string | undefined };

function tlsOf(given: TlsFiles): Tls | null {
  const { 'tls-cert': cert, 'tls-key': key, 'tls-ca': ca } = given;
  if (cert === undefined && key === undefined && ca === undefined) return null;
  if (cert === undefined || key === undefined || ca === undefined) {
    const missing = cert === undefined ? '--tls-cert' : key === undefined ? '--tls-key' : '--tls-ca';
    throw new UsageError(`${missing} is missing`, '--tls-cert, --tls-key and --tls-ca belong together');
  }
  return { cert: textOf('--tls-cert', cert), key: textOf('--tls-key', key), ca: textOf('--tls-ca', ca) };
}

function textOf<T extends string | undefined>(option: string, file: T): T {
  if (file === undefined) return file;
  try {
    return readFileSync(file, 'utf8') as T;
  } catch (error) {
    throw new UsageError(
      `${option} ${file}: ${(error as Error).message}`,
      'name a file that this user can read',
    );
  }
}

function tokensIn(file: string | undefined): readonly ClientToken[] | null {
  if (file === undefined) return null;
  try {
    return readClientTokens(file);
  } catch (error) {
    throw new UsageError(`--token-file: ${(error as Error).message}`, 'see docs/deploy.md');
  }
}
