import { afterEach, describe, expect, it } from 'vitest';
import type { TraceRecord } from '../../src/core/trace/format.ts';
import { findNodes, joinMessages } from '../../src/tools/ui/inspect/cluster.ts';
import { startServer, type TestServer } from './test-server.ts';

const body = { type: 'vote.request', term: 2 };

/** What the records of two nodes become. */
function joined(...records: readonly TraceRecord[]): TraceRecord[] {
  const out: TraceRecord[] = [];
  const take = joinMessages((record) => out.push(record) > 0, ['n1', 'n2']);
  for (const record of records) take(record);
  return out;
}

describe('the messages of a running cluster', () => {
  it('have one id, although both nodes record them', () => {
    const [sent, arrived] = joined(
      { kind: 'send', t: 1, id: 70, from: 'n1', to: 'n2', body },
      { kind: 'receive', t: 2, id: 5, from: 'n1', to: 'n2', body },
    );
    expect(sent).toMatchObject({ kind: 'send', from: 'n1' });
    expect(arrived).toEqual({ kind: 'receive', t: 2, id: (sent as { id: number }).id });
  });

  it('are sent before they arrive, even if the clocks of the nodes suggest the opposite', () => {
    const records = joined(
      { kind: 'receive', t: 1, id: 5, from: 'n1', to: 'n2', body },
      { kind: 'send', t: 2, id: 70, from: 'n1', to: 'n2', body },
    );
    expect(records.map(({ kind }) => kind)).toEqual(['send', 'receive']);
  });

  it('are shown when only the receiver has recorded them', () => {
    const lone = { kind: 'receive', t: 1, id: 5, from: 'n1', to: 'n2', body } as const;
    const fromClient = { ...lone, from: 'application' };
    const later: TraceRecord = { kind: 'cluster', t: 1000, nodes: [] };
    expect(joined(lone, fromClient, later)).toMatchObject([
      { from: 'application', body },
      { from: 'n1', body },
      later,
    ]);
  });
});

describe('following a running cluster', () => {
  let server: TestServer;
  afterEach(() => server.close());

  it('shows what its nodes do, and when they end', async () => {
    server = await startServer({ tokens: [{ text: 'secret', rights: 'admin' }] });
    const found = await findNodes([{ url: server.url, token: 'secret' }]);
    expect(found.header.nodes).toEqual(['n1']);
    const stopping = new AbortController();
    const records: TraceRecord[] = [];
    const following = found.follow((record) => {
      records.push(record);
      if (record.kind === 'receive') void server.close();
      if (record.kind === 'fault') stopping.abort();
      return true;
    }, stopping.signal);
    await following;
    expect(records).toMatchObject([
      { kind: 'receive', from: 'application', to: 'n1', body: { type: 'read' } },
      { kind: 'fault', fault: 'crash', nodes: ['n1'] },
    ]);
  });

  it('needs a healthy node at each address', async () => {
    server = await startServer();
    server.node.state = { failure: 'the disk is full' };
    await expect(findNodes([{ url: server.url }])).rejects.toThrow('no healthy node responds');
  });
});
