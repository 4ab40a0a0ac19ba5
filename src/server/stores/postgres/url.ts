import { userInfo } from 'node:os';
import type { ClientConfig } from 'pg';
import { parse, toClientConfig } from 'pg-connection-string';
import { describeFileError, formatFileOption } from '../../../core/host/secret-files.ts';
import { oneOf, UsageError } from '../../../core/util/usage.ts';
import { isLoopbackHost } from '../../transport/sockets.ts';
import { buildTlsOptions, checkSecurity, type Demands, SECURITY_VARIABLES } from './security.ts';

type Config = ClientConfig & Demands;
/** The preferred connection config of one host, and a fallback config if `sslmode` allows one. */
export type HostConfigs = readonly [Config, Config?];

const DEFAULT_PORT = 5432;
const MAX_PORT = 65_535;
/** The values of `target_session_attrs` that allow the primary. A worker uses no other server. */
const SESSION_ATTRIBUTES = ['any', 'read-write', 'primary'];
/** The `sslmode` values that permit an unencrypted connection. */
const PLAIN_MODES = ['disable', 'allow', 'prefer'];
const SSL_MODES = [...PLAIN_MODES, 'require', 'verify-ca', 'verify-full'];
/**
 * Matches the URL parameters whose value may legitimately contain `@`. An `@` in any other parameter suggests that the
 * password contains an unescaped `?`.
 */
const MAY_HAVE_AT = /^(user|password|passfile|dbname|host|options|(fallback_)?application_name|ssl\w+)$/;
const URL_HINT =
  'write postgres://USER:PASSWORD@HOST:PORT/DATABASE?NAME=VALUE&NAME=VALUE, with percent-encoded parts';

/**
 * Parses a PostgreSQL connection URL by libpq's rules. The `pg` driver's own parsing ignores most TLS environment
 * variables, interprets `sslmode` differently, and can connect to the wrong database (see
 * findings/pg-url-names-another-database.sh).
 * @param option the option name to use in error messages. Errors never include the URL, which may contain a password
 * @returns the configs of each host, in the order of the URL
 * @throws UsageError if the URL is malformed or has unsupported parameters
 */
export function parseUrl(store: string, option: string): readonly HostConfigs[] {
  const [, base = '', query = ''] = /^([^?]*)\??(.*)$/s.exec(store) ?? [];
  const parameters = new URLSearchParams(query);
  parameters.set('uselibpqcompat', 'true');
  // As in JDBC, `ssl=true` requires TLS. Environment variables cannot override it.
  const needsTls = ['true', '1'].includes(parameters.get('ssl') ?? '');
  const variables = new Map(SECURITY_VARIABLES.filter(([name]) => !parameters.has(name)));
  for (const [name, variable] of variables) {
    const value = process.env[variable];
    if (needsTls && name === 'sslmode' && PLAIN_MODES.includes(value ?? '')) continue;
    if (value) parameters.set(name, value);
  }
  const [, head = base, hosts = '', tail = ''] = /^([^/]*\/\/(?:[^/]*@)?)([^/]*)(.*)$/s.exec(base) ?? [];
  const path = tail.slice(1);
  if (misplacesPassword(base, path, parameters)) throw new UsageError(`${option}: it is not a URL`, URL_HINT);
  const formatParameter = (name: string) => variables.get(name) ?? name;
  const mode = readSslMode(parameters, option, formatParameter('sslmode'));
  let config: Config;
  let listed: readonly ClientConfig[];
  try {
    const database = parameters.get('dbname') ?? decodeURIComponent(path);
    // Escape bare spaces, `#` and `%` first. A bare space or `%` makes the parser decode other parameters incorrectly.
    const encode = (text: string) => text.replace(/[ #]|%(?![\da-f]{2})/gi, encodeURIComponent);
    listed = hosts
      .split(',')
      .map((host) => toClientConfig(parse(`${encode(head + host + tail)}?${parameters}`)));
    config = listed[0]!;
    config = {
      fallback_application_name: 'actorum',
      keepAlive: true,
      ...config,
      ...(database && { database }),
      user: config.user || process.env.PGUSER || systemUser(),
    };
  } catch (error) {
    const { path: file } = error as NodeJS.ErrnoException;
    if (file !== undefined) {
      const name = formatParameter([...parameters].find(([, value]) => value === file)?.[0] ?? 'a file');
      throw new UsageError(
        `${option}: ${formatFileOption(name, file)}: ${describeFileError(error)}`,
        'name a readable file',
      );
    }
    const reason =
      error instanceof TypeError || error instanceof URIError ? 'it is not a URL' : (error as Error).message;
    throw new UsageError(`${option}: ${reason}`, URL_HINT);
  }
  const given = Object.fromEntries(parameters);
  checkSecurity(given, option, formatParameter);
  if (given.target_session_attrs)
    oneOf(`${option}: target_session_attrs`, given.target_session_attrs, SESSION_ATTRIBUTES);
  config = addSecurity(config, given, option);
  return listAddresses(listed, given, option).map((address) =>
    addFallback({ ...config, ...address }, mode, given),
  );
}

/**
 * Pairs the hosts with their ports, as libpq does. Each list comes from a parameter, from the URL's authority or from
 * the environment. A single port applies to all hosts.
 * @param listed the config of each host in the authority
 */
function listAddresses(listed: readonly ClientConfig[], given: Record<string, string>, option: string) {
  const join = (field: 'host' | 'port') => listed.map((config) => config[field] ?? '').join();
  const hosts = (given.host || join('host') || process.env.PGHOST || '').split(',');
  const ports = (given.port || join('port') || process.env.PGPORT || '').split(',');
  if (ports.length !== 1 && ports.length !== hosts.length)
    throw new UsageError(
      `${option}: the number of ports is ${ports.length}, and that of hosts is ${hosts.length}`,
      'name one port for all hosts, or one for each',
    );
  if (hosts.length === 1) return [{}];
  if (ports.some((port) => !/^\d*$/.test(port) || Number(port) > MAX_PORT))
    throw new UsageError(`${option}: a port is not a number up to ${MAX_PORT}`, URL_HINT);
  return hosts.map((host, at) => ({
    host: host || 'localhost',
    port: Number(ports[at] ?? ports[0]) || DEFAULT_PORT,
  }));
}

/** Without any TLS option, a connection that leaves this machine prefers TLS, as in libpq. */
function chooseDefaultMode({ host: given, ssl }: Config): string | undefined {
  const host = given || process.env.PGHOST || 'localhost';
  return ssl !== undefined || host.startsWith('/') || isLoopbackHost(host) ? undefined : 'prefer';
}

function addFallback(
  config: Config,
  sslMode: string | undefined,
  given: Record<string, string>,
): HostConfigs {
  const mode = sslMode ?? chooseDefaultMode(config);
  if (mode !== 'prefer' && mode !== 'allow') return [config];
  const plain = { ...config, ssl: false };
  const encrypted = { ...config, ssl: { ...(config.ssl as object), rejectUnauthorized: false } };
  if (findTlsDemand(given) !== null) return [encrypted];
  return mode === 'prefer' ? [encrypted, plain] : [plain, encrypted];
}

/**
 * Reports whether part of the password would be misparsed as the host, the database or another parameter. Such a URL
 * must be rejected, because the password could then leak into error messages.
 */
function misplacesPassword(base: string, path: string, parameters: URLSearchParams): boolean {
  return (
    // The password contains an unescaped `/`, `#` or `?`.
    /^[^/]*\/\/[^/#]*:[^/#]*[/#].*@/s.test(base) ||
    [...parameters.keys()].some((name) => name.includes('@')) ||
    (/^[^/]*\/\/([^@]*:[^@]*|[^/]*:[^/]*)$/s.test(base) &&
      [...parameters].some(([name, value]) => value.includes('@') && !MAY_HAVE_AT.test(name))) ||
    // The `password=` parameter follows a wrong separator, such as `;`, so it was parsed as part of another value.
    [path, ...parameters.values()].some((text) => /[;&? ]password=/i.test(text))
  );
}

/** Returns the URL parameter, other than `sslmode`, that makes TLS mandatory, or null if there is none. */
function findTlsDemand({ channel_binding: binding, sslnegotiation }: Record<string, string>): string | null {
  if (binding === 'require') return 'channel_binding=require';
  return sslnegotiation === 'direct' ? 'sslnegotiation=direct' : null;
}

/**
 * Adds the security options that the `pg` driver does not parse itself. If `sslmode` is not set, any TLS option enables
 * TLS.
 */
function addSecurity(config: Config, given: Record<string, string>, option: string): Config {
  const { sslmode, sslrootcert, sslcrl, channel_binding: binding } = given;
  const demand = findTlsDemand(given);
  if (demand !== null && sslmode === 'disable')
    throw new UsageError(`${option}: ${demand} needs TLS, and sslmode is disable`, 'write sslmode=require');
  if (sslcrl && (PLAIN_MODES.includes(sslmode ?? '') || (sslmode === 'require' && !sslrootcert)))
    throw new UsageError(
      `${option}: sslcrl needs a check of the certificate, and sslmode is ${sslmode}`,
      'write sslmode=verify-full',
    );
  const tls = buildTlsOptions(given, option);
  const addsTls = sslmode !== 'disable' && (demand !== null || Object.keys(tls).length > 0);
  return {
    ...config,
    ...(addsTls && { ssl: { ...(config.ssl as object), ...tls } }),
    // Always set `sslnegotiation`. Otherwise the driver reads PGSSLNEGOTIATION, even when the URL overrides it.
    sslnegotiation: given.sslnegotiation === 'direct' ? 'direct' : 'postgres',
    enableChannelBinding: binding === 'prefer' || binding === 'require',
  };
}

/**
 * Returns the name of the operating system user. The driver only checks the USER environment variable, which is often
 * unset in containers.
 */
function systemUser(): string | undefined {
  try {
    return userInfo().username;
  } catch {
    // The process's uid has no entry in the user database.
    return undefined;
  }
}

/**
 * Validates and returns `sslmode`. Also removes `sslrootcert=system` from `parameters`, so that Node's default CAs are
 * used; the driver would treat `system` as a file name.
 */
function readSslMode(parameters: URLSearchParams, option: string, title: string): string | undefined {
  const mode = parameters.getAll('sslmode').at(-1);
  if (mode !== undefined && !SSL_MODES.includes(mode))
    throw new UsageError(
      `${option}: ${title} is ${JSON.stringify(mode)}`,
      `it takes ${SSL_MODES.join(', ')}`,
    );
  if (parameters.get('sslrootcert') !== 'system') return mode;
  if (mode !== undefined && mode !== 'verify-full')
    throw new UsageError(
      `${option}: sslrootcert=system needs sslmode=verify-full`,
      `write that in place of ${mode}`,
    );
  parameters.delete('sslrootcert');
  parameters.set('sslmode', 'verify-full');
  return 'verify-full';
}
