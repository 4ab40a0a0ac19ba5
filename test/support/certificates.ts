import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** The texts of PEM files, as `actorum serve` takes them. */
export type Certificate = { readonly cert: string; readonly key: string; readonly ca: string };

export type Authority = {
  /** Creates a certificate for this machine. @param usage its extended key usage */
  (name: string, usage?: string): Certificate;
  /** Revokes certificates. @returns the list of all revoked ones, as PEM */
  revoke(...names: string[]): string;
};

/** Creates a certificate authority with `openssl`. */
export function createAuthority(title = 'ca'): Authority {
  const files = mkdtempSync(join(tmpdir(), 'actorum-ca-'));
  const create = (name: string, ...options: string[]): string[] => {
    const [cert, key] = [join(files, `${name}.crt`), join(files, `${name}.key`)];
    const curve = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:prime256v1', '-nodes'];
    const subject = ['-subj', `/CN=${name === 'ca' ? title : name}`, '-days', '30'];
    execFileSync(
      'openssl',
      ['req', '-x509', ...curve, ...subject, '-keyout', key, '-out', cert, ...options],
      { stdio: 'pipe' },
    );
    return [cert, key].map((file) => readFileSync(file, 'utf8'));
  };
  const [ca = ''] = create('ca');
  process.once('exit', () => rmSync(files, { recursive: true, force: true }));
  const revoke = (...names: string[]) => {
    writeFileSync(join(files, 'index'), '', { flag: 'a' });
    writeFileSync(join(files, 'ca.cnf'), '[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\n');
    const signer = ['ca', '-config', 'ca.cnf', '-cert', 'ca.crt', '-keyfile', 'ca.key'];
    const run = (...options: string[]) =>
      execFileSync('openssl', [...signer, ...options], { cwd: files, stdio: 'pipe', encoding: 'utf8' });
    for (const name of names) run('-revoke', `${name}.crt`);
    return run('-gencrl', '-crldays', '30');
  };
  const issue = (name: string, usage = 'serverAuth,clientAuth') => {
    const signer = ['-CA', join(files, 'ca.crt'), '-CAkey', join(files, 'ca.key')];
    const names = [
      '-addext',
      'subjectAltName=DNS:localhost,IP:127.0.0.1',
      '-addext',
      `extendedKeyUsage=${usage}`,
    ];
    const [cert = '', key = ''] = create(
      name,
      ...signer,
      ...names,
      '-addext',
      'basicConstraints=critical,CA:FALSE',
    );
    return { cert, key, ca };
  };
  return Object.assign(issue, { revoke });
}
