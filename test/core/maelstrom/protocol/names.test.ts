import { describe, expect, it } from 'vitest';
import {
  type AnyEventObject,
  and,
  assign,
  createActor,
  createMachine,
  enqueueActions,
  not,
  type ParameterizedObject,
  type ProvidedActor,
  raise,
  type StateValue,
  sendTo,
  setup,
  spawnChild,
  stateIn,
} from 'xstate';
import { always, protocol, send, sometimes } from '../../../../src/core/maelstrom/protocol/index.ts';
import { withHint } from '../../../../src/core/util/usage.ts';
import { simulate } from '../../../../src/main/simulate.ts';
import { check } from '../../../../src/tools/model-check/index.ts';
import { startTestCluster } from '../../../../src/tools/simulator/test-cluster.ts';

const tick = { type: 'tick' };
const worker = createMachine({ id: 'worker' });

/** A chart in which the request `go` enters a state with this config. It implements one name of each kind. */
function chartWith(busy: object, implementations: object = {}) {
  return setup({
    actions: { count: () => {} },
    guards: { isReady: () => true },
    actors: { worker },
    delays: { timeout: 100 },
  })
    .createMachine({ id: 'job', initial: 'idle', states: { idle: { on: { go: 'busy' } }, busy } })
    .provide(implementations);
}

const OPTIONS = {
  requests: [['n1', { type: 'go' }]] as never,
  properties: [always('holds', () => true)] as never,
  safetyOnly: true,
};

function protocolWith(busy: object, implementations?: object) {
  return protocol({ ...OPTIONS, node: chartWith(busy, implementations) });
}

function errorOf(run: () => unknown): string {
  try {
    run();
  } catch (error) {
    return String(withHint(error));
  }
  return 'no error';
}

type Place = readonly [place: string, kind: string, config: (name: string) => object];

const SPELLINGS: Record<string, readonly [right: string, wrong: string]> = {
  action: ['count', 'cuont'],
  guard: ['isReady', 'isready'],
  actor: ['worker', 'wroker'],
  delay: ['timeout', 'timout'],
};
const inner = { states: { inner: {} } };

const IN_THE_CONFIG: readonly Place[] = [
  ['entry', 'action', (name) => ({ entry: ['count', name] })],
  ['exit', 'action', (name) => ({ exit: { type: name, params: 1 } })],
  ['a transition', 'action', (name) => ({ on: { never: [{ guard: () => false }, { actions: name }] } })],
  ['a wildcard', 'action', (name) => ({ on: { '*': { actions: name } } })],
  ['always', 'action', (name) => ({ always: { guard: () => false, actions: name } })],
  ['after', 'action', (name) => ({ after: { 5: { actions: name } } })],
  ['initial', 'action', (name) => ({ initial: { target: 'inner', actions: name }, ...inner })],
  ['onDone of a state', 'action', (name) => ({ onDone: { actions: name }, initial: 'inner', ...inner })],
  ['onError', 'action', (name) => ({ invoke: { src: 'worker', onError: { actions: name } } })],
  ['onSnapshot', 'action', (name) => ({ invoke: { src: 'worker', onSnapshot: { actions: name } } })],
  ['a transition', 'guard', (name) => ({ on: { never: { guard: { type: name } } } })],
  ['and(not())', 'guard', (name) => ({ on: { never: { guard: and([() => false, not(name)]) } } })],
  ['invoke', 'actor', (name) => ({ invoke: [{ src: worker }, { src: name }] })],
  ['spawnChild', 'actor', (name) => ({ exit: spawnChild(name) })],
  ['after', 'delay', (name) => ({ after: { [name]: {} } })],
  ['raise', 'delay', (name) => ({ exit: raise(tick, { delay: name as never }) })],
  ['sendTo', 'delay', (name) => ({ exit: sendTo('worker', tick, { delay: name as never }) })],
];

type Collect = Parameters<
  typeof enqueueActions<
    object,
    AnyEventObject,
    undefined,
    AnyEventObject,
    ProvidedActor,
    ParameterizedObject,
    ParameterizedObject,
    string
  >
>[0];
const enqueued = (collect: Collect) => ({ entry: enqueueActions(collect) });

const IN_A_FUNCTION: readonly Place[] = [
  ['enqueue', 'action', (name) => enqueued(({ enqueue }) => enqueue(name))],
  ['check', 'guard', (name) => enqueued(({ check }) => check(name))],
  ['enqueue.spawnChild', 'actor', (name) => enqueued(({ enqueue }) => enqueue.spawnChild(name))],
  ['spawn', 'actor', (name) => ({ entry: assign({ child: ({ spawn }) => spawn(name) }) })],
  ['enqueue.raise', 'delay', (name) => enqueued(({ enqueue }) => enqueue.raise(tick, { delay: name }))],
  [
    'a machine that a function spawns',
    'action',
    (name) => enqueued(({ enqueue }) => enqueue.spawnChild(chartWith({ exit: name }))),
  ],
];

describe.each(IN_THE_CONFIG)('in %s, a misspelt %s', (_place, kind, config) => {
  const [right, wrong] = SPELLINGS[kind]!;

  it('is refused with its state and the nearest name, although no run may reach it', () => {
    expect(errorOf(() => check(protocolWith(config(wrong))))).toContain(
      `the state "busy" of the chart "job" names the ${kind} "${wrong}", which has no implementation; the nearest known name is "${right}"`,
    );
    expect(check(protocolWith(config(right))).verdict).toBe('holds');
  });
});

describe.each(IN_A_FUNCTION)('in %s, a misspelt %s', (_place, kind, config) => {
  const [right, wrong] = SPELLINGS[kind]!;

  it('fails the step that uses it', () => {
    const problem = `names the ${kind} "${wrong}", which has no implementation; the nearest known name is "${right}"`;
    expect(errorOf(() => simulate(protocolWith(config(wrong)), { seeds: 1 })).replace(/\s+/g, ' ')).toContain(
      problem,
    );
    expect(JSON.stringify(check(protocolWith(config(wrong))))).toContain(
      JSON.stringify(problem).slice(1, -1),
    );
    expect(check(protocolWith(config(right))).verdict).toBe('holds');
  });
});

it.each([
  ['a guard that combines others', { guards: { isReady: not('isBusy') } }, 'the guard "isReady" of'],
  ['an action that spawns', { actions: { count: spawnChild('helper') } }, 'the action "count" of'],
  ['a child machine', { actors: { worker: worker.provide({ guards: { a: not('b') } }) } }, 'chart "worker"'],
])('an unknown name in %s is refused', (_what, implementations, place) => {
  expect(() => check(protocolWith({}, implementations))).toThrow(place);
});

it.each([
  ['entery', 'entry', { entery: 'count' }],
  ['gaurd', 'guard', { on: { go: [{ gaurd: 'isReady', target: 'idle' }] } }],
  ['action', 'actions', { after: { 5: { action: 'count' } } }],
  ['ondone', 'onDone', { invoke: { src: 'worker', ondone: 'idle' } }],
])('the field "%s" is refused, and "%s" is suggested', (wrong, right, config) => {
  expect(errorOf(() => check(protocolWith(config)))).toContain(
    `the state "busy" of the chart "job" has the field "${wrong}", which XState ignores; the nearest known field is "${right}"`,
  );
});

it('the charts of roles, the client and the model are checked, by every function that runs a protocol', async () => {
  const [right, wrong] = [chartWith({}), chartWith({ entry: 'cuont' })];
  const operations = [{ type: 'go' }] as never;
  const protocols = [
    protocol({ roles: { a: { node: right }, b: { node: wrong } }, workload: 'echo' }),
    protocol({ node: right, client: wrong, workload: 'echo' }),
    protocol({ node: right, workload: { model: wrong, operations } }),
  ];
  for (const one of protocols) {
    expect(() => check(one)).toThrow('"cuont"');
    expect(() => simulate(one)).toThrow('"cuont"');
    await expect((async () => startTestCluster(one))()).rejects.toThrow('"cuont"');
  }
});

it('a machine that has run as a node keeps the behavior of XState elsewhere', () => {
  const checked = protocolWith(enqueued(({ enqueue }) => enqueue('providedLater')));
  check(checked);
  const actor = createActor(checked.roles[0]!.node).start();
  actor.send({ type: 'go' });
  expect(actor.getSnapshot()).toMatchObject({ status: 'active', value: 'busy' });
});

it('a request that no state handles is listed as not checked, with the nearest event', () => {
  const misspelt = protocol({ ...OPTIONS, node: chartWith({}), requests: [['n1', { type: 'og' }]] as never });
  const gap = 'the request "og", for which no state has a transition (the nearest event is "go")';
  expect(check(misspelt).text).toContain(gap);
  expect(simulate(misspelt, { seeds: 1 })).toContain(gap);
});

it('a state that is never reached comes with the message that no state handles', () => {
  const node = chartWith({ entry: send('n2', { type: 'aks' }), on: { ask: 'idle' } });
  const { text } = check(protocol({ ...OPTIONS, node, properties: [sometimes('a reply', () => false)] }));
  expect(text).toContain('No state handles the message "aks".\n  No run takes the transition "busy: ask".');
});

describe('matches() in a property', () => {
  const asking = (value: StateValue) =>
    protocol({
      ...OPTIONS,
      roles: { a: { node: chartWith({ initial: 'inner', ...inner }) }, b: { node: worker } },
      properties: [
        always('holds', (nodes) => Object.values(nodes).every((one) => !one.matches(value as never) || true)),
      ],
    });

  it.each(['bsy', 'busy.iner', 'inner', { busy: 'iner' }])('throws for %j, which no chart has', (value) => {
    const problem = `matches() got ${JSON.stringify(value)}, and no chart has that state; the nearest state is`;
    expect(() => check(asking(value))).toThrow(problem);
    expect(() => simulate(asking(value), { seeds: 1 })).toThrow(problem);
  });

  it.each(['busy', 'busy.inner', { busy: 'inner' }, { busy: {} }])(
    'takes %j, which another role has',
    (value) => {
      expect(check(asking(value)).verdict).toBe('holds');
    },
  );
});

it('hasTag() in a property throws for a tag that no chart has', () => {
  const asking = (tag: string) =>
    protocol({
      ...OPTIONS,
      node: chartWith({ tags: 'working' }),
      properties: [always('nobody works', (nodes) => Object.values(nodes).every((one) => !one.hasTag(tag)))],
    });
  expect(() => check(asking('wroking'))).toThrow('no chart has that tag; the nearest tag is "working"');
  expect(check(asking('working')).verdict).toBe('violated');
});

it('stateIn() of a state that no chart has is refused', () => {
  const testing = (state: string) =>
    protocolWith({ on: { go: { guard: not(stateIn(state)), target: 'idle' } } });
  expect(errorOf(() => check(testing('bsy')))).toContain(
    'stateIn() got "bsy", and no chart has that state; the nearest state is "busy"',
  );
  for (const state of ['busy', '#job.busy']) expect(check(testing(state)).verdict).toBe('holds');
});

it('an unknown type of a state is refused', () => {
  expect(errorOf(() => check(protocolWith({ type: 'finall' })))).toContain(
    'has the type "finall", which XState does not know; the nearest known type is "final"',
  );
});

it('a request that a state ignores on purpose is no typing error', () => {
  const requests = [['n1', { type: 'ping' }]] as never;
  expect(check(protocol({ ...OPTIONS, node: chartWith({ on: { ping: {} } }), requests })).verdict).toBe(
    'holds',
  );
});
