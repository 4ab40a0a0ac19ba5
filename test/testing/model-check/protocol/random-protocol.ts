import {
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
  type NodeSnapshots,
  type ProtocolDefinition,
  protocol,
  rpc,
  send,
} from '../../../../src/maelstrom/protocol/index.ts';
import { Prng } from '../../../../src/util/prng.ts';

/** Each variant but the first makes one further assumption, and sometimes the others, too. */
export const VARIANTS = ['plain', 'within', 'synchronous', 'losses', 'crash of a sender'] as const;

function drawAssumptions(seed: number, variant: (typeof VARIANTS)[number]) {
  const prng = new Prng(seed ^ 0xa55);
  const has = (name: typeof variant) => variant === name || (variant !== 'plain' && prng.chance(0.25));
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
    crashes: variant === 'crash of a sender' || (variant !== 'plain' && prng.chance(0.3)) ? 1 : 0,
  };
}

/** A random protocol with history, timers, random numbers, a child and a call to a service, under random assumptions. */
export function generateProtocol(seed: number, variant: (typeof VARIANTS)[number] = 'plain') {
  const prng = new Prng(seed);
  const { within, synchronous, losses, crashes } = drawAssumptions(seed, variant);
  const nodes = ['n1', 'n2', 'n3'].slice(0, prng.pick([2, 2, 3]));
  const network = {
    lossy: prng.chance(0.6),
    ...prng.pick([{}, {}, { duplicating: false }, { ordered: true }]),
    ...(synchronous && { synchronous }),
    // With duplicates, only a run without faults could show a loss.
    ...(losses !== undefined && { duplicating: false }),
    ...(variant === 'crash of a sender' && { lossy: false, duplicating: false, ordered: seed % 2 === 0 }),
  };
  // A queue must stay below the checker's bound on equal messages, which the reference does not have.
  const cost = network.lossy && Object.keys(network).length === 1 ? 0 : 1;

  function createAction(): object {
    const [type, field] = [prng.pick(['p', 'q']), prng.pick(['x', 'y'])];
    const distance = prng.pick([0, 1, 1, 1, 2]);
    const sends = enqueueActions(({ context, enqueue }) => {
      if (context.budget === 0) return;
      enqueue.assign({ budget: context.budget - cost });
      const dest = nodes[(context.index + distance) % nodes.length] as string;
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
    enqueue(send(nodes[(context.index + 1) % nodes.length] as string, { type: 'q', value: context.x }));
  });
  const node = createMachine({
    entry: reportRestart,
    context: ({ input }: { input: { id: string; stored: object } }) => ({
      index: nodes.indexOf(input.id),
      x: 0,
      y: 0,
      budget: 2,
      ...input.stored,
    }),
    invoke: prng.chance(0.15) ? call : [],
    initial: 'a',
    states: {
      a: createState('a'),
      b: {
        initial: 'b1',
        states: { b1: createState('b1'), b2: createState('b2'), history: { id: 'history', type: 'history' } },
      },
      c: { ...createState('c'), invoke: { id: 'child', src: child, onDone: createEdge(['#a', '#b2']) } },
    },
  } as never);
  const definition = protocol({
    node,
    durable: ['x', 'budget'],
    requests: Array.from({ length: 1 + prng.below(2) }, () => [prng.pick(nodes), { type: 'go' }]),
    network,
    failures: prng.pick(['crash-recovery', 'crash-stop'] as const),
    ...(within && { within }),
    properties: [always('nothing', () => true)],
  });
  const bounds = {
    nodes: nodes.length,
    crashes: Math.max(crashes, prng.pick([0, 0, 1])),
    ...(losses !== undefined && { losses }),
    timeouts: prng.pick([1, 2, Number.POSITIVE_INFINITY]),
  };
  return { definition, nodes, bounds, prng, seed };
}

/** What the properties of the tests see of a node. */
export function viewOf({ value, context: { x, y }, children }: AnyMachineSnapshot): string {
  return JSON.stringify([value, x, y, children.child?.getSnapshot().value]);
}
