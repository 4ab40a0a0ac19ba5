import { readFileSync } from 'node:fs';
import type { ConnectionOptions } from 'node:tls';
import type { Client } from 'pg';
import { oneOf, UsageError } from '../../util/usage.ts';

/** The parameters of libpq 18 that concern security. The driver ignores most. A worker follows each, or refuses it. */

const TLS_VERSIONS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3'];
/** The supported parameters, each with its supported values; null for any value. */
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
/** The unsupported parameters, each with advice for the error message. */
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

/** The parameters that an environment variable can set, each with the name of that variable. */
export const SECURITY_VARIABLES = [...FOLLOWED.keys(), ...REFUSED.keys()]
  .filter((name) => name !== 'ssl' && name !== 'sslpassword')
  .map((name) => [name, `PG${name.replaceAll('_', '').toUpperCase()}`] as const);

/** The parameters that restrict how the server may authenticate the worker. */
export type Demands = { readonly channel_binding?: string; readonly require_auth?: string };

/**
 * @param formatParameter returns the name of a parameter for error messages
 * @throws UsageError for a parameter that a worker cannot follow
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
        `${option}: a worker cannot follow ${formatParameter(name)}`,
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

/** The options of TLS that the driver does not read. @throws UsageError if `sslcrl` has no list */
export function buildTlsOptions(
  parameters: Readonly<Record<string, string>>,
  option: string,
): ConnectionOptions {
  const { sslcrl, sslpassword, ssl_min_protocol_version: min, ssl_max_protocol_version: max } = parameters;
  const crl = sslcrl && readRevocationLists(sslcrl, option);
  const options = { crl, passphrase: sslpassword, minVersion: min, maxVersion: max };
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value));
}

/** Reads the revocation lists in a file as separate texts, because Node reads only the first list of each text. */
function readRevocationLists(file: string, option: string): string[] {
  let problem = 'has no revocation list';
  try {
    const lists = readFileSync(file, 'utf8').match(/-+BEGIN X509 CRL-+[^-]+-+END X509 CRL-{5}/g);
    if (lists !== null) return lists;
  } catch (error) {
    problem = `cannot be read (${(error as NodeJS.ErrnoException).code})`;
  }
  throw new UsageError(
    `${option}: sslcrl is ${JSON.stringify(file)}, which ${problem}`,
    'name a file of revocation lists in PEM format',
  );
}

/**
 * Ends the connection of a new client if the server does not meet the demands. The driver answers each request for a
 * password, also with `enableChannelBinding`. So this looks at each message before the driver does.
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
        // The driver checks this proof, and refuses one that comes too early.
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
    // After a fault, drop all further messages: some may have arrived in the same packet.
    if (fault !== null) return event === 'end' && emit(event);
    fault = check(event, values[0]);
    if (fault === null) return emit(event, ...values);
    connection.stream.destroy();
    return emit('error', Object.assign(new Error(fault), { code: 'UNMET_DEMAND' }));
  };
}
