import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { afterEach, beforeAll, describe, expect, it } from 'vitest';
import { FORMAT } from '../../../src/core/wire/format.ts';
import { toFrame, toWordFrame } from '../../../src/server/transport/frames.ts';
import { QUEUE_LIMIT_BYTES } from '../../../src/server/transport/peer-transport.ts';
import { type Authority, createAuthority } from '../../support/certificates.ts';
import { isInstalled } from '../../support/programs.ts';
import { delivers, eventually, type TestNode, tcpNode } from './nodes.ts';
import { closeAll, keep, open, openBehind, serve } from './tcp-nodes.ts';

afterEach(closeAll);

function portOf(address: string): number {
  return Number(address.split(':').at(-1));
}

/** Connects to a node as a stranger, sends a text, and returns the response until the node closes the connection. */
async function say(node: TestNode, text: string | Buffer): Promise<string> {
  const socket = keep(connect(portOf(node.address), '127.0.0.1'));
  let answer = '';
  socket.on('data', (data) => {
    answer += data;
  });
  socket.write(text);
  await closed(socket);
  return answer;
}

/** Whether in order or with an error. */
function closed(socket: Socket): Promise<void> {
  return new Promise((resolve) => socket.resume().once('close', () => resolve()));
}

describe('connections', () => {
  it('a network that silently drops packets is detected, and the connection is reestablished', async () => {
    let isFrozen = false;
    // What it carried before it froze stays open, as after a firewall has lost its memory.
    const n2 = await openBehind('n2', (socket, target) => {
      socket.on('data', (data) => isFrozen || target.write(data));
      target.on('data', (data) => isFrozen || socket.write(data));
    });
    const n1 = await open('n1', { peers: { n2: n2.address } });
    await delivers(n1, n2, 'n2');
    isFrozen = true;
    await eventually(() => expect(n1.peers()).toMatchObject([{ id: 'n2', isConnected: false }]));
    isFrozen = false;
    await delivers(n1, n2, 'n2');
  });

  it('both ends know that a long message is in flight', async () => {
    let isSlow = true;
    const n2 = await openBehind('n2', (socket, target) => {
      target.pipe(socket);
      // A kilobyte at a time, as a slow network does.
      const timer = setInterval(() => {
        const piece: Buffer | null = socket.read(isSlow ? 1000 : undefined) ?? socket.read();
        if (piece !== null) target.write(piece);
      }, 10);
      socket.on('close', () => clearInterval(timer));
    });
    const n1 = await open('n1', { peers: { n2: n2.address } });
    await delivers(n1, n2, 'n2');
    n1.send('n2', JSON.stringify({ text: 'x'.repeat(1_000_000) }), true);
    await eventually(() => expect([n1.isTransferring, n2.isTransferring]).toEqual([true, true]));
    isSlow = false;
    await eventually(() => expect(n2.from('n1')).toHaveLength(1));
    await eventually(() => expect([n1.isTransferring, n2.isTransferring]).toEqual([false, false]));
  });

  it('a report about a blocked peer is ignored if it names another incarnation of that peer', async () => {
    const n2 = await open('n2', { heartbeatMs: 60_000 });
    await delivers(await open('n1', { peers: { n2: n2.address } }), n2, 'n2');
    await say(n2, toWordFrame('blocked', { id: 'n1', start: 'another' }));
    expect(n2.isBlocked('n1')).toBe(false);
  });

  it('a node that does not read delays no other node, and its buffer is bounded', async () => {
    const n2 = await open('n2');
    const handshake = {
      format: FORMAT,
      newestFormat: FORMAT,
      cluster: 'test',
      from: 'n3',
      to: 'n1',
      start: 's',
      lane: 'main',
      addresses: {},
    };
    // It sends its handshake, and shows that it is alive, but reads nothing more.
    const stuck = await serve((socket) => {
      socket.once('data', () => {
        socket.pause();
        socket.write(toWordFrame('greeting', handshake));
        const timer = setInterval(() => socket.write(toWordFrame('alive')), 100);
        socket.on('close', () => clearInterval(timer));
      });
    });
    const n1 = await open('n1', { peers: { n2: n2.address, n3: stuck } });
    await eventually(() => expect(n1.peers().every(({ isConnected }) => isConnected)).toBe(true));
    const text = JSON.stringify({ text: 'x'.repeat(1_000_000) });
    for (let count = 0; count < 100; count += 1) n1.send('n3', text, true);
    n1.send('n2', '{}');
    await eventually(() => expect(n2.from('n1')).toEqual(['{}']));
    const n3 = n1.peers().find(({ id }) => id === 'n3');
    expect(n3?.waitingBytes).toBeLessThanOrEqual(QUEUE_LIMIT_BYTES);
    expect(n3?.dropped).toBeGreaterThan(60);
  });

  it('messages for a node that is down do not accumulate until it returns', async () => {
    const address = await serve((socket) => socket.destroy());
    const n1 = await open('n1', { peers: { n2: address } });
    for (let count = 0; count < 10; count += 1) n1.send('n2', `{"old":${count}}`);
    await eventually(() => expect(n1.peers()).toMatchObject([{ waitingBytes: 0, dropped: 10 }]));
  });
});

describe('addresses', () => {
  it('a new node that knows one member is soon known to all', async () => {
    const known: string[] = [];
    const onAddresses = (all: { readonly [node: string]: string }) => known.push(...Object.keys(all));
    const n1 = await open('n1');
    const n2 = await open('n2', { peers: { n1: n1.address }, onAddresses });
    await delivers(n2, n1, 'n1');
    const n3 = await open('n3', { peers: { n1: n1.address } });
    await delivers(n2, n3, 'n3');
    await delivers(n3, n2, 'n2');
    expect(known).toContain('n3');
  });

  it('a node that restarts at another address is found there', async () => {
    const n1 = await open('n1');
    const n2 = await open('n2', { peers: { n1: n1.address } });
    const n3 = await open('n3', { peers: { n1: n1.address } });
    await delivers(n3, n2, 'n2');
    await n2.close();
    const moved = await open('n2', { peers: { n1: n1.address } });
    expect(moved.address).not.toBe(n2.address);
    await delivers(n3, moved, 'n2');
  });

  it('a node that listens on all interfaces is reached at the source address of its connection', async () => {
    const n1 = await open('n1');
    const n2 = await open('n2', { listen: '0.0.0.0:0', peers: { n1: n1.address } });
    await delivers(n1, n2, 'n2');
    expect(n1.peers()).toMatchObject([{ address: `127.0.0.1:${portOf(n2.address)}` }]);
  });
});

describe('mistakes in the configuration', () => {
  it('an address that leads to another node', async () => {
    const n3 = await open('n3');
    const n1 = await open('n1', { peers: { n2: n3.address } });
    const reason = 'this is n3, and not n2: correct the address of n2';
    await eventually(() => {
      expect(n1.warnings).toEqual([`cannot reach n2 at ${n3.address}: it refused: ${reason}`]);
      expect(n3.warnings).toEqual([`refused a connection from 127.0.0.1: ${reason}`]);
    });
  });

  it('an address that leads to the node itself', async () => {
    const { address } = await open('n9');
    await closeAll();
    const n1 = await open('n1', { listen: address, peers: { n2: address } });
    await eventually(() =>
      expect(n1.warnings.join()).toContain('the address of n2 points to n1 itself: correct it'),
    );
  });

  it('two running nodes with one name', async () => {
    const n1 = await open('n1');
    const n2 = await open('n2', { peers: { n1: n1.address } });
    await delivers(n2, n1, 'n1');
    const duplicate = await open('n2', { peers: { n1: n1.address } });
    const reason = `n2 runs at ${n2.address} and at ${duplicate.address}: stop one of them, or give it another --id`;
    await eventually(() => {
      expect(duplicate.warnings).toEqual([`cannot reach n1 at ${n1.address}: it refused: ${reason}`]);
      expect(n1.warnings).toEqual([`refused a connection from 127.0.0.1: ${reason}`]);
    });
    await delivers(n1, n2, 'n2');
  });

  it('a node of another cluster', async () => {
    const n1 = await open('n1');
    const n2 = await open('n2', { cluster: 'other', peers: { n1: n1.address } });
    await eventually(() =>
      expect(n2.warnings.join()).toContain('n2 belongs to the cluster other, and n1 to test'),
    );
  });

  it('an address that another process uses, or that is invalid', async () => {
    const { address } = await open('n1');
    await expect(tcpNode('n2', { listen: address })).rejects.toThrow('another process uses this port');
    await expect(tcpNode('n2', { listen: 'n2' })).rejects.toThrow('n2 is not an address');
  });
});

describe('connections that are not from a node', () => {
  it.each([
    ['a web page', 'POST / HTTP/1.1\r\n\r\n', 'it sent "POST / HTTP/1.1", which is not a peer message'],
    [
      'a message before the handshake',
      toFrame('text', '{"src":"n2"}'),
      'it sent messages before its handshake',
    ],
    ['a long frame', toFrame('word', 'x'.repeat(300_000)), 'it sent a message of more than 262144 bytes'],
  ])('are disconnected: %s', async (_, text, reason) => {
    const n1 = await open('n1');
    expect(await say(n1, text)).toBe('');
    await eventually(() => expect(n1.warnings).toEqual([`closed a connection from 127.0.0.1: ${reason}`]));
    expect(n1.messages).toEqual([]);
  });

  it('a connection that sends nothing is closed', async () => {
    const n1 = await open('n1');
    expect(await say(n1, '')).toBe('');
    await eventually(() =>
      expect(n1.warnings).toEqual(['closed a connection from 127.0.0.1: it sent no handshake']),
    );
  });

  it('strangers make space for a member, and never displace one', async () => {
    const n1 = await open('n1');
    const events: string[] = [];
    const n2 = await open('n2', { peers: { n1: n1.address }, onInfo: (text) => events.push(text) });
    await delivers(n2, n1, 'n1');
    // More than the port has connections.
    for (let opened = 0; opened < 1030; opened += 1)
      await once(keep(connect(portOf(n1.address), '127.0.0.1')).resume(), 'connect');
    expect(await say(n1, toWordFrame('hello'))).toContain('refused');
    expect(events.filter((text) => text.endsWith('it was closed'))).toEqual([]);
  });
});

describe.runIf(isInstalled('openssl'))('certificates', () => {
  let issue: Authority;
  let foreign: Authority;
  beforeAll(() => {
    issue = createAuthority();
    foreign = createAuthority();
  });

  it('a certificate of another authority is rejected, and both nodes log why', async () => {
    const n1 = await open('n1', { tls: issue('n1') });
    const { ca } = issue('n2');
    // It trusts the authority of n1, but has no certificate of it.
    const n2 = await open('n2', { tls: { ...foreign('n2'), ca }, peers: { n1: n1.address } });
    const reason =
      'the certificate of 127.0.0.1 is not signed by the CA in --tls-ca: all nodes need certificates of the same CA';
    await eventually(() => {
      expect(n1.warnings).toEqual([`refused a connection from 127.0.0.1: ${reason}`]);
      expect(n2.warnings).toEqual([`cannot reach n1 at ${n1.address}: it refused: ${reason}`]);
    });
  });

  it('a node does not send to one whose certificate it cannot check', async () => {
    const n1 = await open('n1', { tls: foreign('n1') });
    const n2 = await open('n2', { tls: issue('n2'), peers: { n1: n1.address } });
    n2.send('n1', '{}');
    await eventually(() => expect(n2.warnings.join()).toContain('not signed by the CA in --tls-ca'));
    expect(n1.messages).toEqual([]);
  });

  it('a certificate for servers only is refused', async () => {
    const n1 = await open('n1', { tls: issue('n1') });
    await open('n2', { tls: issue('n2', 'serverAuth'), peers: { n1: n1.address } });
    await eventually(() =>
      expect(n1.warnings.join()).toContain('extended key usages clientAuth and serverAuth'),
    );
  });

  it('without a certificate nothing is accepted', async () => {
    const { ca, ...own } = issue('n1');
    const n1 = await open('n1', { tls: { ca, ...own } });
    const socket = keep(connectTls({ port: portOf(n1.address), ca }));
    socket.write(toWordFrame('greeting', {}));
    await closed(socket);
    expect(n1.warnings.join()).toContain('refused a connection from 127.0.0.1');
  });

  it('one node with TLS and one without', async () => {
    const secure = await open('n1', { tls: issue('n1') });
    const plain = await open('n2', { peers: { n1: secure.address } });
    const another = await open('n3', { tls: issue('n3'), peers: { n2: plain.address } });
    await eventually(() => {
      expect(secure.warnings.join()).toContain('it does not use TLS: give all nodes --tls-cert');
      expect(plain.warnings.join()).toContain(
        'perhaps it uses TLS or a --token-file, and this node does not',
      );
      expect(another.warnings.join()).toContain('perhaps it does not use TLS');
    });
  });
});

describe('nodes with shared keys', () => {
  it('connect if they have one secret in common, and a relay cannot read their messages', async () => {
    let seen = '';
    const relay = (socket: Socket, target: Socket) => {
      socket.pipe(target).pipe(socket);
      socket.on('data', (data) => {
        seen += data;
      });
    };
    const first = await openBehind('n1', relay, { tls: { secrets: ['next', 'common'] } });
    const second = await open('n2', { tls: { secrets: ['old', 'common'] }, peers: { n1: first.address } });
    await delivers(second, first, 'n1');
    await delivers(first, second, 'n2');
    expect(seen).not.toBe('');
    expect(seen).not.toMatch(/common|greeting|probe/);
  });

  it.for([
    ['another secret', () => ({ secrets: ['other'] })],
    ['no secret', () => ({ secrets: [] })],
    ['a certificate', () => createAuthority()('n2')],
  ] as const)('refuse a node with %s, in both directions', async ([kind, credentials], { skip }) => {
    skip(kind === 'a certificate' && !isInstalled('openssl'));
    const first = await open('n1', { tls: { secrets: ['own'] } });
    const second = await open('n2', { tls: credentials(), peers: { n1: first.address } });
    first.learn({ n2: second.address });
    first.send('n2', '{}');
    await eventually(() => {
      expect(first.warnings.join()).toContain('share no admin token');
      expect(second.warnings.join()).toContain('refused a connection');
    });
    expect([...first.peers(), ...second.peers()].filter(({ isConnected }) => isConnected)).toEqual([]);
  });
});

// The first of these lines ended every node that read it: String() throws for this object.
it.each([
  ['{"toString":1}', 'it refused: it gave no reason'],
  ['"one\\ntwo"', 'it refused: one two'],
])(
  "a node logs a sanitized reason when the server at a peer's address refuses with %s",
  async (reason, warning) => {
    const address = await serve((socket) => socket.resume().end(toFrame('word', `refused ${reason}`)));
    const node = await open('n1', { peers: { n2: address } });
    await eventually(() => expect(node.warnings.join()).toContain(warning));
  },
);
