import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { readNatsAddress } from '../../src/transport/nats-address.ts';
import { createAuthority } from '../support/certificates.ts';
import { hasNats, type NatsServer, startNats } from '../support/nats-server.ts';
import { delivers, eventually, natsNode, type TestNode } from './nodes.ts';

const nodes: TestNode[] = [];
const servers: NatsServer[] = [];

afterEach(async () => {
  await Promise.all(nodes.splice(0).map((node) => node.close()));
  await Promise.all(servers.splice(0).map((server) => server.kill()));
});

function open(...options: Parameters<typeof natsNode>): TestNode {
  const node = natsNode(...options);
  nodes.push(node);
  return node;
}

async function start(...options: Parameters<typeof startNats>): Promise<NatsServer> {
  const server = await startNats(...options);
  servers.push(server);
  return server;
}

describe.runIf(hasNats)('over NATS', () => {
  it('goes on when one of three servers is killed', async () => {
    const cluster = ['--cluster', 'nats://127.0.0.1:-1', '--cluster_name', 'test'];
    const first = await start(-1, ...cluster);
    const routes = ['--routes', `nats://${first.routes}`];
    const others = [await start(-1, ...cluster, ...routes), await start(-1, ...cluster, ...routes)];
    const all = [first, ...others].map(({ address }) => address);
    // Each node prefers another server, and messages go between servers.
    const [n1, n2] = [
      open('n1', `nats://${all.join(',')}`),
      open('n2', `nats://${all.toReversed().join(',')}`),
    ];
    await delivers(n1, n2, 'n2');
    for (const server of [first, others[0]]) {
      await server?.kill();
      await delivers(n1, n2, 'n2');
      await delivers(n2, n1, 'n1');
    }
  });

  it('waits for a server that starts later than the node, and for one that starts again', async () => {
    const { address, kill } = await start();
    await kill();
    const [n1, n2] = [open('n1', `nats://${address}`), open('n2', `nats://${address}`)];
    await eventually(() => expect(n1.warnings.join()).toContain(`no connection to NATS at ${address}`));
    n1.send('n2', '{}');
    const again = await start(Number(address.split(':')[1]));
    await delivers(n1, n2, 'n2');
    await again.kill();
    await start(Number(address.split(':')[1]));
    await delivers(n1, n2, 'n2');
  });

  it('leaves a server that no longer answers', async () => {
    const [frozen, later] = [await start(), await start()];
    // Both nodes begin with the first server, because there is no other yet.
    await later.kill();
    const url = `nats://${frozen.address},${later.address}`;
    const [n1, n2] = [open('n1', url), open('n2', url)];
    await delivers(n1, n2, 'n2');
    await start(Number(later.address.split(':')[1]));
    frozen.process.kill('SIGSTOP');
    await delivers(n1, n2, 'n2');
    frozen.process.kill('SIGCONT');
  });

  it('cuts messages that are longer than the server allows', async () => {
    const file = join(mkdtempSync(join(tmpdir(), 'actorum-nats-')), 'server.conf');
    writeFileSync(file, 'max_payload: 10000');
    const { address } = await start(-1, '--config', file);
    rmSync(file);
    const [n1, n2] = [open('n1', `nats://${address}`), open('n2', `nats://${address}`)];
    await delivers(n1, n2, 'n2');
    const text = JSON.stringify({ text: 'é'.repeat(1_000_000) });
    n1.send('n2', text);
    n1.send('n2', text, true);
    await eventually(() => expect(n2.from('n1').map((found) => found === text)).toEqual([true, true]));
  });

  it('logs in with a password or a token, and says when they are wrong', async () => {
    const byPassword = await start(-1, '--user', 'actorum', '--pass', 'a@b');
    const byToken = await start(-1, '--auth', 'secret');
    const [n1, n2] = [
      open('n1', `nats://actorum:a%40b@${byPassword.address}`),
      open('n2', `nats://actorum:a%40b@${byPassword.address}`),
    ];
    await delivers(n1, n2, 'n2');
    const [n3, n4] = [
      open('n3', `nats://secret@${byToken.address}`),
      open('n4', `nats://secret@${byToken.address}`),
    ];
    await delivers(n3, n4, 'n4');
    const stranger = open('n5', `nats://wrong@${byToken.address}`);
    await eventually(() => expect(stranger.warnings.join()).toContain('it refuses the login'));
  });

  it('checks the certificate of the server, and shows its own', async () => {
    const issue = createAuthority();
    const folder = mkdtempSync(join(tmpdir(), 'actorum-nats-'));
    const files = Object.entries(issue('server')).map(([name, text]) => {
      writeFileSync(join(folder, name), text);
      return join(folder, name);
    });
    const [cert = '', key = '', ca = ''] = files;
    const { address } = await start(-1, '--tlsverify', '--tlscert', cert, '--tlskey', key, '--tlscacert', ca);
    rmSync(folder, { recursive: true });
    const [n1, n2] = [
      open('n1', `tls://${address}`, issue('n1')),
      open('n2', `tls://${address}`, issue('n2')),
    ];
    await delivers(n1, n2, 'n2');
    const stranger = open('n3', `tls://${address}`);
    await eventually(() => expect(stranger.warnings.join()).toContain('certificate'));
  });

  it('notices two running nodes with one name', async () => {
    const { address } = await start();
    const [n1, duplicate] = [open('n1', `nats://${address}`), open('n1', `nats://${address}`)];
    const warning =
      'another node of the cluster test is also called n1: stop one of them, or give it another --id';
    await eventually(() => expect([n1.warnings, duplicate.warnings]).toEqual([[warning], [warning]]));
  });

  it('names may contain any character', async () => {
    const { address } = await start();
    const name = 'a node.* >%20é';
    const [n1, odd] = [open('n1', `nats://${address}`), open(name, `nats://${address}`)];
    await delivers(n1, odd, name);
    await delivers(odd, n1, 'n1');
    odd.send('n1', '{}');
    await eventually(() => expect(n1.from(name)).toEqual(['{}']));
  });
});

describe('addresses of NATS servers', () => {
  it.each([
    ['nats://h', { servers: ['h:4222'], needsTls: false }],
    ['tls://h:1,h2:2, nats://h3', { servers: ['h:1', 'h2:2', 'h3:4222'], needsTls: true }],
    ['nats://u:p%3A@[::1]:1', { servers: ['[::1]:1'], user: 'u', pass: 'p:', needsTls: false }],
    ['nats://t@h', { servers: ['h:4222'], token: 't', needsTls: false }],
  ])('%s', (text, address) => expect(readNatsAddress(text)).toEqual(address));

  it.each(['', 'http://h', 'nats://', 'nats://h/path', 'nats://h:x'])('"%s" is none', (text) => {
    expect(readNatsAddress(text)).toBeNull();
  });
});
