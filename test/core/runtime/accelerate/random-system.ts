import type * as XState from 'xstate';
import type { Tape } from './tape.ts';

/** Random machines with children, timers, promises, callbacks, observables, refs in events and values that are no JSON. */

export const EVENTS = ['A', 'B', 'C', 'D'] as const;

// biome-ignore lint/suspicious/noExplicitAny: the machines are made at run time.
type Any = any;

/** The outside world of one copy of a machine: the work that is open, by labels that both copies give alike. */
export class World {
  /** For each attempt of a promise that was aborted, a function with which it still sends to its parent and siblings. */
  readonly abandoned: (() => void)[] = [];
  /** While this is true, the root throws on most events. */
  hasBug = false;
  readonly open = new Map<
    string,
    { readonly end: (value: unknown, isError: boolean) => void; readonly got: string[] }
  >();
  /** What each callback has received, in all its starts. */
  readonly received = new Map<string, string[]>();

  begin(label: string, end: (value: unknown, isError: boolean) => void): { got: string[]; close(): void } {
    const got = this.received.get(label) ?? [];
    const entry = { end, got };
    this.received.set(label, got);
    this.open.set(label, entry);
    return { got, close: () => void (this.open.get(label) === entry && this.open.delete(label)) };
  }
}

/** A promise is retried after this time. */
export const TIMEOUT_MS = 100_000;

/** One release of the code. Only child machines differ between releases. */
export type Build = {
  /** Each migration adds 1 to `context.version`, so that field shows a missed or repeated migration. */
  readonly version: number;
  readonly change?: 'lacks children' | 'migrates to the end';
};

export class Point {
  x: number;

  constructor(x: number) {
    this.x = x;
  }
}

export const VALUES: readonly (() => unknown)[] = [
  () => 1,
  () => undefined,
  () => new Date(5),
  () => new Map([[{ a: 1 }, new Set([2n])]]),
  () => [Number.NaN, -0, Number.NEGATIVE_INFINITY, undefined],
  () => Object.assign(new TypeError('odd', { cause: 7 }), { status: 503 }),
  () => new Point(3),
  () => [Uint8Array.of(1, 2), new Set([Float32Array.of(0.5)])],
  () => JSON.parse('{"__proto__": 1}'),
  () => {
    const ring: Any = { list: [] };
    ring.list.push(ring, ring.list);
    return ring;
  },
];

/**
 * The same tape gives the same machine.
 * @param widths how many further children the machines of each depth spawn when they start
 */
export function randomSystem(
  x: typeof XState,
  tape: Tape,
  world: World,
  widths: readonly number[] = [],
  build: Build = { version: 0 },
  depth = 0,
): XState.AnyStateMachine {
  const children = Array.from({ length: depth < 2 ? 1 + tape.below(2) : 0 }, () =>
    randomSystem(x, tape, world, widths, build, depth + 1),
  );
  const actors: Any = {
    ...workers(x, world),
    ...Object.fromEntries(children.map((one, i) => [`machine${i}`, one])),
  };
  const sources = [...Object.keys(actors), ...children.map((_, i) => `machine${i}`)];
  const names = ['s0', 's1', 's2'];
  let places = 0;
  const event = () => ({ type: tape.pick(EVENTS) });
  /** An input whose label no other child has. */
  const input = () => {
    const index = ++places;
    return ({ context, self }: Any) => ({ label: `${context.label}/${index}.${context.n}`, parent: self });
  };
  const crash = () => {
    if (world.hasBug && depth === 0) throw new Error('a passing bug');
  };
  const count = x.assign({ n: ({ context }: Any) => context.n + 1 });
  const note = x.assign({
    log: ({ context, event, self }: Any) => [
      ...context.log.slice(-3),
      event.output ?? event.error ?? event.value ?? event.type,
      ...(event.refs ?? []).map((ref: Any) => [self, ...context.refs].indexOf(ref)),
    ],
  });
  const toRef = (find: (args: Any) => unknown, options: object = {}) => {
    const sent = event();
    return x.enqueueActions(
      (args: Any) => find(args) && args.enqueue.sendTo(find(args), { ...sent, refs: [args.self] }, options),
    );
  };
  const tellCallbacks = x.enqueueActions(({ self, enqueue }: Any) => {
    for (const child of Object.values<Any>(self._snapshot?.children ?? {}))
      if (child.src === 'callback') enqueue.sendTo(child, { type: 'EXIT' });
  });
  const delayed = () => ({
    delay: 10 * (1 + tape.below(4)),
    ...(tape.chance(1, 2) ? { id: `t${tape.below(2)}` } : {}),
  });
  const ACTIONS: readonly (() => Any)[] = [
    () => note,
    () => x.assign({ value: tape.pick(VALUES) }),
    () => x.raise(event(), delayed()),
    () => x.cancel(`t${tape.below(2)}`),
    () => x.emit(({ context }: Any) => ({ type: 'told', n: context.n })),
    () => {
      const [src, given, hasId] = [tape.pick(sources), input(), tape.chance(1, 2)];
      return x.assign(({ context, spawn, self }: Any) =>
        context.refs.length > 2
          ? {}
          : {
              refs: [
                ...context.refs,
                spawn(src, { input: given({ context, self }), ...(hasId ? { id: `c${context.n}` } : {}) }),
              ],
            },
      );
    },
    () =>
      x.spawnChild(
        tape.pick(sources) as never,
        { id: ({ context }: Any) => `k${context.n}`, input: input() } as never,
      ),
    () =>
      x.enqueueActions(({ context, enqueue }: Any) => context.refs[0] && enqueue.stopChild(context.refs[0])),
    () => x.assign({ refs: ({ context }: Any) => context.refs.slice(1) }),
    () => toRef(({ context }) => context.refs.at(-1)),
    () => toRef(({ context }) => context.refs[0], delayed()),
    () => toRef(({ context }) => context.n % 3 === 0 && context.parent),
    () => toRef(({ self, context }) => context.n % 2 === 0 && self._snapshot?.children?.first),
    () => toRef(({ system, context }) => context.n % 4 === 0 && system.get('known')),
    () =>
      ({ context, self }: Any) =>
        context.n % 5 === 0 && self.send({ type: 'A' }),
    () =>
      ({ context }: Any) =>
        context.list.length < 4 && context.list.push(context.n),
    () => x.assign({ alias: ({ context }: Any) => context.list }),
    () => x.assign({ value: ({ context }: Any) => context.refs.map((ref: Any) => ref.getSnapshot().status) }),
    () =>
      ({ context }: Any) => {
        if (context.n % 7 === 6) throw new Error('bug');
      },
  ];
  const actions = () => tape.list(2, () => tape.pick(ACTIONS)()).flatMap((action) => [count, action]);
  const transition = (targets: readonly string[]) => ({
    ...(tape.chance(2, 3) ? { target: tape.pick(targets), reenter: tape.chance(1, 2) } : {}),
    ...(tape.chance(1, 5) ? { guard: ({ context }: Any) => context.n % 2 === 0 } : {}),
    actions: [crash, count, note, ...actions()],
  });
  /** Regions that become ready with different events. After the event D, their `always` transitions compete. */
  const race = () => {
    const region = (name: string) => ({
      initial: tape.pick(['idle', 'ready']),
      states: {
        idle: { on: { [tape.pick(['A', 'B', 'C'])]: 'ready' } },
        ready: {
          always: {
            guard: ({ context }: Any) => context.isGo,
            target: `#m${depth}.${tape.pick(names)}`,
            actions: x.assign({ isGo: false, value: name }),
          },
        },
      },
    });
    return {
      type: 'parallel',
      on: { D: { actions: x.assign({ isGo: true }) } },
      states: Object.fromEntries(['u', 'v', 'w'].map((name) => [name, region(name)])),
    };
  };
  let systemIds = depth;
  const state = (level: number, targets: readonly string[]): Any => {
    const invoke = tape.list(level === 0 ? 2 : 1, (i) => ({
      src: tape.pick(sources),
      input: input(),
      ...(i === 0 && level === 0 && tape.chance(1, 2) ? { id: 'first' } : {}),
      ...(tape.chance(1, 2) && systemIds++ === 0 ? { systemId: 'known' } : {}),
      ...(tape.chance(3, 4) ? { onDone: transition(targets) } : {}),
      ...(tape.chance(7, 8) ? { onError: transition(targets) } : {}),
      ...(tape.chance(1, 4) ? { onSnapshot: { actions: count } } : {}),
    }));
    const inner = ['p', 'q'];
    const nested =
      level === 0 && tape.chance(1, 3)
        ? {
            initial: 'h',
            states: {
              ...Object.fromEntries(inner.map((name) => [name, state(1, inner)])),
              h: { type: 'history', target: 'p' },
            },
          }
        : {};
    if (level === 0 && tape.chance(1, 3)) return race();
    return {
      entry: [count, ...actions()],
      exit: [...actions(), tellCallbacks],
      invoke,
      on: Object.fromEntries(tape.list(3, () => [tape.pick(EVENTS), transition(targets)])),
      after: Object.fromEntries(tape.list(1, () => [10 * (1 + tape.below(4)), transition(targets)])),
      ...nested,
    };
  };
  const targets = depth > 0 ? [...names, 'end'] : [...names, ...names, ...(tape.chance(1, 4) ? ['end'] : [])];
  const width = widths[depth] ?? 0;
  const wide = width > 0 && {
    entry: Array.from({ length: width }, (_, i) =>
      x.spawnChild(tape.pick(sources) as never, { id: `w${i}`, input: input() } as never),
    ),
    on: {
      'xstate.error.actor.*': { actions: count },
      'xstate.done.actor.*': { actions: count },
      C: {
        actions: [count, toRef(({ self, context }) => self._snapshot?.children?.[`w${context.n % width}`])],
      },
      D: { actions: [count, x.stopChild(({ context }: Any) => `w${context.n % width}`)] },
    },
  };
  const migrate = ({ value, context }: Any) => ({
    value: build.change === 'migrates to the end' ? 'end' : value,
    context: { ...context, version: context.version + 1 },
  });
  const earlier = Array.from({ length: depth > 0 ? build.version : 0 }, (_, version) => version || '');
  const retryIf = (error: Any) => error?.name === 'TimeoutError';
  return x.setup({ actors: build.change === 'lacks children' ? workers(x, world) : actors }).createMachine({
    id: `m${depth}`,
    ...(earlier.length > 0 && { version: String(build.version) }),
    meta: {
      classes: { Point },
      sources: {
        promise: {
          timeoutMs: TIMEOUT_MS,
          retries: Number.POSITIVE_INFINITY,
          retryIf,
          backoffMs: 1,
          maxBackoffMs: 1,
        },
      },
      ...(earlier.length > 0 && { migrate: Object.fromEntries(earlier.map((from) => [from, migrate])) }),
    },
    context: ({ input }: Any) => ({
      label: input.label ?? '',
      parent: input.parent,
      ...(depth > 0 && { version: build.version }),
      n: 0,
      log: [],
      refs: [],
      list: [],
    }),
    output: ({ context }: Any) => ({ n: context.n, at: new Date(context.n) }),
    ...wide,
    initial: 's0',
    states: { ...Object.fromEntries(names.map((name) => [name, state(0, targets)])), end: { type: 'final' } },
  } as Any);
}

function workers(x: typeof XState, world: World) {
  return {
    promise: x.fromPromise(
      ({ input, signal }: Any) =>
        new Promise((resolve, reject) => {
          const { close } = world.begin(input.label, (value, isError) => {
            close();
            (isError ? reject : resolve)(value);
          });
          signal.addEventListener('abort', () => {
            close();
            world.abandoned.push(() => {
              const { children = {} } = input.parent.getSnapshot();
              for (const ref of [input.parent, ...Object.values(children)]) ref.send({ type: 'A' });
            });
          });
        }),
    ),
    callback: x.fromCallback(({ input, self, sendBack, receive }: Any) => {
      const { got, close } = world.begin(input.label, (value, isError) =>
        isError
          ? input.parent.send({ type: 'A', value })
          : sendBack({ type: 'B', value, refs: [self, input.parent] }),
      );
      receive(({ type, refs = [] }: Any) => got.push(`${type} ${refs.indexOf(input.parent)}`));
      return close;
    }),
    observable: x.fromObservable(({ input }: Any) => ({
      subscribe(observer: Any) {
        const { close } = world.begin(input.label, (value, isLast) => {
          if (!isLast) return observer.next(value);
          close();
          observer.complete();
        });
        return { unsubscribe: close };
      },
    })),
    reducer: x.fromTransition(
      (seen: readonly string[], { type }: Any) => [...seen.slice(-2), type],
      (): readonly string[] => [],
    ),
  };
}
