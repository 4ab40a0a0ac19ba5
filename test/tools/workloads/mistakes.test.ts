import { describe, expect, it } from 'vitest';
import { type AnyEventObject, assign, createMachine, enqueueActions, raise } from 'xstate';
import { always, protocol, reply, send } from '../../../src/core/maelstrom/protocol/index.ts';
import { readNemesis } from '../../../src/tools/faults/grammar.ts';
import { check } from '../../../src/tools/model-check/check.ts';
import { shrinkFailure } from '../../../src/tools/shrink/index.ts';
import { ProtocolRun } from '../../../src/tools/simulator/protocol-run.ts';
import { optionsFor, summarizeProtocol } from '../../../src/tools/simulator/read-options.ts';
import { RECOVERY_RULE } from '../../../src/tools/workloads/progress.ts';
import { findFailure } from './campaign.ts';

type Respond = (body: AnyEventObject, request?: AnyEventObject) => void;
/** Serves a request, and may change its copy of the data. */
type Serve<Data> = (data: Data, request: AnyEventObject, respond: Respond, node: string) => void;

/** @param hasHeartbeat the nodes have timers and messages, so that `check` takes each state for one after faults */
function chartOf<Data>(data: Data, types: readonly string[], serve: Serve<Data>, hasHeartbeat = false) {
  const actions = enqueueActions(({ context, event, enqueue }) => {
    const copy = structuredClone(context.data);
    const respond: Respond = (body, { src, msg_id } = event) =>
      enqueue.emit({ type: 'send', dest: src, body: { ...body, in_reply_to: msg_id } } as AnyEventObject);
    serve(copy, event, respond, context.id);
    enqueue.assign({ data: copy });
  });
  const beat = enqueueActions(({ enqueue }) =>
    enqueue.emit({ type: 'send', dest: 'n1', body: { type: 'beat' } } as AnyEventObject),
  );
  return createMachine({
    context: ({ input }: { input: { id: string; stored: object } }) => ({
      id: input.id,
      data,
      ...input.stored,
    }),
    on: Object.fromEntries(types.map((type) => [type, { actions }])),
    initial: 'up',
    states: { up: { after: hasHeartbeat ? { 900: { target: 'up', reenter: true, actions: beat } } : {} } },
  } as object);
}

/** So little load that only the calls after it can find a bug. */
const IDLE = { concurrency: 1, opsPerSecond: 0.01, seconds: 1, nemesis: [] };
const CALM = { concurrency: 3, opsPerSecond: 20, seconds: 2, nemesis: [] };
const RELIABLE = { lossy: false, duplicating: false };

describe('a store', () => {
  const BRANCHES = ['new write', 'write', 'missing read', 'read', 'missing cas', 'wrong cas', 'cas'];

  /** Only the owner of a key serves it, and the other nodes refuse its requests, or ignore them. */
  function store(flaw: string, hasHeartbeat: boolean, ownerOf = (_key: number) => 'n2', ignores = false) {
    const serve: Serve<Record<number, number>> = (values, { type, key, value, from, to }, respond, node) => {
      if (node !== ownerOf(key)) return ignores ? undefined : respond({ type: 'error', code: 11 });
      if (type === 'cas' && flaw.startsWith('error'))
        return respond({ type: 'error', code: Number(flaw.slice(-2)) });
      const take = (branch: string, body: AnyEventObject, isUpdate: boolean) => {
        if (isUpdate !== (flaw === `update of ${branch}`)) values[key] = value ?? to ?? -1;
        if (flaw !== `reply to ${branch}`) respond(body);
      };
      if (type === 'write') take(key in values ? 'write' : 'new write', { type: 'write_ok' }, true);
      else if (!(key in values)) take(`missing ${type}`, { type: 'error', code: 20 }, false);
      else if (type === 'read') take('read', { type: 'read_ok', value: values[key] }, false);
      else if (values[key] === from || flaw === 'comparison') take('cas', { type: 'cas_ok' }, true);
      else take('wrong cas', { type: 'error', code: 22 }, false);
    };
    return protocol({
      node: chartOf({}, ['read', 'write', 'cas'], serve, hasHeartbeat),
      workload: 'lin-kv',
      durable: ['data'],
      requests: [
        ['n2', { type: 'write', key: 1, value: 1 }],
        ['n2', { type: 'cas', key: 1, from: 1, to: 2 }],
        ['n1', { type: 'read', key: 1 }],
      ],
    } as never);
  }

  it.each([
    'comparison',
    ...BRANCHES.filter((one) => !one.endsWith('read')).map((one) => `update of ${one}`),
  ])('with a wrong %s fails without load', (flaw) =>
    expect(findFailure(store(flaw, true), 1, IDLE)).toContain('NOT LINEARIZABLE'),
  );

  it.each(BRANCHES)('that forgets the reply to a %s fails without load', (branch) => {
    expect(findFailure(store(`reply to ${branch}`, true), 1, IDLE)).toContain('n2 never replied');
  });

  it('may refuse every cas as not supported, but not as temporarily unavailable', () => {
    expect(findFailure(store('error 10', true), 1, CALM)).toBeNull();
    expect(findFailure(store('error 11', true), 1, CALM)).toContain('served no "cas"');
  });

  it('that never compares fails under the load of one client', () => {
    const withoutScenario = { ...store('comparison', false, () => 'n1'), safetyOnly: true };
    expect(findFailure(withoutScenario, 1, { ...CALM, nodes: 1, concurrency: 1, seconds: 5 })).toContain(
      'NOT LINEARIZABLE',
    );
  });

  it('must serve each kind, although it may ignore requests', () => {
    const deaf = { ...store('none', false, () => 'n4', true), mayIgnoreRequests: true };
    expect(findFailure(deaf, 1, CALM)).toContain('served no');
    expect(check(deaf).verdict).not.toBe('holds');
  });

  it('must serve the keys of each shard', () => {
    const withoutShard = store('none', false, (key) => `n${key + 2}`);
    expect(findFailure(withoutShard, 1, { ...CALM, keys: 3 })).toContain('served no "read" of key 2');
  });

  describe.each([false, true])('with heartbeats: %s,', (hasHeartbeat) => {
    it('fails the model checker if it forgets cas_ok', () => {
      expect(check(store('reply to cas', hasHeartbeat), { nodes: 2 }).property).toBe(RECOVERY_RULE);
    });

    it.each([
      ['followers', () => 'n2'],
      ['other shards', (key: number) => `n${(key % 3) + 1}`],
    ])('passes although %s ignore requests, if it declares that', (_, ownerOf) => {
      const undeclared = store('none', hasHeartbeat, ownerOf, true);
      expect(check(undeclared, { nodes: 2 }).property).toBe(RECOVERY_RULE);
      expect(findFailure(undeclared, 1)).toContain('never replied');
      const right = { ...undeclared, mayIgnoreRequests: true };
      expect(check(right, { nodes: 2 })).toMatchObject({ property: null, complete: true });
      expect(findFailure(right, 2, { ...CALM, keys: 2 })).toBeNull();
      expect(findFailure(right, 3)).toBeNull();
    });
  });
});

describe('a semaphore', () => {
  type Data = { permits: number; waiting: AnyEventObject[] };
  const chart = (wakes: boolean) =>
    chartOf<Data>({ permits: 0, waiting: [] }, ['give', 'take'], (data, request, respond) => {
      if (request.type === 'give') {
        data.permits += 1;
        respond({ type: 'give_ok' });
      } else if (wakes || data.permits > 0) data.waiting.push(request);
      if (data.permits === 0 || data.waiting.length === 0) return;
      data.permits -= 1;
      respond({ type: 'take_ok' }, data.waiting.shift());
    });
  const operations = [{ type: 'give' }, { type: 'take' }];
  const semaphore = (wakes: boolean) =>
    protocol({
      roles: { server: { node: chart(wakes), failures: 'none' } },
      workload: { model: chart(false), operations },
      requests: operations.map((body) => ['n1', body]),
    } as never);

  it('must reply to a request that has waited and can go on', () => {
    expect(check(semaphore(false)).property).toBe(RECOVERY_RULE);
    expect(findFailure(semaphore(false), 20, CALM)).toContain('n1 never replied to the "take"');
  });

  it('may reply after the timeout of its client', () => {
    expect(check(semaphore(true))).toMatchObject({ property: null, complete: true });
    expect(findFailure(semaphore(true), 5, CALM)).toBeNull();
  });

  it.each([
    [1, RECOVERY_RULE],
    [Number.POSITIVE_INFINITY, null],
  ])('behind a forwarding server, with room for %s waiting requests, violates: %s', (room, property) => {
    const serve: Serve<Data> = (data, event, respond, node) => {
      if (node !== 'n1') return respond({ type: 'forward', request: event }, { type: '', src: 'n1' });
      const request = event.request ?? event;
      if (request.type === 'give') {
        data.permits += 1;
        respond({ type: 'give_ok' }, request);
      } else data.waiting = [...data.waiting, request].slice(-room);
      if (data.permits === 0 || data.waiting.length === 0) return;
      data.permits -= 1;
      respond({ type: 'take_ok' }, data.waiting.shift());
    };
    const [give, take] = operations;
    const forwarding = protocol({
      node: chartOf<Data>({ permits: 0, waiting: [] }, ['give', 'take', 'forward'], serve),
      network: RELIABLE,
      workload: { model: chart(false), operations },
      requests: [
        ['n2', take],
        ['n2', take],
        [
          ['n1', give],
          ['n1', give],
        ],
      ],
    } as never);
    expect(check(forwarding, { nodes: 2 }).property).toBe(property);
  });
});

it.each(['its start', 'its first request'])(
  'a node that ignores requests during a handshake at %s must declare that',
  (moment) => {
    const hello = send('n1', { type: 'hello' });
    const node = createMachine({
      entry: moment === 'its start' ? hello : [],
      on: { hello: { actions: send(({ event }) => Object(event).src, { type: 'welcome' }) } },
      initial: 'joining',
      states: {
        joining: { on: { print: { actions: moment === 'its start' ? [] : hello }, welcome: 'serving' } },
        serving: { on: { print: { actions: reply({ type: 'print_ok' }) } } },
      },
    });
    const print = { type: 'print' };
    const joining = protocol({
      node,
      network: RELIABLE,
      workload: { operations: [print] },
      requests: [
        ['n2', print],
        ['n2', print],
      ],
      properties: [always('anything', () => true)],
    });
    expect(check(joining, { nodes: 2 }).property).toBe(RECOVERY_RULE);
    expect(check({ ...joining, mayIgnoreRequests: true }, { nodes: 2 }).verdict).toBe('holds');
  },
);

describe('a server that ignores requests while it is busy', () => {
  const respond = reply(
    ({ context }) => Object(context).request,
    ({ context }) => ({ type: 'echo_ok', echo: Object(context).request.echo }),
  );
  const node = createMachine({
    context: { request: null },
    initial: 'idle',
    states: {
      idle: { on: { echo: { target: 'busy', actions: assign({ request: ({ event }) => Object(event) }) } } },
      busy: { after: { 100: { target: 'idle', actions: respond } } },
    },
  } as object);
  const busy = protocol({
    roles: { server: { node } },
    workload: 'echo',
    failures: 'none',
    network: RELIABLE,
    requests: [1, 2].map((echo) => ['n1', { type: 'echo', echo }] as const),
  });

  it('fails the check', () => expect(check(busy).property).toBe(RECOVERY_RULE));

  it('gets a shrunk run with only the two requests that meet', () => {
    const options = optionsFor({ fixed: { protocol: summarizeProtocol(busy) } }, 2);
    const { failure, cause } = new ProtocolRun(busy, options).run();
    expect(cause).toMatchObject({ kind: 'missing-reply', call: { node: 'n1', request: { type: 'echo' } } });
    const { shrunk } = shrinkFailure(busy, options, failure!);
    expect(
      shrunk!
        .create(null)
        .run()
        .history.filter(({ type }) => type === 'invoke'),
    ).toHaveLength(2);
  });
});

describe('after faults, a missing reply', () => {
  /** The node ignores requests for this time after each restart. Its timers are too short to extend the time limit. */
  const warmingUp = (delayMs: number) => {
    const seconds = Array.from({ length: delayMs / 1000 }, (_, left) => [
      `${left + 1} s left`,
      { after: { 1000: left === 0 ? 'serving' : `${left} s left` } },
    ]);
    const node = createMachine({
      context: ({ input }: { input: { stored: { starts?: number } } }) => ({
        starts: (input.stored.starts ?? 0) + 1,
      }),
      initial: 'starting',
      states: {
        starting: {
          always: {
            guard: ({ context }: { context: { starts: number } }) => context.starts === 1,
            target: 'serving',
          },
          after: { 0: `${delayMs / 1000} s left` },
        },
        ...Object.fromEntries(seconds),
        serving: { on: { print: { actions: reply({ type: 'print_ok' }) } } },
      },
    } as object);
    return protocol({
      roles: { server: { node, durable: ['starts'] } },
      workload: { operations: [{ type: 'print' }] },
      requests: [['n1', { type: 'print' }]],
      properties: [always('anything', () => true)],
    } as never);
  };

  it.each([
    [20_000, null],
    [100_000, RECOVERY_RULE],
  ])('counts only if it happens again after the time to recover: a start of %i ms', (delayMs, property) => {
    expect(check(warmingUp(delayMs), { crashes: 1 }).property).toBe(property);
    expect(findFailure(warmingUp(delayMs), 1, { ...CALM, nemesis: readNemesis('kill@3') })).toEqual(
      property && expect.stringContaining('never replied'),
    );
  });
});

it.each([1, Number.POSITIVE_INFINITY])(
  'a default campaign and a check test a proxy with room for %s requests',
  (room) => {
    const serve: Serve<{ open: string[]; seen: string[] }> = (data, event, respond) => {
      const request = event.request ?? event;
      const id = `${request.src} ${request.msg_id}`;
      if (event.type === 'print') {
        data.open = [...data.open, id].slice(-room);
        respond({ type: 'forward', request }, { type: '', src: 'n1' });
      } else if (event.type === 'forward') {
        if (!data.seen.includes(id)) respond({ type: 'done', request });
        data.seen = [...new Set([...data.seen, id])].sort();
      } else if (data.open.includes(id)) {
        data.open = data.open.filter((other) => other !== id);
        respond({ type: 'print_ok' }, request);
      }
    };
    const proxy = protocol({
      node: chartOf({ open: [], seen: [] }, ['print', 'forward', 'done'], serve),
      workload: { operations: [{ type: 'print' }] },
      requests: [
        ['n2', { type: 'print' }],
        ['n2', { type: 'print' }],
      ],
      properties: [always('anything', () => true)],
    });
    expect(findFailure(proxy, 10)).toEqual(room === 1 ? expect.stringContaining('never replied') : null);
    expect(check(proxy, { nodes: 2, losses: 0 }).property).toBe(room === 1 ? RECOVERY_RULE : null);
  },
);

describe('several servers whose requests have no key and never repeat', () => {
  const printer = (isServed: (job: number, node: string, received: number) => boolean) =>
    protocol({
      node: chartOf({ received: 0 }, ['print'], (data, { job }, respond, node) => {
        data.received += 1;
        if (isServed(job, node, data.received)) respond({ type: 'print_ok' });
      }),
      workload: { operations: [({ serial }) => ({ type: 'print', job: serial })] },
      requests: [[1, 2].map((job) => ['n1', { type: 'print', job }] as const)],
      properties: [always('anything', () => true)],
    });

  it('must not forget one now and then', () => {
    const forgetful = printer((_job, _node, received) => received % 2 === 1);
    expect(findFailure(forgetful, 1, CALM)).toContain('never replied to the "print"');
    expect(check(forgetful).property).toBe(RECOVERY_RULE);
  });

  it.each([false, true])('on reliable links with partitions, a lost forward fails the run: %s', (forgets) => {
    const node = chartOf({ received: 0 }, ['print', 'forward'], (data, event, respond) => {
      if (event.type === 'print') return respond({ type: 'forward', event }, { type: '', src: 'n1' });
      data.received += 1;
      if (!forgets || data.received % 15 !== 0) respond({ type: 'print_ok' }, event.event);
    });
    const { workload, properties } = printer(() => true);
    const forwarding = protocol({ node, workload, properties, network: { lossy: false } } as never);
    const failure = findFailure(forwarding, 3, { ...CALM, seconds: 5, nemesis: readNemesis('partition@1') });
    expect(failure).toEqual(forgets ? expect.stringContaining('never replied') : null);
  });

  describe('that reply only to the latest request of each client', () => {
    const sessions = () => {
      const serve: Serve<Record<string, number>> = (latest, event, respond) => {
        const { type, src, msg_id, request } = event;
        if (type === 'print') {
          latest[src] = Math.max(latest[src] ?? 0, msg_id);
          respond({ type: 'forward', request: event }, { type: '', src: 'n1' });
        } else if (type === 'forward') respond({ type: 'done', request });
        else if (latest[request.src] === request.msg_id) respond({ type: 'print_ok' }, request);
      };
      const { workload, properties } = printer(() => true);
      const node = chartOf({}, ['print', 'forward', 'done'], serve);
      return protocol({ node, workload, properties, network: { lossy: false } } as never);
    };

    it.each(['late:0.1', 'partition@1'])('pass under %s', (faults) => {
      expect(findFailure(sessions(), 3, { ...CALM, seconds: 5, nemesis: readNemesis(faults) })).toBeNull();
    });
  });

  it('may ignore those of another shard, if they declare that', () => {
    const sharded = {
      ...printer((job, node) => (job % 5 === 2) === (node === 'n2')),
      mayIgnoreRequests: true,
    };
    expect(findFailure(sharded, 5, CALM)).toBeNull();
    expect(check(sharded).verdict).toBe('holds');
  });
});

describe('a node that replies only after the timeout of its client', () => {
  const slow = (body: AnyEventObject) => {
    const node = createMachine({
      on: {
        flush: { actions: raise(({ event }) => ({ type: 'due', request: event }), { delay: 2500 }) },
        due: { actions: reply(({ event }) => Object(event).request, body) },
      },
    });
    const model = createMachine({ on: { flush: { actions: reply({ type: 'flush_ok' }) } } });
    const workload = { model, operations: [{ type: 'flush' }] };
    return protocol({ roles: { server: { node } }, workload, requests: [['n1', { type: 'flush' }]] });
  };

  it('passes if it serves the request', () => {
    expect(findFailure(slow({ type: 'flush_ok' }), 2, CALM)).toBeNull();
    expect(findFailure({ ...slow({ type: 'flush_ok' }), mayIgnoreRequests: true }, 1, CALM)).toBeNull();
    expect(check(slow({ type: 'flush_ok' })).verdict).toBe('holds');
  });

  it('fails if it refuses the request', () => {
    expect(findFailure(slow({ type: 'error', code: 11 }), 1, CALM)).toContain('served no "flush"');
  });
});

describe('a workload without a model', () => {
  const stack = (
    flaw: string,
    properties = [always('it is small', ({ n1 }: AnyEventObject) => n1.context.data.length <= 3)],
  ) => {
    const serve: Serve<number[]> = (items, { type, item }, respond) => {
      if (type === 'push' && (items.length < 3 || flaw === 'grows')) items.push(item);
      if (type === 'pop' && items.pop() !== undefined && flaw === 'forgets') return;
      respond({ type: `${type}_ok` });
    };
    return protocol({
      node: chartOf([], ['push', 'pop'], serve, true),
      workload: {
        operations: [({ serial }: { serial: number }) => ({ type: 'push', item: serial }), { type: 'pop' }],
      },
      requests: [['n1', { type: 'push', item: 0 }]],
      properties,
    } as never);
  };

  it('is checked by the properties', () => {
    expect(findFailure(stack('grows'), 10)).toContain('"it is small" does not hold');
    expect(findFailure(stack('none'), 3)).toBeNull();
    expect(check(stack('none'), { nodes: 2 }).verdict).toBe('holds');
  });

  it('requires replies', () => {
    expect(findFailure(stack('forgets'), 10)).toContain('never replied to the "pop"');
  });

  it('reaches a role that serves only a later operation', () => {
    const roleFor = (type: string) => ({
      node: chartOf({}, [type], (_data, _request, respond) => respond({ type: `${type}_ok` })),
    });
    const shop = protocol({
      roles: { auth: roleFor('login'), shop: roleFor('buy') },
      mayIgnoreRequests: true,
      workload: {
        operations: [({ replies }) => ({ type: replies.at(-1)?.type === 'login_ok' ? 'buy' : 'login' })],
      },
      requests: [
        [
          ['auth', { type: 'login' }],
          ['shop', { type: 'buy' }],
        ],
      ],
      properties: [always('anything', () => true)],
    });
    expect(findFailure(shop, 1, CALM)).toBeNull();
    expect(check(shop).verdict).toBe('holds');
  });

  it('needs a property', () => {
    expect(() => findFailure(stack('none', []), 1)).toThrow('nothing to check');
  });
});

describe('without load, one client finds', () => {
  type Data = Record<string, unknown>;
  const overwrite =
    (field: string, show: (last: unknown) => unknown): Serve<Data> =>
    (data, request, respond) => {
      data.last = request[field] ?? data.last ?? 0;
      respond(request.type === 'add' ? { type: 'add_ok' } : { type: 'read_ok', value: show(data.last) });
    };
  const ignoreSigns: Serve<Data> = (data, { type, delta = 0 }, respond) => {
    data.sum = Number(data.sum ?? 0) + Math.abs(delta);
    respond(type === 'add' ? { type: 'add_ok' } : { type: 'read_ok', value: data.sum });
  };
  const ignoreOffsets: Serve<Data> = (logs, { type, key, msg, offsets }, respond) => {
    const logOf = (name: string) => (logs[name] ?? []) as unknown[];
    if (type === 'send') {
      respond({ type: 'send_ok', offset: logOf(key).length });
      logs[key] = [...logOf(key), msg];
    } else if (type === 'poll') {
      const msgs = Object.keys(offsets).map((name) => [name, [...logOf(name).entries()]]);
      respond({ type: 'poll_ok', msgs: Object.fromEntries(msgs) });
    } else respond({ type: `${type}_ok`, ...(offsets === undefined && { offsets: {} }) });
  };
  const storeNothing: Serve<Data> = (_, { txn }, respond) => respond({ type: 'txn_ok', txn });
  const keepFirst: Serve<Data> = (data, { type, key, value }, respond) => {
    if (type === 'write') {
      data[key] ??= { value, ts: value };
      respond({ type: 'write_ok', ts: value });
    } else respond(data[key] ? { type: 'kv_read_ok', key, ...data[key] } : { type: 'error', code: 20 });
  };

  it.each([
    ['g-set', 'keeps only its last element', overwrite('element', (last) => [last]), 'lost-element'],
    ['g-counter', 'keeps only its last delta', overwrite('delta', (last) => last), 'wrong-count'],
    ['pn-counter', 'ignores signs', ignoreSigns, 'wrong-count'],
    ['kafka', 'ignores the offset of a poll', ignoreOffsets, 'nonmonotonic-poll'],
    ['txn-list-append', 'stores nothing', storeNothing, 'internal'],
    ['txn-rw-register', 'stores nothing', storeNothing, 'internal'],
    ['lww-kv', 'keeps the first value', keepFirst, 'FAILED: lww'],
  ] as const)('a node of %s that %s', (workload, _, serve, anomaly) => {
    const flawed = protocol({ node: chartOf({}, ['*'], serve), workload });
    expect(findFailure(flawed, 1, { ...IDLE, nodes: 1 })).toContain(anomaly);
  });
});

it('a reply that the checker could not read fails the run', () => {
  const node = chartOf({}, ['read'], (_data, _request, respond) => respond({ type: 'read_ok' }));
  expect(findFailure(protocol({ node, workload: 'lin-kv' }), 1, CALM)).toContain('without the field "value"');
});

it('the model checker passes nodes that each take only one request, as long as one is left', () => {
  const node = chartOf({ isUsed: false }, ['write'], (data, _, respond) => {
    if (!data.isUsed) respond({ type: 'write_ok' });
    data.isUsed = true;
  });
  const requests = [3, 4].map((key) => [`n${key}`, { type: 'write', key, value: 1 }]);
  expect(
    check(protocol({ node, workload: 'lin-kv', requests, mayIgnoreRequests: true } as never)).verdict,
  ).toBe('holds');
});
