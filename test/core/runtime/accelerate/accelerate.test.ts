import { describe, expect, it, vi } from 'vitest';
import {
  type AnyMachineSnapshot,
  type AnyStateMachine,
  assign,
  createMachine,
  emit,
  enqueueActions,
  raise,
  setup,
} from 'xstate';
import { accelerate } from '../../../../src/core/runtime/accelerate/accelerate.ts';
import { Plans } from '../../../../src/core/runtime/accelerate/plans.ts';
import { RecordingCopy } from '../../../../src/core/runtime/accelerate/recording-copy.ts';
import { MacrostepRun } from '../../../../src/core/runtime/accelerate/run.ts';
import { createScope } from '../../../../src/core/runtime/accelerate/scope.ts';
import { internalsOf, type Snapshot } from '../../../../src/core/xstate/layout.ts';
import { Pair } from './differential.ts';
import { Calls } from './user-functions.ts';

/** A machine with several states, tags, meta data, a guard and emitted events. */
const lamp = setup({
  types: { context: {} as { readonly n: number }, events: {} as { type: 'press' | 'break' | 'look' } },
  actions: {
    count: assign(({ context }) => ({ n: context.n + 1 })),
    tell: emit(({ context }) => ({ type: 'told', n: context.n })),
  },
  guards: { isOld: ({ context }) => context.n >= 4 },
}).createMachine({
  id: 'lamp',
  context: { n: 0 },
  initial: 'off',
  states: {
    off: { tags: 'dark', meta: { light: 0 }, on: { press: { target: 'on', actions: 'count' }, look: {} } },
    on: {
      initial: 'dim',
      entry: 'tell',
      on: {
        press: [
          { guard: 'isOld', target: 'broken' },
          { target: 'off', actions: 'count' },
        ],
      },
      states: { dim: { tags: ['bright', 'soft'] } },
    },
    broken: { type: 'final' },
  },
  output: ({ context }) => context.n,
});

function machineOf(config: object): AnyStateMachine {
  return createMachine(config as never) as AnyStateMachine;
}

/** Checks that the accelerated machine behaves like XState on these events. */
function compare(machine: AnyStateMachine, ...types: readonly string[]): void {
  const pair = new Pair(machine, new Calls(), 1000);
  pair.start();
  for (const type of types) pair.send({ type });
}

/** Takes the event `go` in the first state, or in that state with another context. */
function go(machine: AnyStateMachine, emitted: unknown[] = [], context?: object): AnyMachineSnapshot {
  const scope = createScope(machine, (event) => emitted.push(event));
  const first = machine.getInitialSnapshot(scope);
  return machine.transition({ ...first, context: context ?? first.context }, { type: 'go' }, scope);
}

describe('an accelerated machine replays', () => {
  it('cached steps, without calling XState again', () => {
    const fast = accelerate(lamp);
    const scope = createScope(fast, () => {});
    const first = fast.getInitialSnapshot(scope);
    fast.transition(fast.transition(first, { type: 'press' }, scope), { type: 'press' }, scope);
    const asked = vi.spyOn(Object.getPrototypeOf(fast), 'getTransitionData');
    const last = fast.transition(fast.transition(first, { type: 'press' }, scope), { type: 'press' }, scope);
    expect(last.context).toEqual({ n: 2 });
    expect(asked).not.toHaveBeenCalled();
    fast.transition(first, { type: 'break' }, scope);
    expect(asked).toHaveBeenCalled();
    asked.mockRestore();
  });

  it('steps from a cache with a limit, however many configurations a machine has', () => {
    const region = {
      initial: 'x',
      states: { x: { on: { a: 'y' } }, y: { on: { b: 'z' } }, z: { on: { a: 'x' } } },
    };
    const machine = machineOf({
      type: 'parallel',
      states: Object.fromEntries(
        Array.from({ length: 5 }, (_, i) => [
          `r${i}`,
          {
            ...region,
            states: {
              x: { on: { [`a${i}`]: 'y' } },
              y: { on: { [`a${i}`]: 'z' } },
              z: { on: { [`a${i}`]: 'x', any: 'y' } },
            },
          },
        ]),
      ),
    });
    let copies = 0;
    const own = internalsOf(machine.provide({}));
    const makeCopy = () => {
      copies += 1;
      return new RecordingCopy(internalsOf(machine.provide({})));
    };
    const plans = new Plans(own, makeCopy, 100);
    const scope = createScope(own as unknown as AnyStateMachine, () => {});
    let snapshot = (own as unknown as AnyStateMachine).getInitialSnapshot(
      scope,
      undefined,
    ) as unknown as Snapshot;
    let largest = 0;
    for (let i = 0; i < 3000; i++) {
      const configuration = plans.configurationOf(snapshot);
      if (configuration === null) throw new Error('the snapshot does not refer to its machine');
      // New types of events also fill the cache.
      const type = i % 7 === 6 ? `new${i}` : `a${(i * i) % 5}`;
      snapshot = new MacrostepRun(plans, configuration, snapshot, { type }, scope).complete();
      largest = Math.max(largest, plans.size);
    }
    expect(largest).toBe(100);
    expect(copies).toBeGreaterThan(5);
  });

  it('steps with marked functions, with the same outcome as XState', () => {
    const calls: string[] = [];
    const bump = ({ n }: { n: number }) => ({ n: n + 1 });
    const say = ({ n }: { n: number }) => [{ type: 'said', n }];
    const isSmall = ({ n }: { n: number }) => n < 3;
    const marked = machineOf({
      context: { n: 0 },
      on: {
        go: {
          guard: Object.assign(({ context }: never) => calls.push('guard') > 0 && isSmall(context), {
            pureGuard: isSmall,
          }),
          actions: [
            Object.assign(
              assign(({ context }: never) => (calls.push('assign') > 0 ? bump(context) : {})),
              { pureUpdate: bump },
            ),
            Object.assign(
              enqueueActions(({ context, enqueue }) => {
                calls.push('enqueue');
                for (const event of say(context as { n: number })) enqueue.emit(event as never);
              }),
              { pureEffects: say },
            ),
          ],
        },
      },
    });
    compare(marked, 'go', 'go', 'go', 'go');
    calls.length = 0;
    const fast = accelerate(marked);
    const said: unknown[] = [];
    const scope = createScope(fast, (event) => said.push(event));
    expect(fast.transition(fast.getInitialSnapshot(scope), { type: 'go' }, scope).context).toEqual({ n: 1 });
    expect([said, calls]).toEqual([[{ type: 'said', n: 1 }], []]);
  });
});

describe('an accelerated machine behaves like XState', () => {
  it('for event types that XState reserves, sent or raised', () => {
    const control = ['*', 'xstate.stop', 'xstate.init', 'xstate.error.actor.x', 'xstate.done.state.m'];
    const machine = machineOf({
      id: 'm',
      context: { n: 0 },
      initial: 'a',
      states: {
        a: {
          on: Object.fromEntries(control.map((type, i) => [`raise${i}`, { actions: raise({ type }) }])),
        },
        b: { always: { guard: ({ context }: { context: { n: number } }) => context.n > 2, target: 'a' } },
      },
      onDone: '.b',
      on: { '*': { actions: assign(({ context }) => ({ n: (context.n as number) + 1 })) } },
    });
    for (const type of control) compare(machine, type, 'other');
    for (const i of control.keys()) compare(machine, `raise${i}`, 'other', `raise${i}`);
  });

  it('when one region is done before another one raises an event in an entry action', () => {
    const heard = (name: string) => ({ actions: emit({ type: name }) });
    const machine = machineOf({
      id: 'm',
      initial: 'out',
      states: {
        out: { on: { go: 'in' } },
        in: {
          type: 'parallel',
          states: {
            first: { initial: 'end', states: { end: { type: 'final' } }, onDone: heard('first is done') },
            second: { entry: raise({ type: 'raised' }), on: { raised: heard('second raised') } },
          },
        },
      },
    });
    compare(machine, 'go');
    const told: unknown[] = [];
    go(accelerate(machine), told);
    expect(told).toEqual([{ type: 'first is done' }, { type: 'second raised' }]);
  });

  it('for thousands of microsteps, without a limit', () => {
    const machine = machineOf({
      context: { n: 0 },
      initial: 'a',
      on: { more: { actions: assign(({ context }) => ({ n: context.n + 1 })) } },
      states: {
        a: {
          on: {
            go: {
              guard: ({ context }: { context: { n: number } }) => context.n < 3000,
              actions: ['step', raise({ type: 'go' })],
            },
          },
        },
      },
    }).provide({ actions: { step: assign(({ context }) => ({ n: context.n + 1 })) } as never });
    compare(machine, 'go');
  });

  it('for snapshots that it did not create: of the original machine, of a finished one, and modified ones', () => {
    const fast = accelerate(lamp);
    const scope = createScope(fast, () => {});
    const on = lamp.transition(
      lamp.getInitialSnapshot(scope as never, undefined),
      { type: 'press' },
      scope as never,
    );
    expect(fast.transition(on, { type: 'press' }, scope)).toEqual(
      lamp.transition(on, { type: 'press' }, scope as never),
    );
    const done = fast.resolveState({ value: 'broken', context: { n: 1 } });
    expect(fast.transition(done, { type: 'press' }, scope)).toBe(done);
    const off = fast.getInitialSnapshot(scope);
    // The nodes of this snapshot are those of `off`, and its value is `on`. Both machines must treat it
    // alike.
    const patched = { ...off, value: { on: 'dim' } } as typeof off;
    const expected = lamp.transition(patched, { type: 'press' }, scope as never);
    expect(fast.transition(patched, { type: 'press' }, scope)).toEqual(expected);
    // XState uses the functions of the machine that the snapshot refers to.
    const other = lamp.provide({ actions: { count: assign(({ context }) => ({ n: context.n + 10 })) } });
    const renamed = { ...off, machine: other } as unknown as typeof off;
    expect(fast.transition(renamed, { type: 'press' }, scope).context).toEqual({ n: 10 });
    const lost = { ...off, context: undefined } as unknown as typeof off;
    expect(() => fast.transition(lost, { type: 'press' }, scope)).toThrow(
      'Cannot assign to undefined `context`',
    );
  });

  it('for events without a type, and for missing ones', () => {
    const fast = accelerate(lamp);
    const scope = createScope(fast, () => {});
    const first = fast.getInitialSnapshot(scope);
    for (const event of [undefined, null, {}, { type: 7 }] as never[]) {
      const message = (machine: AnyStateMachine) => {
        try {
          machine.transition(first, event, scope);
          return 'nothing';
        } catch (error) {
          return String(error);
        }
      };
      expect(message(fast)).toBe(message(lamp));
      expect(message(fast)).toContain('TypeError');
    }
  });

  it('when an action takes a step of the same machine', () => {
    const inner = (depth: number): unknown[] => {
      const heard: unknown[] = [];
      const machine: AnyStateMachine = accelerate(
        machineOf({
          context: { depth },
          on: {
            go: {
              actions: enqueueActions(({ enqueue, context }) => {
                enqueue.emit({ type: 'before', depth: context.depth } as never);
                if (context.depth < 2) go(machine, heard, { depth: context.depth + 1 });
                enqueue.emit({ type: 'after', depth: context.depth } as never);
              }),
            },
          },
        }),
      );
      go(machine, heard);
      return heard;
    };
    const told = [2, 1, 0].flatMap((depth) => ['before', 'after'].map((type) => ({ type, depth })));
    expect(inner(0)).toEqual(told);
  });

  it('when an action calls `enqueue` too late', async () => {
    let enqueueLate: () => void = () => {};
    const machine = machineOf({
      context: { n: 0 },
      on: {
        go: {
          actions: enqueueActions(({ enqueue }) => {
            enqueueLate = () => enqueue.assign({ n: 5 });
          }),
        },
      },
    });
    const snapshot = go(accelerate(machine));
    enqueueLate();
    expect(snapshot.context).toEqual({ n: 0 });
  });

  it('for routes, whose target is in the event', () => {
    const machine = machineOf({
      id: 'm',
      initial: 'a',
      states: { a: { id: 'a', route: {} }, b: { id: 'b', route: { guard: () => true } }, c: { id: 'c' } },
    });
    const pair = new Pair(machine, new Calls(), 100);
    pair.start();
    for (const to of ['#b', '#a', '#c', '#b']) pair.send({ type: 'xstate.route', to } as never);
  });
});
