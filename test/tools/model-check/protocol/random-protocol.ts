import {
  type AnyEventObject,
  type AnyMachineSnapshot,
  assign,
  cancel,
  createMachine,
  enqueueActions,
  raise,
  sendParent,
} from 'xstate';
import {
  always,
  type ClusterStatus,
  complete,
  type NodeSnapshots,
  type ProtocolDefinition,
  protocol,
  reply,
  rpc,
  send,
} from '../../../../src/core/maelstrom/protocol/index.ts';
import { Prng } from '../../../../src/core/util/prng.ts';

/** The variants after the first stress one assumption or one option each. "all features" draws the others independently. */
export const VARIANTS = [
  'plain',
  'within',
  'synchronous',
  'losses',
  'crash of a sender',
  'all features',
  'roles',
  'client charts',
] as const;

function drawAssumptions(seed: number, variant: (typeof VARIANTS)[number]) {
  const prng = new Prng(seed ^ 0xa55);
  const has = (name: typeof variant) =>
    variant === name || (variant !== 'plain' && prng.chance(variant === 'all features' ? 0.45 : 0.25));
  const countOnes = (nodes: NodeSnapshots, field: string) =>
    Object.values(nodes).filter(({ context }) => context[field] === 1).length;
  const constraints: ProtocolDefinition['within'][] = [
    (nodes) => countOnes(nodes, 'x') < 2,
    (nodes) => countOnes(nodes, 'y') <= countOnes(nodes, 'x'),
    // This one reads its second field late.
    (nodes) => countOnes(nodes, 'x') === 0 || countOnes(nodes, 'y') === 0,
    (nodes) => Object.values(nodes).filter(({ value }) => value !== 'a').length < 2,
    (nodes, { down }) => down.length === 0 || countOnes(nodes, 'x') > 0,
  ];
  return {
    within: (has('within') ? prng.pick(constraints) : null) ?? undefined,
    synchronous: has('synchronous'),
    losses: has('losses') ? prng.pick([0, 1, 1, 2]) : undefined,
    crashes:
      variant === 'crash of a sender' || variant === 'roles' || (variant !== 'plain' && prng.chance(0.3))
        ? 1
        : 0,
  };
}

/** What clients do beyond one request without a reply, and the other features that only some variants have. */
function drawExtras(seed: number, variant: (typeof VARIANTS)[number]) {
  const prng = new Prng(seed ^ 0xc11e);
  const hasAny = ['all features', 'roles', 'client charts'].includes(variant);
  const has = (share = 0.5) => hasAny && prng.chance(share);
  return {
    /** The properties read `history`. */
    history: has(),
    /** A client computes a request from an earlier reply. */
    sequence: has(),
    /** More equal messages are in flight than the search allows at first. */
    burst: has(0.35) && variant === 'all features',
    workload: has(),
    randomStart: has(0.35),
    volatile: has(),
    secondCrash: has(0.3),
  };
}

function drawRequests(
  prng: Prng,
  nodes: string[],
  { sequence, burst, workload }: ReturnType<typeof drawExtras>,
) {
  const generate = (id: number) => [prng.pick(nodes), { type: 'generate', id }];
  const go = [prng.pick(nodes), ({ id }: AnyEventObject) => ({ type: 'go', value: 1 - id.x })];
  return [
    ...(sequence ? [[generate(1), go]] : []),
    ...(sequence || burst ? [] : [[prng.pick(nodes), { type: 'go' }]]),
    ...(burst ? [[3, 1].map((copies) => ['n1', { type: 'add', copies }])] : []),
    ...(workload || (burst && !sequence) ? [['n2', { type: 'generate', id: 2 }]] : []),
  ];
}

/** It shows the state of a node. Only the id of the request makes it unique. */
function createId({
  context: { x, count },
  event,
}: {
  context: AnyMachineSnapshot['context'];
  event: AnyEventObject;
}) {
  return event.id === undefined ? { x } : { x, count, request: event.id };
}

/** A client that may repeat a request once, and then gives up. It may complete `go` as soon as it has sent it. */
function createClient(prng: Prng) {
  const ask = send(
    ({ context }) => context.node,
    ({ context }) => ({ ...context.request, msg_id: context.serial }),
  );
  const begin = [
    assign(({ context, event: { node, request } }) => ({ node, request, serial: context.serial + 1 })),
    ask,
  ];
  const giveUp = { target: '#idle', actions: complete({ type: 'error', code: 0 }) };
  const retry = { target: 'again', actions: ask };
  return createMachine({
    context: { node: null, request: null, serial: 0 },
    initial: 'idle',
    states: {
      idle: {
        id: 'idle',
        on: {
          operation: [
            {
              guard: ({ event }: { event: AnyEventObject }) => event.request.type === 'go',
              actions: [...begin, complete({ type: 'go_ok' })],
            },
            { target: 'busy', actions: begin },
          ],
        },
      },
      busy: {
        on: {
          generate_ok: {
            guard: ({ context, event }: AnyMachineSnapshot & { event: AnyEventObject }) =>
              event.in_reply_to === context.serial,
            target: 'idle',
            actions: complete(({ event }: { event: AnyEventObject }) => event),
          },
        },
        initial: 'first',
        states: {
          first: { after: { [1 + prng.below(2)]: prng.pick([retry, giveUp]) } },
          again: { after: { 1: giveUp } },
        },
      },
    },
  } as never);
}

const REQUEST_HANDLERS = {
  generate: {
    actions: reply((args: Parameters<typeof createId>[0]) => ({ type: 'generate_ok', id: createId(args) })),
  },
  add: {
    actions: [
      send(({ event }: { event: AnyEventObject }) => Array(event.copies).fill('n2'), { type: 'added' }),
      reply({ type: 'add_ok' }),
    ],
  },
  added: { actions: assign({ count: ({ context }) => Math.min(4, context.count + 1) }) },
};

/** A random protocol with history, timers, random numbers, a child and a call to a service, under random assumptions. */
export function generateProtocol(seed: number, variant: (typeof VARIANTS)[number] = 'plain') {
  const prng = new Prng(seed);
  const { within, synchronous, losses, crashes } = drawAssumptions(seed, variant);
  const extras = drawExtras(seed, variant);
  const isFull = variant === 'all features' || variant === 'client charts';
  const nodes = ['n1', 'n2', 'n3'].slice(0, isFull ? 2 : prng.pick([2, 2, 3]));
  const network = {
    lossy: prng.chance(0.6),
    ...prng.pick([{}, {}, { duplicating: false }, { ordered: true }]),
    ...(synchronous && { synchronous }),
    // With duplicates, only a run without faults could show a loss.
    ...(losses !== undefined && !isFull && { duplicating: false }),
    ...(variant === 'crash of a sender' && { lossy: false, duplicating: false, ordered: seed % 2 === 0 }),
  };
  // Without duplicates, a chart that sends for ever has endless states.
  const cost = network.lossy && losses === undefined && Object.keys(network).length === 1 ? 0 : 1;

  function createAction(): object {
    const [type, field] = [prng.pick(['p', 'q']), prng.pick(['x', 'y'])];
    const distance = prng.pick([0, 1, 1, 1, 2]);
    const sends = enqueueActions(({ context, enqueue }) => {
      if (context.budget === 0) return;
      enqueue.assign({ budget: context.budget - cost });
      const dest = nodes[(context.index + distance) % nodes.length]!;
      enqueue(send(dest, { type, value: context[field] }));
      if ('ordered' in network && network.ordered)
        enqueue(send(dest, { type: type === 'p' ? 'q' : 'p', value: 1 - context[field] }));
    });
    return prng.pick<object>([
      ...Array(4).fill(sends),
      assign(({ event }) => ({ [field]: event.value ?? 1 })),
      assign(({ context }) => ({ [field]: 1 - context[field] })),
      prng.pick([raise({ type }, { id: 'tick', delay: 1 + prng.below(3) }), cancel('tick')]),
      prng.pick([sends, assign(() => ({ [field]: Math.round(Math.random()) }))]),
    ]);
  }

  function createEdge(targets = [undefined, undefined, '#a', '#b1', '#b2', '#history', '#c']) {
    const [field, value] = [prng.pick(['x', 'y', 'index']), prng.below(2)];
    const guard = ({ context }: AnyMachineSnapshot) => context[field] === value;
    const actions = Array.from({ length: 1 + prng.below(2) }, createAction);
    return { target: targets[prng.below(targets.length)], actions, ...(prng.chance(0.3) && { guard }) };
  }

  function createState(id: string) {
    const types = ['go', 'p', 'q'].filter((type) => type === 'go' || prng.chance(0.7));
    const after = prng.chance(0.25) ? { [1 + prng.below(3)]: createEdge() } : {};
    return { id, after, on: Object.fromEntries(types.map((type) => [type, createEdge()])) };
  }

  const child = createMachine({
    initial: 'first',
    states: {
      first: { after: { 1: { target: 'second', actions: sendParent({ type: 'q' }) } } },
      second: { after: { 2: 'done' } },
      done: { type: 'final' },
    },
  });
  const call = {
    src: rpc,
    input: { dest: 'lin-tso', body: { type: 'ts' } },
    onDone: { actions: assign(({ event }) => ({ y: event.output.ts % 2 })) },
  };
  // A message after a restart arrives behind those that the crash has not lost.
  const reportRestart = enqueueActions(({ context, event, enqueue }) => {
    if (variant !== 'crash of a sender' || !('budget' in Object(event).input.stored)) return;
    enqueue(send(nodes[(context.index + 1) % nodes.length]!, { type: 'q', value: context.x }));
  });
  const createNode = () =>
    createMachine({
      entry: reportRestart,
      on: REQUEST_HANDLERS,
      context: ({ input }: { input: { id: string; stored: object } }) => ({
        index: nodes.indexOf(input.id),
        x: 0,
        y: extras.randomStart ? Math.floor(Math.random() * 2) : 0,
        count: 0,
        budget: isFull ? 1 : 2,
        ...input.stored,
      }),
      invoke: prng.chance(0.15) ? call : [],
      initial: 'a',
      states: {
        a: createState('a'),
        b: {
          initial: 'b1',
          states: {
            b1: createState('b1'),
            b2: createState('b2'),
            history: { id: 'history', type: 'history' },
          },
        },
        c: { ...createState('c'), invoke: { id: 'child', src: child, onDone: createEdge(['#a', '#b2']) } },
      },
    } as never);
  const node = createNode();
  const hasRoles = variant === 'roles' || (variant === 'client charts' && seed % 2 === 1);
  const [first, second] = hasRoles ? prng.shuffled(['crash-recovery', 'crash-stop', 'none']) : [];
  const durable = extras.volatile ? ['budget'] : ['x', 'budget'];
  const definition = protocol({
    ...(hasRoles
      ? {
          roles: {
            first: { node, durable, failures: first },
            second: { node: createNode(), durable: ['y', 'budget'], failures: second },
          },
        }
      : { node, durable }),
    ...(variant === 'client charts' && { client: createClient(prng) }),
    ...(extras.workload && { workload: 'unique-ids' }),
    requests:
      isFull || extras.workload
        ? drawRequests(prng, nodes, extras)
        : Array.from({ length: 1 + prng.below(2) }, () => [prng.pick(nodes), { type: 'go' }]),
    network,
    failures: prng.pick(['crash-recovery', 'crash-stop'] as const),
    ...(within && { within }),
    properties: [always('nothing', () => true)],
  } as never);
  const bounds = {
    nodes: nodes.length,
    crashes: Math.max(crashes, prng.pick([0, 0, 1]), extras.secondCrash ? 2 : 0),
    ...(losses !== undefined && { losses }),
    timeouts: prng.pick([1, 2, Number.POSITIVE_INFINITY]),
  };
  return { definition, nodes, bounds, prng, seed, extras };
}

/** Whether a protocol has each feature of `protocol()` and of the bounds. */
export function listFeatures({ definition, bounds, extras }: ReturnType<typeof generateProtocol>) {
  const { secondCrash: _, ...features } = extras;
  return {
    ...features,
    ...definition.network,
    within: definition.within !== null,
    crashStop: bounds.crashes > 0 && definition.roles[0]!.failures === 'crash-stop',
    crashRecovery: bounds.crashes > 0 && definition.roles[0]!.failures === 'crash-recovery',
    losses: Boolean(bounds.losses),
    timeouts: Number.isFinite(bounds.timeouts),
  };
}

/** A history without its times: each call with its reply, and the calls that ended before it began. */
export function viewOfHistory(history: ClusterStatus['history']): string {
  const calls = history.toSorted((a, b) => a.client.localeCompare(b.client) || a.start - b.start);
  const views = calls.map(({ client, node, request, reply, start }) => [
    [client, node, request.value, reply?.type, reply?.id],
    calls.flatMap(({ end }, index) => (end < start ? index : [])),
  ]);
  return JSON.stringify(views);
}

/** What the properties of the tests see of a node. */
export function viewOf({ value, context: { x, y, count }, children }: AnyMachineSnapshot): string {
  return JSON.stringify([value, x, y, count, children.child?.getSnapshot().value]);
}
