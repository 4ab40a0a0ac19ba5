import { userInfo } from 'node:os';
import type { ClientConfig } from 'pg';
import { parse, toClientConfig } from 'pg-connection-string';
import { UsageError } from '../../util/usage.ts';
import { buildTlsOptions, checkSecurity, type Demands, SECURITY_VARIABLES } from './security.ts';

type Config = ClientConfig & Demands;

/** These modes may connect without TLS. */
const PLAIN_MODES = ['disable', 'allow', 'prefer'];
const SSL_MODES = [...PLAIN_MODES, 'require', 'verify-ca', 'verify-full'];
/** The parameters whose value may contain an @. In any other one, an @ shows that a password has an unescaped ?. */
const MAY_HAVE_AT = /^(user|password|passfile|dbname|host|options|(fallback_)?application_name|ssl\w+)$/;
const URL_HINT =
  'write postgres://USER:PASSWORD@HOST:PORT/DATABASE?NAME=VALUE&NAME=VALUE, with percent-encoded parts';

/**
 * Reads a URL as libpq does. The driver itself ignores most variables for TLS, reads `sslmode` in its own way, and may
 * connect to another database than the URL names (findings/pg-url-names-another-database.sh).
 * @param option the name of the option for error messages. They never show the URL, which may contain a password
 * @returns the ways to connect, the preferred one first
 * @throws UsageError
 */
export function parseUrl(store: string, option: string): readonly [Config, Config?] {
  const [, base = '', query = ''] = /^([^?]*)\??(.*)$/s.exec(store) ?? [];
  const parameters = new URLSearchParams(query);
  parameters.set('uselibpqcompat', 'true');
  // `ssl=true` asks for TLS, as in JDBC. No environment variable can turn that off.
  const needsTls = ['true', '1'].includes(parameters.get('ssl') ?? '');
  const variables = new Map(SECURITY_VARIABLES.filter(([name]) => !parameters.has(name)));
  for (const [name, variable] of variables) {
    const value = process.env[variable];
    if (needsTls && name === 'sslmode' && PLAIN_MODES.includes(value ?? '')) continue;
    if (value) parameters.set(name, value);
  }
  const [, hosts = '', path = ''] = /^[^/]*\/\/(?:[^/]*@)?([^/]*)\/?(.*)$/s.exec(base) ?? [];
  if (misplacesPassword(base, path, parameters)) throw new UsageError(`${option}: it is no URL`, URL_HINT);
  const formatParameter = (name: string) => variables.get(name) ?? name;
  const mode = readSslMode(parameters, option, formatParameter('sslmode'));
  let config: Config;
  try {
    const database = parameters.get('dbname') ?? decodeURIComponent(path);
    // The parser would decode other parameters wrongly in a URL with a bare space or percent sign.
    const url = `${base.replace(/[ #]|%(?![\da-f]{2})/gi, encodeURIComponent)}?${parameters}`;
    config = hosts.includes(',') ? { host: hosts } : toClientConfig(parse(url));
    config = {
      fallback_application_name: 'actorum',
      keepAlive: true,
      ...config,
      ...(database && { database }),
      user: config.user || process.env.PGUSER || systemUser(),
    };
  } catch (error) {
    const reason =
      error instanceof TypeError || error instanceof URIError ? 'it is no URL' : (error as Error).message;
    throw new UsageError(`${option}: ${reason}`, URL_HINT);
  }
  if (config.host?.includes(','))
    throw new UsageError(
      `${option} names several hosts`,
      'name one that leads to the primary, by DNS or a proxy',
    );
  const given = Object.fromEntries(parameters);
  checkSecurity(given, option, formatParameter);
  config = addSecurity(config, given, option);
  if (mode !== 'prefer' && mode !== 'allow') return [config];
  const plain = { ...config, ssl: false };
  const encrypted = { ...config, ssl: { ...(config.ssl as object), rejectUnauthorized: false } };
  if (findTlsDemand(given) !== null) return [encrypted];
  return mode === 'prefer' ? [encrypted, plain] : [plain, encrypted];
}

/**
 * Whether a part of the password would be parsed as the host, the database or another parameter. Error messages show
 * those.
 */
function misplacesPassword(base: string, path: string, parameters: URLSearchParams): boolean {
  return (
    // The password has a bare /, # or ?.
    /^[^/]*\/\/[^/#]*:[^/#]*[/#].*@/s.test(base) ||
    [...parameters.keys()].some((name) => name.includes('@')) ||
    (/^[^/]*\/\/([^@]*:[^@]*|[^/]*:[^/]*)$/s.test(base) &&
      [...parameters].some(([name, value]) => value.includes('@') && !MAY_HAVE_AT.test(name))) ||
    // The parameter `password` follows a wrong separator, so it is part of another value.
    [path, ...parameters.values()].some((text) => /[;&? ]password=/i.test(text))
  );
}

/** The parameter that rules out a plain connection; null if there is none. */
function findTlsDemand({ channel_binding: binding, sslnegotiation }: Record<string, string>): string | null {
  if (binding === 'require') return 'channel_binding=require';
  return sslnegotiation === 'direct' ? 'sslnegotiation=direct' : null;
}

/**
 * Adds the security options that the driver does not read. Without `sslmode`, any TLS option turns TLS on, as
 * `sslrootcert` does.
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
    // Always set this, or the driver would read the environment variable even where the URL overrides it.
    sslnegotiation: given.sslnegotiation === 'direct' ? 'direct' : 'postgres',
    enableChannelBinding: binding === 'prefer' || binding === 'require',
  };
}

/** The name of the system's user. The driver reads only the environment variable USER, which containers do not set. */
function systemUser(): string | undefined {
  try {
    return userInfo().username;
  } catch {
    // The user id has no name.
    return undefined;
  }
}

/** Checks `sslmode`. It replaces `sslrootcert=system`, which the driver would take for a file, with the CAs of Node. */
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
