import { once } from 'node:events';
import { connect } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { createLogger } from '../../../src/core/platform/log.ts';
import { RequestLog } from '../../../src/server/http/request-log.ts';
import { startServer, type TestServer } from '../test-server.ts';

describe('the HTTP interface for operators', () => {
  let server: TestServer;
  afterEach(() => server.close());

  async function ask(path: string, body?: unknown) {
    const response = await fetch(
      `${server.url}${path}`,
      body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) },
    );
    return { status: response.status, body: await response.json() };
  }

  it('is healthy until the node fails, and ready while a leader responds', async () => {
    server = await startServer();
    expect(await ask('/health')).toMatchObject({ status: 200, body: { node: 'n1', leader: 'n1' } });
    expect(await ask('/ready')).toMatchObject({ status: 200 });
    server.node.failures = [{ code: 11, text: 'there is no leader' }];
    expect(await ask('/ready')).toEqual({
      status: 503,
      body: { code: 11, text: 'there is no leader', applied: false },
    });
    server.node.state = { isRecovering: true };
    expect((await ask('/ready')).body).toMatchObject({ text: expect.stringContaining('does not vote') });
    server.node.reaches = async () => false;
    expect(await ask('/ready')).toMatchObject({
      status: 503,
      body: { text: expect.stringContaining('catching up') },
    });
    server.node.state = { failure: 'the disk is full' };
    for (const path of ['/health', '/ready']) {
      expect(await ask(path)).toMatchObject({ status: 503, body: { text: 'the disk is full' } });
    }
  });

  it('shows and changes the members and the leader', async () => {
    server = await startServer();
    expect((await ask('/members')).body).toEqual({ leader: 'n1', voters: ['n1'], learners: [], index: 1 });
    expect((await ask('/members?progress=true')).body).toMatchObject({ match: { n1: 7 } });
    expect(await ask('/members', { learners: ['n3', 'n2'], if_index: 4 })).toMatchObject({
      body: { index: 9 },
    });
    expect(server.node.requests.at(-1)).toEqual({
      type: 'change_members',
      add: [],
      learners: ['n2', 'n3'],
      remove: [],
      ifIndex: 4,
    });
    expect((await ask('/leader', { to: 'n2' })).status).toBe(200);
    expect(server.node.requests.at(-1)).toEqual({ type: 'transfer_leadership', to: 'n2' });
    for (const body of [{}, [], { add: 'n2' }, { add: ['n2'], remove: ['n2'] }]) {
      expect(await ask('/members', body)).toMatchObject({ status: 400, body: { code: 12 } });
    }
  });

  it('has metrics that Prometheus reads', async () => {
    server = await startServer();
    await ask('/kv/a');
    server.node.syncs.next(7);
    const response = await fetch(`${server.url}/metrics`);
    expect(response.headers.get('content-type')).toContain('text/plain');
    const text = await response.text();
    expect(text).toContain('actorum_raft_is_leader 1\n');
    expect(text).toContain('actorum_raft_term 3\n');
    expect(text).toContain('actorum_http_requests_total{method="GET",route="/kv/*",status="404"} 1\n');
    expect(text).toContain('actorum_disk_sync_duration_seconds_sum 0.007\n');
    expect(text).toContain('actorum_peer_silence_seconds{peer="n2"} 0.5\n');
    expect(text).toContain('process_cpu_seconds_total');
  });

  it('logs requests that fail', async () => {
    server = await startServer({ limits: { slowMs: 120_000 } });
    server.node.failures = [{ code: 0, text: 'no response in time' }];
    await ask('/kv/a%0Ab');
    await ask('/health');
    expect(server.logged).toEqual([
      expect.stringMatching(
        /^actorum warn: GET \/kv\/a%0Ab returned 504 after [\d.]+ ms: no response in time\n$/,
      ),
    ]);
  });

  it('logs only some of many failures, and how many there were', () => {
    let ms = 5000;
    const logged: string[] = [];
    const log = new RequestLog(
      createLogger('warn', (line) => logged.push(line)),
      () => ms,
    );
    const [request, reply] = [{ method: 'GET', url: '/kv/a' }, { elapsedTime: 1 }] as [never, never];
    for (let count = 0; count < 50; count += 1) log.add(request, reply, 503, 'there is no leader');
    ms += 1000;
    log.add(request, reply, 503, 'there is no leader');
    expect(logged).toHaveLength(12);
    expect(logged[10]).toContain('40 more requests');
  });

  it('does not wait for idle connections when it closes', async () => {
    // The test would time out before this limit.
    server = await startServer({ limits: { drainMs: 2 ** 30 } });
    const [silent, used] = [0, 1].map(() => connect(Number(new URL(server.url).port), '127.0.0.1'));
    used!.write('GET /health HTTP/1.1\r\nhost: localhost\r\n\r\n');
    await once(used!, 'data');
    const ended = Promise.all([silent!, used!].map((socket) => once(socket.resume(), 'close')));
    await server.close();
    expect(await ended).toEqual([[false], [false]]);
  });

  it('finishes the requests in flight when it closes, and is not ready meanwhile', async () => {
    server = await startServer({ limits: { drainMs: 60_000 } });
    let release = () => {};
    server.node.stepper = new Promise((resolve) => {
      release = resolve;
    });
    const slow = fetch(`${server.url}/kv/a`, { method: 'PUT', body: '1' });
    while (server.node.requests.length === 0) await new Promise(setImmediate);
    const closed = server.close();
    const late = await fetch(`${server.url}/ready`);
    expect([late.status, late.headers.get('connection')]).toEqual([503, 'close']);
    release();
    expect((await slow).status).toBe(200);
    await closed;
    await expect(fetch(`${server.url}/health`)).rejects.toThrow();
  });
});
