import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type AnyStateMachine, createActor, createMachine, fromPromise } from 'xstate';
import { checkout } from '../../../examples/checkout.ts';
import { type FoundPath, pathsOf } from '../../../src/tools/paths/index.ts';
import { MORE } from '../../support/more.ts';

/** Takes a path in a real actor, with a clock that advances by single milliseconds, and compares each step. */
async function drive(machine: AnyStateMachine, { name, steps }: FoundPath<AnyStateMachine>): Promise<void> {
  const timers = new Set<{ leftMs: number; fire(): void }>();
  const clock = {
    setTimeout: (fire: () => void, leftMs: number) => [...timers.add({ fire, leftMs })].at(-1),
    clearTimeout: (timer: never) => void timers.delete(timer),
  };
  const advance = (ms: number) => {
    for (const timer of timers) timer.leftMs -= ms;
    for (const timer of timers) if (timer.leftMs === 0 && timers.delete(timer)) timer.fire();
  };
  const calls: { resolve(output: unknown): void; reject(error: unknown): void }[] = [];
  const load = fromPromise(() => new Promise((resolve, reject) => calls.push({ resolve, reject })));
  const guards = Object.fromEntries(
    ['left', 'right'].map((guard) => [guard, () => assumed.some((one) => one.guard === guard && one.holds)]),
  );
  let assumed: readonly { guard: string; holds: boolean }[] = [];
  const actor = createActor(machine.provide({ actors: { load }, guards }), { clock }).start();
  for (const step of steps) {
    assumed = 'assumes' in step ? step.assumes : [];
    if (step.kind === 'event') actor.send(step.event);
    if (step.kind === 'result') calls[step.call]!.resolve(step.output);
    if (step.kind === 'failure') calls[step.call]!.reject(step.error);
    if (step.kind === 'wait') for (let ms = 0; ms <= step.waitMs; ms += 1) advance(Math.min(ms, 1));
    for (let turn = 0; turn < 5; turn += 1) await null;
    expect([actor.getSnapshot().value, calls.length], name).toEqual([step.state.value, step.calls.load ?? 0]);
  }
}

it('a real actor is in the state of each step, on real and abstract paths', async () => {
  const target = fc.constantFrom('a', 'b');
  const transition = fc.record({ target, reenter: fc.boolean() });
  const region = (guard: string) => {
    // The guards have no implementation, so the paths through them are abstract.
    const poke = fc.record({ target, guard: fc.constant(guard) }, { requiredKeys: ['target'] });
    const state = fc.record(
      {
        after: fc.dictionary(fc.constantFrom('1', '2', '3', '5'), transition, { maxKeys: 2 }),
        on: fc.dictionary(fc.constantFrom('poke', 'push'), poke, { maxKeys: 1 }),
        invoke: fc.record({ src: fc.constant('load'), onDone: transition, onError: transition }),
      },
      { requiredKeys: ['after', 'on'] },
    );
    return fc.record({ initial: fc.constant('a'), states: fc.record({ a: state, b: state }) });
  };
  const seen = new Set<string>();
  const property = fc.property(region('left'), region('right'), fc.boolean(), async (left, right, all) => {
    const actors = { load: fromPromise(async () => {}) };
    const machine: AnyStateMachine = createMachine({ type: 'parallel', states: { left, right } } as never, {
      actors,
    });
    const exact = pathsOf({ machine, all }).paths.filter(({ name }) => !name.includes('in this order'));
    for (const path of exact.filter((_, index) => index % Math.ceil(exact.length / 60) === 0)) {
      await drive(machine, path);
      for (const word of path.name.match(/abstract|late|cancelled|ignored/g) ?? []) seen.add(word);
    }
  });
  await fc.assert(property, { numRuns: 15 * MORE });
  expect([...seen].sort()).toEqual(['abstract', 'cancelled', 'ignored', 'late']);
});

it('an event waits if its timer must not fire before an older one', () => {
  const machine = createMachine({
    initial: 'open',
    states: {
      open: {
        initial: 'calm',
        states: {
          calm: { on: { poke: 'busy' } },
          busy: { after: { 3000: 'calm' }, on: { 'xstate.after.5000.(machine).open': '#late' } },
        },
        after: { 5000: 'closed' },
      },
      closed: {},
      late: { id: 'late' },
    },
  });
  expect(pathsOf(machine).paths.find(({ state }) => state.matches('late'))!.steps).toMatchObject([
    { kind: 'wait', waitMs: 2000, state: { value: { open: 'calm' } } },
    { kind: 'event', event: { type: 'poke' } },
    { kind: 'wait', waitMs: 3000, state: { value: 'late' } },
  ]);
});

it('timers of the same millisecond share one wait', () => {
  const region = { initial: 'a', states: { a: { after: { 100: 'b' } }, b: {} } };
  const { paths } = pathsOf(createMachine({ type: 'parallel', states: { left: region, right: region } }));
  expect(paths.map(({ steps }) => steps)).toMatchObject([
    [{ kind: 'wait', waitMs: 100, state: { value: { left: 'b', right: 'b' } } }],
  ]);
});

it('a timer keeps its path if the next one of that millisecond needs missing data', () => {
  const states = { a: { after: { 5: 'b' } }, b: { after: { 0: { guard: 'mayGo', target: 'c' } } }, c: {} };
  const { paths } = pathsOf(createMachine({ initial: 'a', states }));
  expect(paths.map(({ kind, state }) => `${kind} ${state.value}`)).toContain('abstract c');
  expect(paths.map(({ kind }) => kind)).not.toContain('real');
});

it('with `all`, the reply to an abandoned request also arrives during the next one', () => {
  const { paths } = pathsOf({ machine: checkout, all: true });
  const { steps, events } = paths.find(
    ({ name }) => name === 'pay, after 10 s, after 2 s, charge done (late)',
  )!;
  expect(steps.at(-1)).toMatchObject({
    kind: 'result',
    call: 0,
    isLate: true,
    calls: { charge: 2 },
    state: { value: 'paying' },
  });
  expect(events).toHaveLength(3);
});
