import { readFileSync } from 'node:fs';
import type { ConnectionOptions } from 'node:tls';
import type { Client } from 'pg';
import { formatFileOption } from '../../../core/platform/index.ts';
import { oneOf, UsageError } from '../../../core/util/index.ts';

/**
 * Handles the security-related connection parameters of libpq 18. The `pg` driver silently ignores most of them, so
 * this module either enforces each parameter or rejects it with an error.
 */

const TLS_VERSIONS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3'];
/** Maps each supported connection parameter to its allowed values. Null means that the value is not checked here. */
const FOLLOWED = new Map<string, readonly string[] | null>([
  ['sslmode', null],
  ['sslrootcert', null],
  ['sslcert', null],
  ['sslkey', null],
  ['sslpassword', null],
  ['sslcrl', null],
  ['require_auth', null],
  ['ssl', ['true', 'false', '1', '0']],
  ['channel_binding', ['disable', 'prefer', 'require']],
  ['ssl_min_protocol_version', TLS_VERSIONS],
  ['ssl_max_protocol_version', TLS_VERSIONS],
  ['sslnegotiation', ['postgres', 'direct']],
  ['sslcertmode', ['allow']],
  ['sslcompression', ['0', '1']],
  ['sslsni', ['1']],
  ['gssencmode', ['disable', 'prefer']],
]);
/** Maps each unsupported connection parameter to the advice shown in its error message. */
const REFUSED = new Map([
  ['sslcrldir', 'put the lists into one file, and write sslcrl=FILE'],
  ['requiressl', 'remove it, and write sslmode=require for TLS'],
  ['requirepeer', 'remove it, and protect the folder of the socket'],
  ['service', 'remove it, and write the settings of the service into the URL'],
  ['hostaddr', 'remove it, and write the address as the host'],
]);
/** Matches any name that looks like a security parameter, including misspelled ones and those of other drivers. */
const SECURITY_NAME = /^(ssl|tls|gss|oauth|scram_|require|channel)\w*$/i;
const METHODS = ['password', 'md5', 'scram-sha-256', 'none', 'gss', 'sspi', 'oauth'];

/** Pairs of a connection parameter and the environment variable that can set it, such as `sslmode` and PGSSLMODE. */
export const SECURITY_VARIABLES = [...FOLLOWED.keys(), ...REFUSED.keys()]
  .filter((name) => name !== 'ssl' && name !== 'sslpassword')
  .map((name) => [name, `PG${name.replaceAll('_', '').toUpperCase()}`] as const);

/** The connection parameters that restrict which authentication methods the client accepts from the server. */
export type Demands = { readonly channel_binding?: string; readonly require_auth?: string };

/**
 * Validates the security-related connection parameters.
 * @param formatParameter returns a parameter's name as it should appear in error messages
 * @throws UsageError if a parameter or its value is not supported
 */
export function checkSecurity(
  parameters: Readonly<Record<string, string>>,
  option: string,
  formatParameter: (name: string) => string,
): void {
  for (const [name, value] of Object.entries(parameters)) {
    const allowed = FOLLOWED.get(name);
    if (value === '' || allowed === null) continue;
    if (allowed !== undefined) oneOf(`${option}: ${formatParameter(name)}`, value, allowed);
    else if (REFUSED.has(name) || SECURITY_NAME.test(name))
      // Leave the value out of the error, because it may be a secret.
      throw new UsageError(
        `${option}: a worker does not support ${formatParameter(name)}`,
        REFUSED.get(name) ?? 'remove it, and write sslmode=verify-full for TLS; see docs/postgres.md',
      );
  }
  const list = parameters.require_auth;
  const sign = list?.startsWith('!') ? '!' : '';
  if (list && !list.split(',').every((one) => METHODS.some((method) => sign + method === one)))
    throw new UsageError(
      `${option}: ${formatParameter('require_auth')} is ${JSON.stringify(list)}`,
      `it takes a list of ${METHODS.join(', ')}, with ! before all or none of them`,
    );
}

/**
 * Builds Node TLS options from the connection parameters that the `pg` driver ignores.
 * @throws UsageError if the `sslcrl` file is unreadable or contains no certificate revocation list
 */
export function buildTlsOptions(
  parameters: Readonly<Record<string, string>>,
  option: string,
): ConnectionOptions {
  const { sslcrl, sslpassword, ssl_min_protocol_version: min, ssl_max_protocol_version: max } = parameters;
  const crl = sslcrl && readRevocationLists(sslcrl, option);
  const options = { crl, passphrase: sslpassword, minVersion: min, maxVersion: max };
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value));
}

/**
 * Reads a PEM file and returns each certificate revocation list as a separate string, because Node only parses the
 * first list in a string.
 */
function readRevocationLists(file: string, option: string): string[] {
  let problem = 'has no revocation list';
  try {
    const lists = readFileSync(file, 'utf8').match(/-+BEGIN X509 CRL-+[^-]+-+END X509 CRL-{5}/g);
    if (lists !== null) return lists;
  } catch (error) {
    problem = `cannot be read (${(error as NodeJS.ErrnoException).code})`;
  }
  throw new UsageError(
    `${option}: ${formatFileOption('sslcrl', file)} ${problem}`,
    'name a file of revocation lists in PEM format',
  );
}

/**
 * Enforces `channel_binding` and `require_auth` on a new client, and closes the connection if the server violates them.
 * The driver would respond to any password request, even with `enableChannelBinding` set, so this function intercepts
 * each server message before the driver handles it.
 */
export function enforce(
  { connection }: Client,
  { channel_binding: binding, require_auth: list }: Demands,
): void {
  if (binding !== 'require' && !list) return;
  const checkMethod = (method: string, isBound = false): string | null => {
    const used = `the server uses the authentication method ${method}`;
    if (list && list.replaceAll('!', '').split(',').includes(method) === list.startsWith('!'))
      return `${used}, which require_auth=${list} does not allow`;
    if (binding !== 'require' || isBound) return null;
    return `${used} without channel binding, which channel_binding=require does not allow`;
  };
  let stage: 'none' | 'scram' | 'done' = 'none';
  let fault: string | null = null;
  const check = (event: string | symbol, message: { readonly mechanisms: readonly string[] }) => {
    switch (event) {
      case 'authenticationCleartextPassword':
      case 'authenticationMD5Password':
        if (stage === 'none') stage = 'done';
        return checkMethod(event === 'authenticationMD5Password' ? 'md5' : 'password');
      case 'authenticationSASL':
        stage = 'scram';
        return checkMethod('scram-sha-256', message.mechanisms.includes('SCRAM-SHA-256-PLUS'));
      case 'authenticationSASLFinal':
        // The driver itself verifies the server's SCRAM signature, and rejects one that arrives out of order.
        if (stage === 'scram') stage = 'done';
        return null;
      case 'readyForQuery':
        if (stage === 'scram') return 'the server has not proved that it knows the password';
        return stage === 'none' ? checkMethod('none') : null;
      default:
        return null;
    }
  };
  const emit = connection.emit.bind(connection);
  connection.emit = (event, ...values) => {
    // Once the server has failed an authentication check, suppress every event but `end`, because more server messages
    // may have arrived in the same packet.
    if (fault !== null) return event === 'end' && emit(event);
    fault = check(event, values[0]);
    if (fault === null) return emit(event, ...values);
    connection.stream.destroy();
    return emit('error', Object.assign(new Error(fault), { code: 'UNMET_DEMAND' }));
  };
}
