import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { connect, DELETE, RequestFailed } from '../../src/client/index.ts';
import { FakeCluster, type Fault, settled, virtualTime } from './fake-cluster.ts';

let nodes: FakeCluster;
const client = (options = {}) => connect(nodes.urls, { fetch: nodes.fetch, ...options });
/** The error of an operation that must fail. */
const errorOf = async (promise: PromiseLike<unknown>) => {
  const error = await settled(
    promise.then(
      (value) => value,
      (reason: unknown) => reason,
    ),
  );
  expect(error).toBeInstanceOf(RequestFailed);
  return error as RequestFailed;
};

beforeEach(() => {
  virtualTime();
  nodes = new FakeCluster();
});
afterEach(() => {
  vi.useRealTimers();
});

describe('the operations', () => {
  test('a value is written, read and deleted', async () => {
    const cluster = client();
    expect(await settled(cluster.get('ключ/ /?'))).toEqual({ key: 'ключ/ /?', value: undefined, index: 0 });
    expect(await settled(cluster.put('ключ/ /?', { a: [1] }))).toEqual({
      key: 'ключ/ /?',
      value: { a: [1] },
      index: 1,
    });
    expect(await settled(cluster.get('ключ/ /?'))).toEqual({ key: 'ключ/ /?', value: { a: [1] }, index: 1 });
    expect(await settled(cluster.delete('ключ/ /?'))).toMatchObject({ value: undefined, index: 2 });
    expect((await settled(cluster.get('ключ/ /?'))).value).toBeUndefined();
  });

  test('a conditional write needs the entry that the client has seen', async () => {
    const cluster = client();
    const first = await settled(cluster.put('x', 1, { ifAbsent: true }));
    expect(await errorOf(cluster.put('x', 2, { ifAbsent: true }))).toMatchObject({
      status: 412,
      applied: false,
    });
    const second = await settled(cluster.put('x', 2, { ifUnchanged: first }));
    expect(await errorOf(cluster.put('x', 3, { ifUnchanged: first }))).toMatchObject({
      status: 412,
      applied: false,
    });
    expect(await errorOf(cluster.delete('x', { ifUnchanged: first }))).toMatchObject({
      status: 412,
      applied: false,
    });
    const deleted = await settled(cluster.delete('x', { ifUnchanged: second }));
    expect(await settled(cluster.put('x', 4, { ifUnchanged: deleted }))).toMatchObject({ index: 4 });
    expect(nodes.log.map(({ value }) => value)).toEqual([1, 2, undefined, 4]);
  });

  test('an update is retried after a concurrent write of another client', async () => {
    const cluster = client();
    const add = (count = 0) => count + 1;
    await settled(Promise.all([1, 2, 3, 4].map(() => cluster.update<number>('visits', add))));
    expect(nodes.at('visits').value).toBe(4);
    await settled(cluster.update('visits', () => DELETE));
    expect(nodes.at('visits').value).toBeUndefined();
  });

  test('a list can be read as an array or iterated, over all pages', async () => {
    for (const key of ['a/1', 'a/2', 'a/3', 'a/4', 'b/1']) nodes.write(key, key);
    nodes.pageSize = 2;
    const cluster = client();
    const keysOf = async (options: object) => (await settled(cluster.list(options))).map(({ key }) => key);
    expect(await keysOf({})).toEqual(['a/1', 'a/2', 'a/3', 'a/4', 'b/1']);
    expect(await keysOf({ prefix: 'a/', after: 'a/1', limit: 3 })).toEqual(['a/2', 'a/3', 'a/4']);
    expect(await keysOf({ limit: 3 })).toEqual(['a/1', 'a/2', 'a/3']);
    // Nodes refuse a page as long as this.
    expect(await keysOf({ limit: 5000 })).toHaveLength(5);
    const loop = async () => {
      for await (const { value, index } of cluster.list<string>({ prefix: 'b/' })) return [value, index];
    };
    expect(await settled(loop())).toEqual(['b/1', 5]);
  });

  const send = (value: unknown) => client().actor('t', 'a').send({ type: 'GO', value });

  test.each([
    [
      () => connect('n1:7070'),
      'urls.0 is "n1:7070"; it must be the URL of a node, such as "http://127.0.0.1:7070"',
    ],
    [() => connect('http://a:b@n1'), 'it must be only a host, a port and a path'],
    [() => connect([]), 'urls is an empty list'],
    [() => client({ timeoutMs: 0 }), 'options.timeoutMs is 0'],
    [() => client({ consistency: 'strong' }), 'is "strong"; it must be one of "linearizable", "session"'],
    [
      () => client().put('x', { cart: new Set(['tea']) }),
      'put: value.cart is an instance of Set, which JSON cannot represent',
    ],
    [() => client().put('x', [null, Number.NaN]), 'value.1 is NaN'],
    [() => client().put('x', Object.assign([1], { total: 9 })), 'value is an array with named fields'],
    [() => send(Object.assign([1], { total: 9 })), 'event.value is an array with named fields'],
    [() => send(new (class Frame extends ArrayBuffer {})(2)), 'event.value is a Frame, which cannot be sent'],
    [
      () => send([new (class Hash extends Uint8Array {})(2)]),
      'event.value.0 is a Hash, which cannot be sent',
    ],
    [() => send(Object.assign(new Date(0), { timeZone: 'UTC' })), 'is a Date with the field "timeZone"'],
    [() => send(Object.assign(new Map(), { limit: 9 })), 'is a Map with the field "limit"'],
    [() => client().get('..'), 'key is ".."; it must be able to be part of a URL'],
    [() => client().watch({ key: 'x' } as never), 'target.prefix is missing'],
    [() => client().put('x', 1, { lease: { id: '1' } as never }), 'as in lease.id'],
    [
      () => client().put('x', 1, { ifUnchanged: { index: 3 } as never }),
      'is {index}; it must be the whole entry',
    ],
    [
      () => client().put('x', 1, { ifAbsent: true, ifUnchanged: { value: 0, index: 3 } }),
      'only one condition',
    ],
    [() => client().get('x', { consistency: 'sesion' as never }), 'options.consistency is "sesion"'],
    [() => client().get('x', { deadlineMs: 3_600_000 }), 'options.deadlineMs is 3600000'],
  ])('wrong use is explained: %s', async (use, text) => {
    await expect(async () => use()).rejects.toThrow(text);
    expect(nodes.asked).toEqual([]);
  });
});

describe('failures', () => {
  test('the client fails over to the next node, and stays with it', async () => {
    const cluster = client();
    await settled(cluster.get('x'));
    const failed = nodes.asked[0]?.node;
    nodes.faultOf = ({ node }) => (node === failed ? 'refused' : undefined);
    for (let i = 0; i < 5; i += 1) await settled(cluster.put('x', i));
    const others = nodes.asked.slice(2).map(({ node }) => node);
    expect(others).toHaveLength(5);
    expect(new Set(others).size).toBe(1);
    expect(others).not.toContain(failed);
  });

  test('many simultaneous failures do not lengthen the back-off', async () => {
    nodes.faultOf = () => (nodes.asked.length <= 50 ? 'refused' : undefined);
    const cluster = connect('http://n1', { fetch: nodes.fetch });
    const startMs = performance.now();
    await settled(Promise.all(Array.from({ length: 50 }, () => cluster.get('x'))));
    expect(performance.now() - startMs).toBeLessThan(100);
  });

  test.each(['late', 'cut', 'unsure', 'abandoned'] as const)(
    'a write with the fault "%s" is applied once',
    async (fault) => {
      nodes.faultOf = () => (nodes.asked.length === 1 ? fault : undefined);
      const entry = await settled(client().put('x', 1, { ifAbsent: true }));
      await vi.advanceTimersByTimeAsync(10_000);
      expect(entry.index).toBe(1);
      expect(nodes.log).toEqual([{ key: 'x', value: 1 }]);
    },
  );

  test('the writes of a batch that a proxy gives up are unknown, even if all retries are refused', async () => {
    nodes.faultOf = ({ path }) => (path === '/batch' ? 'abandoned' : 'busy');
    const cluster = client({ deadlineMs: 1000 });
    const errors = await Promise.all(['x', 'y'].map((key) => errorOf(cluster.put(key, 1))));
    expect(nodes.log).toHaveLength(2);
    expect(errors.map(({ applied }) => applied)).toEqual(['unknown', 'unknown']);
  });

  describe('when the computer sleeps', () => {
    /** Only the wall clock advances. */
    const sleep = (minutes: number) => {
      vi.setSystemTime(Date.now() + minutes * 60_000);
      if (minutes > 60) nodes.expireResults();
    };
    /** A `fetch` that sleeps between the arrival of the first request and its result. */
    const sleepingOnce = (minutes: number): typeof nodes.fetch => {
      return (url, init) => nodes.fetch(url, init).finally(() => nodes.asked.length === 1 && sleep(minutes));
    };
    const failFirst = (...faults: Fault[]) => {
      nodes.faultOf = () => faults[nodes.asked.length - 1];
    };
    const expectAppliedOnce = async (write: PromiseLike<unknown>, key: string) => {
      expect(await errorOf(write)).toMatchObject({
        applied: 'unknown',
        message: expect.stringContaining('the clock has advanced by more than 30 minutes'),
      });
      expect(nodes.log.filter((written) => written.key === key)).toHaveLength(1);
    };

    test.each(['cut', 'unsure'] as const)('a write with the fault "%s" is not repeated', async (fault) => {
      failFirst(fault);
      await expectAppliedOnce(client({ fetch: sleepingOnce(61) }).put('x', 1), 'x');
    });

    test('a retry that was waiting for its token is not sent', async () => {
      failFirst('cut');
      const token = async () => {
        if (nodes.asked.length === 1) sleep(61);
        return 'secret';
      };
      await expectAppliedOnce(client({ token }).put('x', 1), 'x');
    });

    test('the writes of a batch that a proxy gives up are not sent one by one', async () => {
      failFirst('abandoned');
      const cluster = client({ fetch: sleepingOnce(61) });
      await Promise.all(['x', 'y'].map((key) => expectAppliedOnce(cluster.put(key, 1), key)));
    });

    test('the writes of such a batch are not sent after a sleep that follows refused retries', async () => {
      nodes.faultOf = ({ path }) => (path === '/batch' ? 'abandoned' : 'busy');
      const cluster = client();
      const writes = ['x', 'y'].map((key) => expectAppliedOnce(cluster.put(key, 1), key));
      setTimeout(() => {
        sleep(61);
        failFirst();
      }, 500);
      await Promise.all(writes);
    });

    test('a write is repeated after a short sleep', async () => {
      failFirst('cut');
      expect(await settled(client({ fetch: sleepingOnce(29) }).put('x', 1))).toMatchObject({ index: 1 });
      expect(nodes.log).toHaveLength(1);
    });

    test('a sleep does not count before the first attempt that may have been applied', async () => {
      failFirst('refused', 'cut');
      expect(await settled(client({ fetch: sleepingOnce(600) }).put('x', 1))).toMatchObject({ index: 1 });
      expect(nodes.log).toHaveLength(1);
    });
  });

  test.each([
    [
      'refused',
      false,
      'no success within 5000 ms: no server is listening at that address; `actorum serve` starts one',
    ],
    ['busy', false, 'no success within 5000 ms: 503 there is no leader. It was not applied.'],
    ['lost', 'unknown', 'no response within 2000 ms. It may have been applied'],
    ['cut', 'unknown', 'read ECONNRESET'],
    ['unsure', 'unknown', '504 no response from the leader'],
  ] as const)('the deadline passes with the fault "%s"', async (fault, applied, text) => {
    nodes.faultOf = () => fault;
    const startMs = performance.now();
    const error = await errorOf(client().put('x', 1));
    expect(error.applied).toBe(applied);
    expect(error.message).toContain(text);
    expect(performance.now() - startMs).toBeLessThan(5100);
  });

  test.each([401, 409])('status %i after an unknown outcome leaves it unknown', async (status) => {
    const faults = ['lost', undefined] as const;
    nodes.faultOf = () => faults[nodes.asked.length - 1];
    const fetch = async (...[url, init]: Parameters<typeof nodes.fetch>) => {
      if (nodes.asked.length === 0) return nodes.fetch(url, init);
      return Response.json(
        { code: 14, text: 'refused before it reached the log', applied: false },
        { status },
      );
    };
    expect(await errorOf(client({ fetch }).put('x', 1))).toMatchObject({
      status,
      applied: 'unknown',
      attempts: 2,
    });
  });

  test('a signal aborts its request, and closing the client aborts all requests', async () => {
    nodes.faultOf = () => 'lost';
    const cluster = client();
    const controller = new AbortController();
    const one = errorOf(cluster.put('x', 1, { signal: controller.signal }));
    const other = errorOf(cluster.get('x'));
    await vi.advanceTimersByTimeAsync(10);
    controller.abort('enough');
    expect(await one).toMatchObject({ applied: 'unknown', cause: 'enough', attempts: 1 });
    cluster.close();
    expect((await other).message).toContain('the client was closed');
    expect(await errorOf(cluster.put('x', 1))).toMatchObject({ applied: false, attempts: 0 });
  });

  test('responses that do not come from a node are rejected', async () => {
    const fetch = async () => new Response('<h1>It works!</h1>');
    const error = await errorOf(client({ fetch }).get('x'));
    expect(error.message).toContain('the response is not JSON: "<h1>It works!</h1>"');
  });
});

describe('the session', () => {
  test('a read by session waits for no leader, and sees the writes of its client', async () => {
    const cluster = client({ consistency: 'session' });
    for (const url of nodes.urls) nodes.appliedBy[url] = 0;
    expect((await settled(cluster.get('x'))).value).toBeUndefined();
    await settled(cluster.put('x', 1));
    nodes.appliedBy['http://n2'] = 1;
    expect((await settled(cluster.get('x'))).value).toBe(1);
    expect(nodes.asked.at(-1)?.node).toBe('http://n2');
  });

  test('can be continued by another client', async () => {
    const first = client();
    await settled(first.put('x', 1));
    nodes.appliedBy['http://n1'] = 0;
    const second = client().session(first.token);
    expect((await settled(second.get('x'))).value).toBe(1);
  });

  test('never returns an older state', async () => {
    const cluster = client();
    await settled(cluster.put('x', 1));
    nodes.log.length = 0;
    const error = await errorOf(cluster.get('x'));
    expect(error.message).toContain('the response is from index 0, but this client has seen index 1');
  });
});

test.each([
  [5000, 'at http://up after .* 503 there is no majority'],
  [1000, 'no server is listening'],
])('beside nodes that are down, one that runs for %d ms gives the error "%s"', async (upMs, text) => {
  const downAtMs = performance.now() + upMs;
  const fetch = async (url: unknown) => {
    if (String(url).startsWith('http://up') && performance.now() <= downAtMs)
      return Response.json({ applied: false, text: 'there is no majority' }, { status: 503 });
    throw new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } });
  };
  // Each client ends at a random node.
  const put = () => connect(['http://a', 'http://up', 'http://b'], { fetch }).put('x', 1).catch(String);
  for (const error of await settled(Promise.all(Array.from({ length: 10 }, put))))
    expect(error).toMatch(new RegExp(text));
});

test('a timeout says why the node is not ready', async () => {
  const fetch = async (url: unknown) =>
    String(url).includes('/ready')
      ? Response.json({ text: 'n1 has no leader' }, { status: 503 })
      : new Promise(() => {});
  expect((await errorOf(client({ fetch }).get('x'))).message).toContain(' ms (n1 has no leader)');
});

describe('a client whose options are a class instance', () => {
  const fetch = async () =>
    Response.json(
      { index: 1, items: [], next: null, changed: 1, refused: [] },
      { headers: { 'actorum-index': '1', etag: '"1"' } },
    );

  test('ignores unknown fields in a read', async () => {
    const options = new (class {
      deadlineMs = 1000;
      lifetime = 60;
    })();
    const cluster = client({ fetch, batch: false });
    const [actor, list] = [cluster.actor('a', '1'), cluster.actors('a', options)];
    await settled(
      Promise.all([
        cluster.get('x', options),
        actor.getSnapshot(options),
        actor.export(options),
        list,
        list.count(),
      ]),
    );
    await errorOf(cluster.siblings('x', options));
    await expect(list.delete({ all: true })).rejects.toThrow('there is no option "lifetime"');
  });

  test('calls option callbacks with the options object as `this`', async () => {
    const [settings, bulk] = [
      { fetch, token: vi.fn(() => 'secret') },
      { all: true, onProgress: vi.fn() },
    ];
    await settled(connect(nodes.urls, settings).actors('a').delete(bulk));
    expect([settings.token.mock.contexts[0], bulk.onProgress.mock.contexts[0]]).toEqual([settings, bulk]);
  });
});

describe('Retry-After', () => {
  const inSeconds = (seconds: number) => new Date(Date.now() + 1000 * seconds).toUTCString();
  const SKEWED = { 'retry-after': 'Sun Nov  6 08:49:40 1994', date: 'Sun, 06 Nov 1994 08:49:37 GMT' };

  /** Lets a proxy refuse the first request, and returns how many milliseconds the client waits to retry. */
  async function measurePause(status: number, headers: Record<string, string>, isWatch = false) {
    const timesMs: number[] = [];
    const fetch: typeof nodes.fetch = async (url, init) => {
      const isCounted = !isWatch || new Headers(init?.headers).has('last-event-id');
      if (isCounted && timesMs.push(performance.now()) === 1)
        return new Response('busy', { status, headers });
      return nodes.fetch(url, init);
    };
    const cluster = connect(nodes.urls[0]!, { fetch, deadlineMs: 100_000 });
    nodes.write('a', 1);
    await settled<unknown>(
      isWatch ? cluster.watch('a', { since: 0 })[Symbol.asyncIterator]().next() : cluster.get('a'),
    );
    cluster.close();
    return timesMs[1]! - timesMs[0]!;
  }

  test.each([
    ['seconds after 429', 429, () => ({ 'retry-after': '3' }), 3000, 3100],
    ['seconds after 503', 503, () => ({ 'retry-after': '3' }), 3000, 3100],
    ['a date', 503, () => ({ 'retry-after': inSeconds(4) }), 3000, 4100],
    ["a date by the server's clock", 429, () => SKEWED, 3000, 3100],
    ['at most a minute', 503, () => ({ 'retry-after': '86400' }), 60_000, 60_100],
    ['nothing that is unreadable', 503, () => ({ 'retry-after': 'soon 2999' }), 0, 100],
  ])('the client follows %s', async (_, status, getHeaders, leastMs, mostMs) => {
    const pauseMs = await measurePause(status, getHeaders());
    expect(pauseMs).toBeGreaterThanOrEqual(leastMs);
    expect(pauseMs).toBeLessThan(mostMs);
  });

  test('a watch follows it, too', async () => {
    expect(await measurePause(503, { 'retry-after': '3' }, true)).toBeGreaterThanOrEqual(3000);
  });
});
