import { afterEach, describe, expect, it } from 'vitest';
import {
  changeMembers,
  fetchMembers,
  transferLeadership,
} from '../../../../src/core/replica/membership-changes.ts';
import { httpTransport, identifyStore } from '../../../../src/server/stores/raft/admin-transport.ts';
import { startServer, type TestServer } from '../../test-server.ts';

describe('admin requests over HTTP', () => {
  let server: TestServer;
  afterEach(() => server.close());

  it('show and change the members of a cluster', async () => {
    server = await startServer({ tokens: [{ text: 'secret', rights: 'admin' }] });
    const transport = httpTransport({ url: server.url, token: 'secret' });
    expect(await fetchMembers(transport)).toMatchObject({ voters: ['n1'], outgoing: [], match: { n1: 7 } });
    // The first attempt fails for a reason that passes.
    server.node.failures = [{ code: 11, text: 'another change is in progress' }];
    await transferLeadership(transport, 'n1', { pollMs: 1 });
    expect(server.node.requests.at(-1)).toEqual({ type: 'transfer_leadership', to: 'n1' });
    expect(await changeMembers(transport, { add: ['n1'] })).toMatchObject({ voters: ['n1'] });
    const stranger = httpTransport({ url: server.url, token: 'wrong' });
    await expect(fetchMembers(stranger)).rejects.toThrow('the token is unknown');
  });

  it('need a node at the address', async () => {
    server = await startServer();
    await server.close();
    await expect(identifyStore({ url: server.url })).rejects.toThrow(
      'no server is listening at that address',
    );
  });
});
