import { describe, expect, it } from 'vitest';
import { type AnyEventObject, assign, createMachine, type MachineContext } from 'xstate';
import {
  always,
  complete,
  eventually,
  type NodeSnapshots,
  type ProtocolDefinition,
  protocol,
  reply,
  send,
  sometimes,
} from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import { type ProtocolBounds, ProtocolCheck } from '../../../../src/tools/model-check/protocol/check.ts';
import { recordTrace } from '../../../../src/tools/model-check/protocol/counterexample.ts';
import { findTransientGoals } from '../../../../src/tools/model-check/protocol/fault-free-run.ts';
import { formatResult } from '../../../../src/tools/model-check/protocol/report.ts';
import { replay } from '../../../../src/tools/model-check/replay.ts';
import { RECOVERY_RULE } from '../../../../src/tools/workloads/progress.ts';

type Args = { context: MachineContext; event: AnyEventObject };

const machine = (config: object) => createMachine(config);
const define = (options: object) => protocol(options as never);

function report(definition: ProtocolDefinition, bounds: ProtocolBounds = {}): string {
  const search = new ProtocolCheck(definition, bounds);
  return formatResult(search, search.run(), 0);
}

const ask = send(
  ({ context }: Args) => context.node,
  ({ context }: Args) => ({ ...context.request, msg_id: context.serial }),
);
const isAwaited = ({ context, event }: Args) => event.in_reply_to === context.serial;

/** By default, it repeats each request until it has the reply. */
function createClient(busy: object = {}, guard = isAwaited) {
  const begin = assign(({ context, event: { node, request } }: Args) => ({
    node,
    request,
    serial: context.serial + 1,
  }));
  return machine({
    context: { node: null, request: null, serial: 0 },
    initial: 'idle',
    states: {
      idle: { on: { operation: { target: 'busy', actions: begin } } },
      busy: {
        entry: ask,
        on: { '*': { guard, target: 'idle', actions: complete(({ event }: Args) => event) } },
        after: { 100: { target: 'busy', reenter: true } },
        ...busy,
      },
    },
  });
}

/** A register. Without `ignoresRepeats`, it executes each copy of a write. */
function createRegister(ignoresRepeats = true) {
  const write = assign(({ context: { latest }, event: { src, msg_id, value } }: Args) =>
    ignoresRepeats && latest[src] >= msg_id ? {} : { value, latest: { ...latest, [src]: msg_id } },
  );
  return machine({
    context: ({ input }: { input: { stored: object } }) => ({ value: null, latest: {}, ...input.stored }),
    on: {
      write: { actions: [write, reply({ type: 'write_ok' })] },
      read: {
        actions: reply(({ context: { value } }: Args) =>
          value === null ? { type: 'error', code: 20 } : { type: 'read_ok', value },
        ),
      },
    },
  });
}

const write = (value: number, node = 'n1') => [node, { type: 'write', key: 0, value }];
const read = (node = 'n1') => [node, { type: 'read', key: 0 }];
const ONE_NODE = { nodes: 1 };

describe('roles', () => {
  const store = (server: object) =>
    define({
      roles: {
        bystander: { node: machine({}), failures: 'crash-stop' },
        server: { node: createRegister(), ...server },
      },
      workload: 'lin-kv',
      requests: [[write(1, 'server'), read('server')]],
    });

  it('crash only as their role says, and keep its durable fields', () => {
    expect(check(store({ failures: 'none' }), { crashes: 2 }).verdict).toBe('holds');
    expect(check(store({ durable: ['value'] }), { crashes: 2 }).verdict).toBe('holds');
    const text = report(store({}), { crashes: 1 });
    expect(text).toMatch(/n2 \(server\) +crashes and restarts/);
    expect(text).toContain('2 nodes (bystander n1; server n2)');
  });

  it('need no crash if no role has any', () => {
    const options = { node: createRegister(), workload: 'lin-kv', requests: [[write(1), read()]] };
    expect(check(define(options), ONE_NODE).unexercised).toContain('crashes (add --crashes 1)');
    expect(check(define({ ...options, failures: 'none' }), ONE_NODE).unexercised).toEqual([]);
  });
});

describe('a client chart', () => {
  const store = (options: object) =>
    define({
      node: createRegister(),
      client: createClient(),
      workload: 'lin-kv',
      requests: [[write(1), write(2), read()]],
      ...options,
    });

  it('passes with a server that ignores repeated writes', () => {
    expect(check(store({}), ONE_NODE)).toMatchObject({ verdict: 'holds', complete: true });
  });

  it('may ask any node, so an explanation names none', () => {
    const text = report(store({ requests: [[write(1), read('n2')]] }), { nodes: 2 });
    expect(text).toContain('a node said that key 0 does not exist after a client had written it');
  });

  it('shows a server that executes a duplicate, in steps that replay', () => {
    const faulty = store({ node: createRegister(false) });
    const { property, trace } = check(faulty, ONE_NODE);
    expect(property).toBe('the replies are linearizable');
    expect(trace[0]).toEqual({
      actor: 'c1',
      event: { type: 'actorum.operation', node: 'n1', request: write(1)[1] },
    });
    expect(replay(faulty, trace, ONE_NODE)).toBe(property);
    expect(replay(store({}), trace, ONE_NODE)).toBeNull();
    expect(replay(store({ requests: [] }), trace, ONE_NODE)).toBeNull();
  });

  it('has timers that count towards the bound on timeouts', () => {
    const faulty = store({ node: createRegister(false), network: { duplicating: false } });
    expect(check(faulty, { nodes: 1, timeouts: 0 }).verdict).toBe('holds');
    expect(check(faulty, { nodes: 1, timeouts: 1 }).verdict).toBe('violated');
  });

  it('may begin its operation after another client has completed one', () => {
    const requests = [write(1), read('n2')];
    expect(check(store({ requests }), { nodes: 2 }).property).toBe('the replies are linearizable');
  });

  it('must not take a late reply for that of its next operation', () => {
    const client = createClient({}, () => true);
    expect(check(store({ client }), ONE_NODE).property).toMatch(/^c1 replied to read with type "write_ok"/);
  });

  it('must retry if the network loses messages', () => {
    const client = createClient({ after: {} });
    const text = report(store({ client }), ONE_NODE);
    expect(text).toContain('a request of c1 gets no reply');
    expect(text).toContain('n1  never gets write from c1');
    expect(text).toContain('set network: { lossy: false }');
    expect(text).toContain('c1 did not complete its "write" within 30 s');
    expect(check(store({ client, network: { lossy: false } }), ONE_NODE).verdict).toBe('holds');
  });

  it('makes the requests of a recovery, so that giving up is not enough', () => {
    const client = createClient({
      after: { 100: { target: 'idle', actions: complete({ type: 'error', code: 0 }) } },
    });
    expect(check(store({ client }), ONE_NODE).verdict).toBe('holds');
    const search = new ProtocolCheck(store({ client, node: machine({}) }), ONE_NODE);
    const conclusion = search.run();
    expect(formatResult(search, conclusion, 0)).toContain('n1 never replied to the "write" of c2');
    if (conclusion.type !== 'counterexample') return expect.unreachable();
    const notes: string[] = [];
    recordTrace(search.model, conclusion.counterexample, '', (record) => {
      if (record.kind === 'note') notes.push(record.text);
      return true;
    });
    expect(notes).toContain('c1 begins write {key: 0, value: 1}.');
    expect(notes).toContain('c2 completes its operation with error {code: 0}.');
  });

  it('makes the final reads, at the servers only', () => {
    const set = (keeps: boolean) =>
      machine({
        context: { value: [] },
        on: {
          put: {
            actions: [
              assign(({ event }: Args) => (keeps ? { value: [event.element] } : {})),
              reply({ type: 'add_ok' }),
            ],
          },
          read: { actions: reply(({ context: { value } }: Args) => ({ type: 'read_ok', value })) },
        },
      });
    const entry = send(
      ({ context }: Args) => context.node,
      ({ context: { request, serial } }: Args) => ({
        ...request,
        type: request.type === 'add' ? 'put' : request.type,
        msg_id: serial,
      }),
    );
    const withSet = (keeps: boolean) =>
      define({
        roles: { bystander: { node: machine({}) }, server: { node: set(keeps) } },
        client: createClient({ entry }),
        workload: 'g-set',
        requests: [['server', { type: 'add', element: 1 }]],
      });
    expect(check(withSet(true)).verdict).toBe('holds');
    expect(report(withSet(false))).toContain('c2  got read_ok {value: []} for read');
  });

  it('goes on with its requests in the run without faults', () => {
    const hasValue = (value: number) => (nodes: NodeSnapshots) => nodes.n1?.context.value === value;
    const goals = [1, 2, 3].map((value) => eventually(`the value is ${value}`, hasValue(value)));
    const definition = store({ workload: null, properties: goals });
    expect(findTransientGoals(definition, ['n1'])).toEqual([goals[0]]);
    expect(check({ ...definition, properties: goals.slice(0, 2) }, ONE_NODE).verdict).toBe('holds');
    expect(check({ ...definition, properties: goals.slice(2) }, ONE_NODE).property).toBe('the value is 3');
  });

  it('is named if it fails, and if its state keeps growing', () => {
    const deaf = store({ client: machine({}), properties: [always('nothing', () => true)] });
    expect(check(deaf, ONE_NODE).property).toMatch(/^c1, in state .* ignores the operation/);
    const count = assign(({ context }: Args) => ({ serial: context.serial + 1 }));
    const client = createClient({ entry: [count, ask] });
    const { advice } = check(store({ client, requests: [read()] }), { nodes: 1, maxStates: 200 });
    expect(advice).toContain('the field "serial" of c1 keeps growing when a timer fires');
  });
});

describe('a workload with a model', () => {
  const grant = [assign(({ event }: Args) => ({ holder: event.src })), reply({ type: 'acquire_ok' })];
  const createLock = (mayGrant: (args: Args) => boolean) =>
    machine({
      context: { holder: null },
      on: {
        acquire: { guard: mayGrant, actions: grant },
        holder: {
          actions: reply(({ context }: Args) => ({ type: 'holder_ok', isHeld: context.holder !== null })),
        },
      },
    });
  const lock = createLock(({ context, event }) => [null, event.src].includes(context.holder));
  const service = (node: object, client: object | null) =>
    define({
      node,
      client,
      workload: { model: lock, operations: [{ type: 'acquire' }] },
      requests: [
        ['n1', { type: 'acquire' }],
        [
          ['n1', { type: 'holder' }],
          ['n1', { type: 'acquire' }],
        ],
      ],
      properties: [sometimes('c2 has the lock', (nodes: NodeSnapshots) => nodes.n1?.context.holder === 'c2')],
    });

  describe.each([
    ['default clients', null],
    ['client charts', createClient()],
  ])('and %s', (_, client) => {
    it('lets a request wait for ever if the model may block it', () => {
      expect(check(service(lock, client), ONE_NODE).verdict).toBe('holds');
    });

    it('still needs replies to the other requests', () => {
      const mute = machine({ context: { holder: null }, on: { acquire: {} } });
      expect(check(service(mute, client), ONE_NODE).property).toBe(RECOVERY_RULE);
    });

    it('explains a history that the model does not allow', () => {
      const text = report(
        service(
          createLock(() => true),
          client,
        ),
        ONE_NODE,
      );
      expect(text).toMatch(
        /returned acquire_ok, but with the state holder="c\d" the model would not reply yet\.\n/,
      );
    });
  });
});

it('excuses a lost element by the node that has acknowledged it, not by the one that the request names', () => {
  const merge = (set: number[], more: number[]) => [...new Set([...set, ...more])].sort();
  const gossip = send(['n1', 'n2'], ({ context }: Args) => ({ type: 'gossip', set: context.set }));
  const node = machine({
    context: { set: [] },
    initial: 'running',
    states: { running: { after: { 300: { target: 'running', reenter: true, actions: gossip } } } },
    on: {
      gossip: { actions: assign({ set: ({ context, event }: Args) => merge(context.set, event.set) }) },
      read: { actions: reply(({ context }: Args) => ({ type: 'read_ok', value: context.set })) },
      add: {
        actions: [
          assign({ set: ({ context, event }: Args) => merge(context.set, [event.element]) }),
          reply({ type: 'add_ok' }),
        ],
      },
    },
  });
  const failOver = assign({ node: ({ context }: Args) => (context.node === 'n1' ? 'n2' : 'n1') });
  const definition = define({
    node,
    client: createClient({ after: { 100: { target: 'busy', reenter: true, actions: failOver } } }),
    workload: 'g-set',
    failures: 'crash-stop',
    requests: [['n1', { type: 'add', element: 1 }]],
  });
  expect(check(definition, { nodes: 2, crashes: 1, timeouts: 1 })).toMatchObject({ verdict: 'holds' });
});
