import { type AnyEventObject, createMachine, enqueueActions, type MachineContext, sendParent } from 'xstate';
import { complete, reply, rpc } from '../../../../src/core/maelstrom/protocol/index.ts';
import { Prng } from '../../../../src/core/util/prng.ts';

/**
 * Random services: a server with a lock, a bounded queue or a register, proxies in front of it, and a client chart.
 * Each part may have a flaw that makes operations hang.
 */

/** All timers run for a multiple of this time. */
export const TICK_MS = 1000;

type Args = { context: MachineContext; event: AnyEventObject };
type Data = string | number | null;
type Send = (dest: string, body: object) => void;

/** A sequential object. `apply` returns null if the operation blocks. */
export type Specification = {
  readonly initial: Data;
  apply(
    data: Data,
    type: string,
    client: string,
  ): { readonly data: Data; readonly result: AnyEventObject } | null;
  /** The types that a client may send after this reply. */
  allows(last: AnyEventObject | undefined): readonly string[];
  readonly types: readonly [string, string];
  readonly scripts: readonly (readonly (readonly string[])[])[];
};

const ok = (data: Data, type: string, fields = {}) => ({ data, result: { type: `${type}_ok`, ...fields } });

const SPECIFICATIONS: { readonly [name: string]: Specification } = {
  lock: {
    initial: null,
    apply(holder, type, client) {
      if (type === 'release') return ok(holder === client ? null : holder, type);
      return holder === null ? ok(client, type) : null;
    },
    allows: (last) => [last?.type === 'acquire_ok' ? 'release' : 'acquire'],
    types: ['acquire', 'release'],
    scripts: [[['acquire', 'release']], [['acquire'], ['acquire']], [['acquire', 'release'], ['acquire']]],
  },
  queue: {
    initial: 0,
    apply(size, type) {
      if (type === 'put') return size === 1 ? null : ok(1, type);
      return size === 0 ? null : ok(0, type);
    },
    allows: () => ['put', 'take'],
    types: ['put', 'take'],
    scripts: [[['put', 'take']], [['put'], ['take']], [['put'], ['put']], [['take']]],
  },
  register: {
    initial: 0,
    apply: (value, type) => (type === 'set' ? ok(1, type) : ok(value, type, { value })),
    allows: () => ['set', 'get'],
    types: ['set', 'get'],
    scripts: [[['set', 'get']], [['set'], ['get']]],
  },
};

function act(body: (context: MachineContext, event: AnyEventObject, send: Send) => object | undefined) {
  return enqueueActions(({ context, event, enqueue }) => {
    const send: Send = (dest, message) =>
      enqueue.emit({ type: 'send', dest, body: message } as AnyEventObject);
    const changed = body(context, event as AnyEventObject, send);
    if (changed !== undefined) enqueue.assign(changed);
  });
}

function createModel({ initial, apply, types }: Specification) {
  const serve = enqueueActions(({ context, event, enqueue }) => {
    const step = apply(context.data, event.type, (event as AnyEventObject).src);
    if (step === null) return;
    enqueue.assign({ data: step.data });
    enqueue(reply(step.result));
  });
  const on = Object.fromEntries(types.map((type) => [type, { actions: serve }]));
  return createMachine({ context: { data: initial }, on } as object);
}

const FLAWS = [
  'no effect',
  'no wakeup',
  'no second reply',
  'deaf after a restart',
  'deaf in a state',
] as const;

function createServer({ initial, apply, types }: Specification, prng: Prng) {
  const flaw = prng.chance(0.5) ? prng.pick(FLAWS) : null;
  const [flawedType, hasQueue] = [prng.pick(types), prng.chance(0.5)];
  const onOperation = act((context, { src, msg_id: id = null, client, seq, op }, send) => {
    let { data, latest, waiting } = context;
    const respond = (to: MachineContext, result: object) =>
      send(to.src, {
        type: 'result',
        client: to.client,
        seq: to.seq,
        result,
        ...(to.id && { in_reply_to: to.id }),
      });
    const execute = (call: MachineContext) => {
      const step = apply(data, call.op, call.client);
      if (step === null) return false;
      if (flaw !== 'no effect' || call.op !== types[1]) data = step.data;
      latest = { ...latest, [call.client]: { seq: call.seq, result: step.result } };
      waiting = waiting.filter((one: MachineContext) => one.client !== call.client);
      respond(call, step.result);
      return true;
    };
    const call = { src, id, client, seq, op };
    if (seq <= latest[client]?.seq) {
      if (seq === latest[client].seq && flaw !== 'no second reply') respond(call, latest[client].result);
      return;
    }
    const isDeaf =
      flaw === 'deaf after a restart' ? context.hasRestarted : flaw === 'deaf in a state' && data !== initial;
    if (isDeaf && op === flawedType) return;
    if (execute(call)) {
      if (flaw !== 'no wakeup') waiting.some(execute);
    } else if (hasQueue) waiting = [...waiting.filter((one: MachineContext) => one.client !== client), call];
    return { data, waiting, latest: Object.fromEntries(Object.entries(latest).sort()) };
  });
  return createMachine({
    context: ({ input: { stored } }: MachineContext) => ({
      data: initial,
      latest: {},
      waiting: [],
      ...stored,
      hasRestarted: 'data' in stored,
    }),
    on: { op: { actions: onOperation } },
  } as object);
}

const toServer = ({ client, seq, op }: AnyEventObject) => ({ type: 'op', client, seq, op });
const toClient = ({ client, seq, result }: AnyEventObject) => ({ type: 'result', client, seq, result });

/** It forwards each message at once, after a child's timer, or through one call at a time. */
function createProxy(style: string, prng: Prng) {
  const result = { actions: act((_, event, send) => void send(event.client, toClient(event))) };
  const forward = { actions: act((_, event, send) => void send('n1', toServer(event))) };
  if (style === 'forwards') return createMachine({ on: { op: forward, result } } as object);
  const child = createMachine({
    context: ({ input }: MachineContext) => input,
    after: { [TICK_MS]: { actions: sendParent(({ context }: Args) => ({ ...context, type: 'due' })) } },
  } as object);
  const delaying = {
    invoke: { id: 'child', src: child, input: ({ event }: Args) => toServer(event) },
    on: { due: { ...forward, target: 'idle' } },
  };
  const calling = {
    invoke: {
      id: 'call',
      src: rpc,
      input: ({ event }: Args) => ({ dest: 'n1', body: toServer(event) }),
      onDone: {
        target: 'idle',
        actions: act((_, { output }, send) => void send(output.client, toClient(output))),
      },
    },
    ...(prng.chance(0.5) && { after: { [TICK_MS]: 'idle' } }),
  };
  return createMachine({
    on: { result },
    initial: 'idle',
    states: { idle: { on: { op: 'busy' } }, busy: style === 'delays' ? delaying : calling },
  } as object);
}

function createClient(targets: readonly string[], afterTimeout: string) {
  const ask = act(
    ({ id, seq, op, turn }, _, send) => void send(targets[turn]!, { type: 'op', client: id, seq, op }),
  );
  const next = act(({ turn }) => ({ turn: (turn + 1) % targets.length }));
  const timeouts: { readonly [name: string]: object } = {
    retries: { target: 'busy', reenter: true },
    moves: { target: 'busy', reenter: true, actions: next },
    'gives up': { target: 'idle', actions: [next, complete({ type: 'error', code: 0 })] },
  };
  const timeout = timeouts[afterTimeout];
  return createMachine({
    context: ({ input: { id } }: MachineContext) => ({ id, seq: 0, op: null, turn: 0 }),
    initial: 'idle',
    states: {
      idle: {
        on: {
          operation: {
            target: 'busy',
            actions: act(({ seq }, { request }) => ({ seq: seq + 1, op: request.type })),
          },
        },
      },
      busy: {
        entry: ask,
        on: {
          result: {
            guard: ({ context, event }: Args) => event.seq === context.seq,
            target: 'idle',
            actions: complete(({ event }: Args) => event.result),
          },
        },
        ...(timeout && { after: { [3 * TICK_MS]: timeout } }),
      },
    },
  } as object);
}

export type Service = ReturnType<typeof drawService>;

/** The options of `protocol` and of `check` for a seed, and the specification behind the model. */
export function drawService(seed: number) {
  const prng = new Prng(seed);
  const kind = prng.pick(['lock', 'lock', 'queue', 'queue', 'register']);
  const specification = SPECIFICATIONS[kind]!;
  const links = prng.pick(['duplicating', 'once', 'ordered']);
  const proxies = ['n2', 'n3'].slice(0, prng.pick([1, 2]));
  const scripts = prng.pick(specification.scripts);
  // A proxy that takes one request at a time can starve a client, which then depends on the schedule.
  const styles =
    scripts.length > 1 || kind !== 'register'
      ? []
      : links === 'duplicating'
        ? ['delays']
        : ['delays', 'calls'];
  const style = prng.pick([...styles, ...styles, 'forwards']);
  const targets = prng.pick([['n1'], proxies, proxies, [...proxies, 'n1']]);
  const afterTimeout = prng.pick(['waits', 'retries', 'retries', 'moves', 'moves', 'moves', 'gives up']);
  const tolerates = prng.pick([0, 1]);
  const operations = specification.types.map(
    (type) =>
      ({ replies }: { readonly replies: readonly AnyEventObject[] }) =>
        specification.allows(replies.at(-1)).includes(type) ? { type } : null,
  );
  const options = {
    roles: {
      server: {
        node: createServer(specification, prng),
        durable: prng.pick([
          ['data', 'latest'],
          ['data', 'latest', 'waiting'],
          ['data', 'latest', 'waiting'],
          ['data'],
        ]),
        failures: prng.pick(['none', 'crash-recovery', 'crash-recovery', 'crash-stop']),
      },
      proxy: {
        node: createProxy(style, prng),
        count: proxies.length,
        durable: [] as string[],
        failures: prng.pick(['none', 'crash-recovery', 'crash-stop']),
        tolerates,
      },
    },
    client: createClient(targets, afterTimeout),
    workload: { model: createModel(specification), operations },
    requests: scripts.map((script) => script.map((type) => ['n1', { type }] as const)),
    network: { lossy: prng.chance(0.5), duplicating: links === 'duplicating', ordered: links === 'ordered' },
    safetyOnly: tolerates === 0 && prng.chance(0.1),
    assuming: prng.chance(0.2)
      ? (_: unknown, { down }: { down: readonly string[] }) => !down.includes('n2')
      : null,
  };
  const bounds = { crashes: prng.pick([0, 1]), timeouts: scripts.length > 1 ? 0 : prng.pick([0, 1]) };
  return { kind, specification, nodes: ['n1', ...proxies], options, bounds };
}
