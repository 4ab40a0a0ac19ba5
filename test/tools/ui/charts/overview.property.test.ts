import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type AnyStateMachine, createMachine, getMicrosteps, type StateValue } from 'xstate';
import { modelOf, type StateModel, withInner } from '../../../../src/core/runtime/introspection/model.ts';
import { activeIds } from '../../../../src/core/trace/world.ts';
import { drawModel } from '../../../../src/tools/ui/charts/draw/index.ts';
import { overviewOf } from '../../../../src/tools/ui/charts/overview.ts';
import { MORE } from '../../../support/more.ts';

/** Compares the overviews of random machines with the steps that XState takes. */

const EVENTS = ['A', 'B'];

type Shape = {
  readonly isParallel: boolean;
  readonly children: readonly Shape[];
  readonly on: readonly { readonly event: string; readonly isGuarded: boolean; readonly to: number }[];
  readonly always: number | null;
};

function shapes(depth: number): fc.Arbitrary<Shape> {
  const transition = fc.record({
    event: fc.constantFrom(...EVENTS),
    isGuarded: fc.boolean(),
    to: fc.nat(99),
  });
  const children =
    depth === 0 ? fc.constant([]) : fc.array(shapes(depth - 1), { minLength: 2, maxLength: 3 });
  return fc.record({
    isParallel: fc.constantFrom(false, false, true),
    children: depth === 3 ? children : fc.oneof(fc.constant([]), fc.constant([]), children),
    on: fc.array(transition, { maxLength: 2 }),
    always: fc.option(fc.nat(99), { freq: 2 }),
  });
}

/**
 * @param mayLoop without it, `always` leads only to later states, and is not within a parallel state
 * @returns the machine, in which the guard of each transition holds if the event lists it
 */
function build(root: Shape, mayLoop: boolean): AnyStateMachine {
  const listPaths = ({ children }: Shape, path: string): string[] =>
    children.flatMap((child, at) => [`${path}.s${at}`, ...listPaths(child, `${path}.s${at}`)]);
  const paths = listPaths(root, '#m');
  const configOf = (shape: Shape, path: string, isInParallel: boolean): object => {
    const isParallel = shape.isParallel && shape.children.length > 0;
    const later = mayLoop ? paths : isInParallel ? [] : paths.slice(paths.indexOf(path) + 1);
    const transitionsOf = (type: string) =>
      shape.on
        .filter(({ event }) => event === type)
        .map(({ isGuarded, to }, at) => ({
          target: paths[to % paths.length],
          ...(isGuarded && {
            guard: ({ event }: { event: { holds: string } }) => event.holds === `${path} ${at}`,
          }),
        }));
    return {
      on: Object.fromEntries(EVENTS.map((type) => [type, transitionsOf(type)])),
      ...(shape.children.length > 0
        ? {
            ...(isParallel ? { type: 'parallel' } : { initial: 's0' }),
            states: Object.fromEntries(
              shape.children.map((child, at) => [
                `s${at}`,
                configOf(child, `${path}.s${at}`, isInParallel || isParallel),
              ]),
            ),
          }
        : shape.always !== null && later.length > 0 && { always: later[shape.always % later.length] }),
    };
  };
  return createMachine({ id: 'm', ...configOf(root, '#m', false) });
}

/** The state values in which a machine can rest. */
function listValues({ type, children, transitions }: StateModel): StateValue[] {
  if (children.length === 0) return transitions.some(({ event }) => event === null) ? [] : [{}];
  const valuesOf = (child: StateModel) => listValues(child).map((inner) => ({ [child.key]: inner }));
  if (type !== 'parallel') return children.flatMap(valuesOf);
  return children.reduce<object[]>(
    (all, region) => all.flatMap((others) => valuesOf(region).map((own) => ({ ...others, ...own }))),
    [{}],
  ) as StateValue[];
}

/** Each step: its event, the states before it, and those after each of its microsteps. */
function listSteps(machine: AnyStateMachine) {
  const { root } = modelOf({ machine });
  return listValues(root).flatMap((value) => {
    const snapshot = machine.resolveState({ value, context: {} });
    const before = activeIds('m', snapshot.value);
    const guards = before.flatMap((id) => [`#${id} 0`, `#${id} 1`]);
    return EVENTS.flatMap((type) =>
      ['', ...guards].map((holds) => {
        const microsteps = getMicrosteps(machine, snapshot, { type, holds });
        return { type, before, after: microsteps.map(([next]) => activeIds('m', next.value)) };
      }),
    );
  });
}

it('draws only moves that the machine can make, and an arrow for each event that leaves a drawn state', async () => {
  const small = shapes(3).filter(
    (shape) => listValues(modelOf({ machine: build(shape, false) }).root).length < 20,
  );
  const check = (shape: Shape) => {
    const machine = build(shape, false);
    const { root, states } = overviewOf(modelOf({ machine }));
    const steps = listSteps(machine);
    const arrows = withInner(root).flatMap(({ id: from, transitions }) =>
      transitions.flatMap(({ event, targetIds: [to = ''] }) => (event === null ? [] : { from, event, to })),
    );
    const byId = new Map(states.map((state) => [state.id, state]));
    const isWithin = (inner: string, outer: string) => `${inner}.`.startsWith(`${outer}.`);
    const isInRegion = (id: string) => states.some((one) => one.isRegion && id.startsWith(`${one.id}.`));
    const written = new Map(
      withInner(modelOf({ machine }).root).map((state) => [state.id, state.transitions]),
    );
    const handles = (id: string, type: string) => written.get(id)!.filter(({ event }) => event === type);
    for (const { from, event, to } of arrows) {
      const takes = steps.filter(({ type, before }) => type === event && before.includes(from));
      // Only a region's own transition leads to a state that is active already.
      const mayBeActive = isInRegion(from) || (byId.get(from)?.isRegion && handles(from, event).length > 0);
      const isReal = takes.some(
        ({ before, after }) =>
          (mayBeActive || !before.includes(to)) && after.some((active) => active.includes(to)),
      );
      // Of the transitions that two regions have for one event, XState may take only one.
      const isPreempted = ({ before }: (typeof takes)[number]) => {
        const takers = before.filter((id) => handles(id, event).length > 0);
        return takers.some((one) => takers.some((other) => !isWithin(one, other) && !isWithin(other, one)));
      };
      expect(isReal || takes.some(isPreempted), `${from} -${event}→ ${to}`).toBe(true);
    }
    for (const { type, before, after } of steps) {
      const end = after.at(-1) ?? before;
      // XState also restarts the regions that a transition does not name. No diagram draws that.
      const left = before.filter((id) => byId.has(id) && !end.includes(id) && !isInRegion(id));
      if (left.length === 0) continue;
      const starts = arrows.filter(({ event }) => event === type).map(({ from }) => from);
      expect(
        starts.filter((from) => before.includes(from)),
        `${type} leaves ${left}`,
      ).not.toEqual([]);
    }
  };
  await fc.assert(fc.property(small, check), { numRuns: 150 * MORE });
});

it('refers only to states that it has, and can be drawn, even if `always` loops', async () => {
  const overviews = shapes(3).map((shape) => overviewOf(modelOf({ machine: build(shape, true) })));
  await fc.assert(
    fc.property(overviews, ({ root, states }) => {
      const ids = states.map(({ id }) => id);
      for (const { initialId, children, transitions } of withInner(root)) {
        if (initialId !== null) expect(children.map(({ id }) => id)).toContain(initialId);
        expect(ids).toEqual(expect.arrayContaining(transitions.flatMap(({ targetIds }) => targetIds)));
      }
    }),
    { numRuns: 200 * MORE },
  );
  const drawn = fc.asyncProperty(overviews, async (chart) => (await drawModel(chart)).includes('<svg'));
  await fc.assert(drawn, { numRuns: 8 * MORE });
});
