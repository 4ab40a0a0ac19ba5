import { userInfo } from 'node:os';
import type { ClientConfig } from 'pg';
import { parse, toClientConfig } from 'pg-connection-string';
import { describeFileError, formatFileOption } from '../../../core/platform/index.ts';
import { oneOf, UsageError } from '../../../core/util/index.ts';
import { isLoopbackHost } from '../../transport/sockets.ts';
import { findPassword } from './password-file.ts';
import { buildTlsOptions, checkSecurity, type Demands, SECURITY_VARIABLES } from './security.ts';
import { splitUrl } from './url-parameters.ts';

type UrlParameters = Readonly<Record<string, string>>;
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
const NO_FILES = { sslrootcert: '', sslcert: '', sslkey: '' };
const URL_HINT =
  'write postgres://USER:PASSWORD@HOST:PORT/DATABASE?NAME=VALUE&NAME=VALUE, with percent-encoded parts';

/**
 * Parses a PostgreSQL connection URL by libpq's rules. The `pg` driver's own parsing ignores most TLS environment
 * variables, interprets `sslmode` differently, and can connect to the wrong database (see
 * test/project/library-workarounds.test.ts).
 * @param option the option name to use in error messages. Errors never include the URL, which may contain a password
 * @returns the configs of each host, in the order of the URL
 * @throws UsageError if the URL is malformed or has unsupported parameters
 */
export function parseUrl(store: string, option: string): readonly HostConfigs[] {
  const parameters = splitUrl(store);
  if (parameters === null) throw new UsageError(`${option}: it is not a URL`, URL_HINT);
  // As in JDBC, `ssl=true` requires TLS. Environment variables cannot override it.
  const needsTls = ['true', '1'].includes(parameters.get('ssl') ?? '');
  const variables = new Map(SECURITY_VARIABLES.filter(([name]) => !parameters.has(name)));
  for (const [name, variable] of variables) {
    const value = process.env[variable];
    if (needsTls && name === 'sslmode' && PLAIN_MODES.includes(value ?? '')) continue;
    if (value) parameters.set(name, value);
  }
  const formatParameter = (name: string) => variables.get(name) ?? name;
  checkSslMode(parameters, option, formatParameter('sslmode'));
  const given = Object.fromEntries(parameters);
  checkSecurity(given, option, formatParameter);
  if (given.target_session_attrs)
    oneOf(`${option}: target_session_attrs`, given.target_session_attrs, SESSION_ATTRIBUTES);
  return listAddresses(given, option).map((address) => {
    // libpq uses no TLS on a Unix socket, and reads the files for TLS only when it needs them.
    const own = address.host.startsWith('/')
      ? { ...given, ...NO_FILES, sslcrl: '', sslmode: 'disable', sslnegotiation: '' }
      : { ...given, ...(given.sslmode === 'disable' && NO_FILES) };
    const config = { ...buildConfig(own, option, formatParameter), ...address };
    return addFallback(addSecurity(config, own, option), own);
  });
}

/** Converts the parameters to the driver's options, without the address. */
function buildConfig(
  given: UrlParameters,
  option: string,
  formatParameter: (name: string) => string,
): Config {
  const { host: _, port: __, dbname, passfile, ...others } = given;
  try {
    const query = new URLSearchParams({ ...others, uselibpqcompat: 'true' });
    const config = toClientConfig(parse(`postgres://?${query}`));
    const usesFile = passfile && !config.password && !process.env.PGPASSWORD;
    return {
      fallback_application_name: 'actorum',
      keepAlive: true,
      ...config,
      ...(dbname && { database: dbname }),
      user: config.user || process.env.PGUSER || systemUser(),
      // The driver passes the parameters of the connection, although its types do not say so.
      ...(usesFile && { password: findPassword.bind(null, passfile) as never }),
    };
  } catch (error) {
    const { path: file, message } = error as NodeJS.ErrnoException;
    // The message of a TypeError repeats a value, which may be a secret.
    const reason = error instanceof TypeError ? 'it is not a URL' : message;
    if (file === undefined) throw new UsageError(`${option}: ${reason}`, URL_HINT);
    const name = formatParameter(Object.keys(NO_FILES).find((one) => given[one] === file) ?? 'a file');
    throw new UsageError(
      `${option}: ${formatFileOption(name, file)}: ${describeFileError(error)}`,
      'name a readable file',
    );
  }
}

/** Pairs the hosts with their ports, as libpq does. A single port applies to all hosts. */
function listAddresses(given: UrlParameters, option: string) {
  const hosts = (given.host || process.env.PGHOST || '').split(',');
  const ports = (given.port || process.env.PGPORT || '').split(',');
  if (ports.length !== 1 && ports.length !== hosts.length)
    throw new UsageError(
      `${option}: the number of ports is ${ports.length}, and that of hosts is ${hosts.length}`,
      'name one port for all hosts, or one for each',
    );
  if (ports.some((port) => !/^\d*$/.test(port) || Number(port) > MAX_PORT))
    throw new UsageError(`${option}: a port is not a number up to ${MAX_PORT}`, URL_HINT);
  return hosts.map((host, at) => ({
    host: host || 'localhost',
    port: Number(ports[at] ?? ports[0]) || DEFAULT_PORT,
  }));
}

/** Without any TLS option, a connection that leaves this machine prefers TLS, as in libpq. */
function chooseDefaultMode({ host, ssl }: Config): string | undefined {
  return ssl !== undefined || isLoopbackHost(host!) ? undefined : 'prefer';
}

function addFallback(config: Config, given: UrlParameters): HostConfigs {
  const mode = given.sslmode ?? chooseDefaultMode(config);
  if (mode !== 'prefer' && mode !== 'allow') return [config];
  const plain = { ...config, ssl: false };
  const encrypted = { ...config, ssl: { ...(config.ssl as object), rejectUnauthorized: false } };
  if (findTlsDemand(given) !== null) return [encrypted];
  return mode === 'prefer' ? [encrypted, plain] : [plain, encrypted];
}

/** Returns the URL parameter, other than `sslmode`, that makes TLS mandatory, or null if there is none. */
function findTlsDemand({ channel_binding: binding, sslnegotiation }: UrlParameters): string | null {
  if (binding === 'require') return 'channel_binding=require';
  return sslnegotiation === 'direct' ? 'sslnegotiation=direct' : null;
}

/**
 * Adds the security options that the `pg` driver does not parse itself. If `sslmode` is not set, any TLS option enables
 * TLS.
 */
function addSecurity(config: Config, given: UrlParameters, option: string): Config {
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
 * Validates `sslmode`. Also removes `sslrootcert=system` from `parameters`, so that Node's default CAs are
 * used; the driver would treat `system` as a file name.
 */
function checkSslMode(parameters: Map<string, string>, option: string, title: string): void {
  const mode = parameters.get('sslmode');
  if (mode !== undefined && !SSL_MODES.includes(mode))
    throw new UsageError(
      `${option}: ${title} is ${JSON.stringify(mode)}`,
      `it takes ${SSL_MODES.join(', ')}`,
    );
  if (parameters.get('sslrootcert') !== 'system') return;
  if (mode !== undefined && mode !== 'verify-full')
    throw new UsageError(
      `${option}: sslrootcert=system needs sslmode=verify-full`,
      `write that in place of ${mode}`,
    );
  parameters.delete('sslrootcert');
  parameters.set('sslmode', 'verify-full');
}
