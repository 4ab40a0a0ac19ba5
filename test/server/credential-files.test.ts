import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type RequestOptions, request } from 'node:https';
import { connect } from 'node:tls';
import { Subject } from 'rxjs';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { toTrustAnchors } from '../../src/core/platform/certificates.ts';
import type { Credentials } from '../../src/server/transport/sockets.ts';
import { type Certificate, createAuthority } from '../support/certificates.ts';
import { freePorts } from '../support/ports.ts';
import { isInstalled } from '../support/programs.ts';
import { ignoreStalls } from '../support/stalls.ts';
import { makeFolder } from './conflict-nodes.ts';
import { startGuardedNode, writeTemporary } from './http/guarded-node.ts';
import { readText } from './plain-request.ts';
import { delivers, eventually } from './transport/nodes.ts';
import { closeAll, open } from './transport/tcp-nodes.ts';

ignoreStalls();
afterEach(closeAll);

const writeFiles = ({ cert, key, ca }: Certificate) => ({
  cert: writeTemporary(cert),
  key: writeTemporary(key),
  ca: writeTemporary(ca),
});

/** Sends a request on a new connection, and returns the body, or `refused`. */
function call(url: string, options: RequestOptions, body?: object): Promise<string> {
  const sent = request(url, { agent: false, method: body ? 'POST' : 'GET', ...options }).end(
    JSON.stringify(body),
  );
  return once(sent, 'response').then(
    ([answer]) => readText(answer),
    () => 'refused',
  );
}

it.for(['an admin token', 'a CA'])(
  'a peer loses its open connections with %s, and returns with the new one',
  async (kind, { skip }) => {
    skip(kind === 'a CA' && !isInstalled('openssl'));
    const create = (name: string): Credentials =>
      kind === 'a CA' ? createAuthority(name)('node') : { secrets: [name] };
    const [old, renewed] = [create('old'), create('new')];
    const first = { current: old, changes: new Subject<void>() };
    const second = { current: old, changes: new Subject<void>() };
    const n1 = await open('n1', { tls: first });
    const n2 = await open('n2', { tls: second, peers: { n1: n1.address } });
    await delivers(n1, n2, 'n2');
    first.current = renewed;
    first.changes.next();
    await eventually(() =>
      expect([...n1.peers(), ...n2.peers()]).toMatchObject([{ isConnected: false }, { isConnected: false }]),
    );
    second.current = renewed;
    second.changes.next();
    await delivers(n1, n2, 'n2');
    await delivers(n2, n1, 'n1');
  },
);

describe.runIf(isInstalled('openssl'))('with certificates', () => {
  it('a node keeps its pair until both files are renewed, and reports the expiry', async () => {
    const [old, renewed] = [
      createAuthority('old')('n1', undefined, { seconds: 600 }),
      createAuthority('new')('n1'),
    ];
    const tls = writeFiles(old);
    const { url, reload, logged } = await startGuardedNode({ tls });
    await eventually(() => expect(logged.join()).toContain('a certificate in tls.cert expires at'));
    const clock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 601_000);
    onTestFinished(() => clock.mockRestore());
    expect(await call(`${url}/ready`, old)).toContain('the certificate of this node expired');
    clock.mockRestore();
    for (const cert of ['', old.cert + renewed.cert.slice(0, 200), renewed.cert]) {
      writeFileSync(tls.cert, cert);
      await reload();
      expect(await call(`${url}/metrics`, old)).toContain('\nactorum_credentials_stale 1');
    }
    writeFileSync(tls.key, renewed.key);
    await reload();
    const metrics = await call(`${url}/metrics`, renewed);
    expect(metrics).toContain('\nactorum_credentials_stale 0');
    expect(metrics).toContain(
      `{option="tls.cert"} ${Date.parse(new X509Certificate(renewed.cert).validTo) / 1000}`,
    );
  });

  it('a node accepts the host name of its renewed certificate, and no longer the old one', async () => {
    const issue = createAuthority();
    const tls = writeFiles(issue('n1', undefined, { host: 'old.example' }));
    const { url, reload } = await startGuardedNode({ tls });
    const listAt = (host: string) => call(`${url}/kv`, { headers: { host }, rejectUnauthorized: false });
    expect(await listAt('old.example')).toContain('"items"');
    const renewed = issue('n1', undefined, { host: 'new.example' });
    writeFileSync(tls.cert, renewed.cert);
    writeFileSync(tls.key, renewed.key);
    await reload();
    expect(await listAt('old.example')).toContain('is not allowed');
    expect(await listAt('new.example')).toContain('"items"');
  });

  it('each port trusts an intermediate CA without its siblings, until it is replaced', async () => {
    const root = createAuthority('company');
    const issue = (name: string) => {
      const certificate = createAuthority(`${name} CA`, root)(name);
      return { ...certificate, rejectUnauthorized: false };
    };
    const [own, patroni, printer] = [issue('n1'), issue('patroni'), issue('printer')];
    const [port = 0, peerPort] = await freePorts(2);
    const options = { tls: writeFiles(own), etcd: `127.0.0.1:${port}`, listen: `127.0.0.1:${peerPort}` };
    await expect(startGuardedNode(options)).rejects.toThrow('etcd with TLS needs etcdClientCa');
    const etcdClientCa = writeTemporary(patroni.ca);
    const { url, reload, logged } = await startGuardedNode({ ...options, etcdClientCa });
    const ca = toTrustAnchors(own.ca);
    const dial = (id: string, { cert, key }: Certificate) =>
      open(id, {
        cluster: 'actorum',
        getClusterId: () => undefined,
        tls: { cert, key, ca },
        peers: { n1: options.listen },
      });
    const [member, sibling] = [await dial('n2', own), await dial('n3', patroni)];
    await eventually(() => expect(member.peers()).toMatchObject([{ isConnected: true }]));
    await eventually(() => expect(sibling.warnings.join()).toMatch(/it refused: .* is not signed/));

    const deletion = { success: [{ request_delete_range: { key: btoa('a/'), range_end: btoa('a0') } }] };
    const isAdmitted = async (client: Certificate) =>
      (await call(`https://${options.etcd}/v3/kv/txn`, client, deletion)) !== 'refused';
    const held = connect({ host: '127.0.0.1', port, ...patroni }).on('error', () => {});
    held.write('GET /version HTTP/1.1\r\nHost: n1\r\n\r\n');
    await once(held, 'data');
    expect(await Promise.all([patroni, printer, own].map(isAdmitted))).toEqual([true, false, false]);
    expect(logged.join()).toMatch(/audit kv.deletePrefix key="a\/" .* certificate="CN=patroni"/);
    expect(await call(`${url}/metrics`, { ca })).toContain('denials_total{reason="certificate"} 2');
    writeFileSync(etcdClientCa, printer.ca);
    await reload();
    await eventually(() => expect(held.destroyed).toBe(true));
    expect(await Promise.all([patroni, printer].map(isAdmitted))).toEqual([false, true]);
  });

  it('a peer loses its open connections when its certificate expires', async () => {
    const issue = createAuthority();
    const n1 = await open('n1', { tls: issue('n1') });
    await open('n2', { tls: issue('n2', undefined, { seconds: 2 }), peers: { n1: n1.address } });
    await eventually(() => expect(n1.warnings.join()).toContain('has expired'));
  });

  it("the guide's commands make a chain that strict clients accept, such as Python 3.13", () => {
    const [commands = ''] = /^openssl req -x509[^`]+/m.exec(readFileSync('docs/deploy.md', 'utf8')) ?? [];
    const script = `${commands}openssl verify -x509_strict -CAfile ca.pem n1.pem`;
    expect(String(execFileSync('sh', ['-ec', script], { cwd: makeFolder(), stdio: 'pipe' }))).toContain('OK');
  });
});
