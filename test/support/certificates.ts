import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The texts of PEM files, as `actorum serve` takes them. */
export type Certificate = { readonly cert: string; readonly key: string; readonly ca: string };

/** For how long, and for which host name, a certificate is valid. */
type Validity = { readonly seconds?: number; readonly host?: string };

export type Authority = {
  /** Creates a certificate for this machine. @param usage its extended key usage */
  (name: string, usage?: string, validity?: Validity): Certificate;
  /** Revokes certificates. @returns the list of all revoked ones, as PEM */
  revoke(...names: string[]): string;
  readonly folder: string;
};

const CONFIG = `[ca]
default_ca=own
[own]
database=index
unique_subject=no
new_certs_dir=.
rand_serial=yes
default_md=sha256
copy_extensions=copy
policy=names
[names]
commonName=supplied
`;
const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];

const folders: string[] = [];
process.once('exit', () => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true });
});

/** Creates a certificate authority with `openssl`. With a `parent`, it is an intermediate, and issues full chains. */
export function createAuthority(title = 'ca', parent?: Authority): Authority {
  const folder = mkdtempSync(join(tmpdir(), 'actorum-ca-'));
  folders.push(folder);
  writeFileSync(join(folder, 'index'), '');
  writeFileSync(join(folder, 'ca.cnf'), CONFIG);
  const read = (file: string) => readFileSync(join(folder, file), 'utf8');
  const openssl = (...args: string[]) =>
    execFileSync('openssl', args, { cwd: folder, stdio: 'pipe', encoding: 'utf8' });
  const runCa = (...args: string[]) =>
    openssl('ca', '-config', 'ca.cnf', '-cert', 'ca.crt', '-keyfile', 'ca.key', ...args);
  const signer = parent
    ? ['-CA', join(parent.folder, 'ca.crt'), '-CAkey', join(parent.folder, 'ca.key')]
    : [];
  const subject = ['-subj', `/CN=${title}`, '-days', '30'];
  openssl('req', '-x509', ...NEW_KEY, ...subject, ...signer, '-keyout', 'ca.key', '-out', 'ca.crt');
  const ca = read('ca.crt');
  const revoke = (...names: string[]) => {
    for (const name of names) runCa('-revoke', `${name}.crt`);
    return runCa('-gencrl', '-crldays', '30');
  };
  const issue = (
    name: string,
    usage = 'serverAuth,clientAuth',
    { seconds = 29 * 86_400, host = 'localhost' }: Validity = {},
  ) => {
    const extensions = [
      `subjectAltName=DNS:${host},IP:127.0.0.1`,
      `extendedKeyUsage=${usage}`,
      'basicConstraints=critical,CA:FALSE',
    ].flatMap((extension) => ['-addext', extension]);
    openssl('req', ...NEW_KEY, '-subj', `/CN=${name}`, ...extensions, '-keyout', 'key', '-out', 'request');
    const dates = ['-startdate', formatDateIn(-3600), '-enddate', formatDateIn(seconds)];
    runCa('-batch', '-notext', ...dates, '-in', 'request', '-out', `${name}.crt`);
    return { cert: read(`${name}.crt`) + (parent ? ca : ''), key: read('key'), ca };
  };
  return Object.assign(issue, { revoke, folder });
}

function formatDateIn(seconds: number): string {
  return new Date(Date.now() + 1000 * seconds).toISOString().replace(/[-:T]|\.\d+/g, '');
}
