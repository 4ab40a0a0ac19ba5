import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { changeMembers, fetchMembers, transferLeadership } from '../../../src/maelstrom/admin/changes.ts';
import { openTransport, type SocketTransport } from '../../../src/maelstrom/admin/socket-transport.ts';
import { ran } from './ran.ts';

async function connected(path: string): Promise<SocketTransport> {
  for (;;) {
    const transport = await openTransport({ path }, '').catch(() => null);
    if (transport !== null) return transport;
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}

it('operators change the cluster of a running test through its socket, and the run is checked as ever', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'actorum-socket-'));
  const path = join(dir, 'test.sock');
  try {
    const run = ran(['--listen', path, '--time-limit', '4', '--rate', '50', '--no-report']);
    const transport = await connected(path);
    // Whoever is asked passes it on; a node may be named, too.
    await transferLeadership(transport, 'n2');
    const members = await changeMembers(transport, { remove: ['n3'] }, { nodes: ['n1', 'n2'] });
    expect(members).toMatchObject({ voters: ['n1', 'n2'], leader: 'n2', isConfirmed: true });
    expect(await fetchMembers(transport)).toMatchObject({ voters: ['n1', 'n2'] });
    const nobody = await transport.request('n9', { type: 'members' });
    expect(nobody).toMatchObject({ code: 14, text: 'there is no node n9; the nodes are n1, n2, n3' });
    transport.close();
    const { code, text } = await run;
    expect([code, text]).toEqual([0, expect.stringContaining('LINEARIZABLE')]);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}, 60_000);
