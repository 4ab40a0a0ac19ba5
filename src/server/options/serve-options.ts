import { UsageError } from '../../core/util/index.ts';
import { CredentialFiles } from '../http/credential-files.ts';
import { formatHostAndPort, isLoopbackHost, readHostAndPort } from '../transport/sockets.ts';
import { DEFAULTS, type FormatOption, type NodeOptions } from './node-options.ts';
import { type Fields, parseFields } from './option-fields.ts';
import {
  checkConflictStore,
  checkEtcd,
  checkMember,
  checkPostgres,
  checkRaft,
  readRaft,
} from './store-options.ts';

/** What a node needs on every store, with the contents of the certificate and token files. */
export type CommonOptions = ReturnType<typeof checkCommon> & { readonly credentials: CredentialFiles };
/** What Raft and the conflict store need for a data directory and their peers. */
export type MemberOptions = CommonOptions & ReturnType<typeof checkMember>;
export type RaftOptions = MemberOptions & ReturnType<typeof readRaft>;
export type ConflictOptions = MemberOptions & NonNullable<ReturnType<typeof checkConflictStore>>;
export type PostgresOptions = CommonOptions & NonNullable<ReturnType<typeof checkPostgres>>;
/** The validated options of a node. They have only the fields of the store that `kind` names. */
export type ServeOptions = RaftOptions | ConflictOptions | PostgresOptions;

/**
 * Validates the options, fills in defaults, and reads the certificate and token files.
 * @throws UsageError for an invalid option. The message names the option, its value and the allowed values
 */
export function checkOptions(options: NodeOptions, format: FormatOption = (field) => field): ServeOptions {
  checkRuntime();
  const given = parseFields(options, format);
  const conflict = checkConflictStore(given, format);
  checkRaft(given, format);
  const postgres = checkPostgres(given, format);
  const member = checkMember(given, format);
  const common = checkCommon(given, format);
  const etcd = checkEtcd(given, common.listen, format);
  const store = postgres ?? { ...member, ...(conflict ?? readRaft(given, etcd)) };
  return { ...common, credentials: readCredentials(given, format), ...store };
}

function checkCommon(given: Fields, formatOption: FormatOption) {
  const http = readHostAndPort(given.http)!;
  // By default, listen for peers on the HTTP host, at the HTTP port plus 1. A PostgreSQL worker on loopback can use any
  // free port instead, because other workers look up its address in the database.
  const hasAnyPort = http.port === 0 || (given.store !== undefined && isLoopback(given.http));
  const usual = formatHostAndPort({ ...http, port: hasAnyPort ? 0 : http.port + 1 });
  const listen = given.listen ?? given.cluster?.[given.id] ?? usual;
  return {
    formatOption,
    id: given.id,
    http,
    listen,
    stopTimeoutMs: given.stopTimeoutMs,
    maxPromises: given.maxPromises,
    maxOpenCalls: given.maxOpenCalls,
    onError: given.onError,
    rateLimit: given.rateLimit,
    logLevel: given.logLevel,
    logFormat: given.logFormat,
    /** Whether other machines can reach any of the node's ports. */
    isOpen: checkExposure(given, listen, formatOption),
    ...checkTimeouts(given, formatOption),
    /** Whether the node may fall back to any free port if the `listen` port is in use. */
    isAnyPort: listen === usual && isLoopback(given.http),
    access: normalizeAccess(given),
    isInsecure: given.insecure,
  };
}

function readCredentials(given: Fields, formatOption: FormatOption): CredentialFiles {
  const { tls, etcdClientCa, tokenFile, cluster = {} } = given;
  const hasPeers = given.join !== undefined || Object.keys(cluster).length > 1;
  return new CredentialFiles({
    paths: { 'tls.cert': tls?.cert, 'tls.key': tls?.key, 'tls.ca': tls?.ca, etcdClientCa, tokenFile },
    needsAdminToken: hasPeers && tls === undefined,
    formatOption,
  });
}

/** Normalizes the access options for `openHttp`. */
function normalizeAccess({ allowHost, allowOrigin, authorize }: Fields) {
  return {
    hosts: allowHost.map((name) => name.replace(/:\d+$/, '')),
    // Normalize HTTP origins to the form that browsers send: lower case, without the default port. Origins with other
    // schemes, such as `capacitor:`, only lose a trailing slash.
    origins: allowOrigin.map((origin) =>
      /^http/i.test(origin) ? new URL(origin).origin : origin.replace(/\/$/, ''),
    ),
    authorize,
  };
}

/**
 * Checks that the node uses TLS if it listens on a non-loopback address, unless `insecure` is set.
 * @returns whether other hosts can reach this node
 */
function checkExposure(
  { http, etcd = http, tls, insecure }: Fields,
  listen: string,
  formatOption: FormatOption,
): boolean {
  const orInsecure = `${formatOption('insecure')} in a network that you trust`;
  const addresses = { http, listen, etcd };
  const open = (['http', 'listen', 'etcd'] as const).find((field) => !isLoopback(addresses[field])) ?? null;
  if (open === null || tls !== undefined || insecure) return open !== null;
  throw new UsageError(
    `${formatOption(open)} ${readHostAndPort(addresses[open])?.host} is open to other machines, and there is no TLS`,
    `add ${formatOption('tls.cert')}, ${formatOption('tls.key')} and ${formatOption('tls.ca')} (docs/deploy.md), or ${orInsecure}`,
  );
}

/** Rejects Bun and Deno. They lack parts of `node:inspector` and `node:async_hooks` needed to supervise user code. */
function checkRuntime(): void {
  const runtime = ['bun', 'deno'].find((name) => name in process.versions);
  if (runtime === undefined) return;
  throw new UsageError(
    `a node needs Node.js, and this is ${runtime} ${process.versions[runtime]}`,
    `start it with "npx actorum serve", and reach it from ${runtime} with actorum/client`,
  );
}

/** Returns the step timeout and the executor timeout. The first must be lower, so each default adapts to the other. */
function checkTimeouts(given: Fields, formatOption: FormatOption) {
  const stepTimeoutMs =
    given.stepTimeoutMs ??
    Math.min(DEFAULTS.stepTimeoutMs, Math.ceil((given.executorTimeoutMs ?? DEFAULTS.executorTimeoutMs) / 2));
  const executorTimeoutMs =
    given.executorTimeoutMs ?? Math.max(DEFAULTS.executorTimeoutMs, 2 * stepTimeoutMs);
  if (stepTimeoutMs < executorTimeoutMs) return { stepTimeoutMs, executorTimeoutMs };
  throw new UsageError(
    `${formatOption('stepTimeoutMs')} is ${stepTimeoutMs}`,
    `it must be below ${formatOption('executorTimeoutMs')}, which is ${executorTimeoutMs}`,
  );
}

/** Reports whether an address, such as `127.0.0.1:7070`, has a loopback host. */
function isLoopback(hostAndPort: string): boolean {
  return isLoopbackHost(readHostAndPort(hostAndPort)?.host ?? '');
}
