import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import * as xstate from 'xstate';
import { accelerateInPlace } from '../../../../src/core/runtime/accelerate/accelerate.ts';
import { MORE, SOAK } from '../../../support/more.ts';
import { EVENTS, randomSystem, World } from './random-system.ts';
import { Tape } from './tape.ts';

/** Ends the run of a machine whose events keep causing each other. */
class EndlessRun extends Error {}

/** Everything that inspectors see while a random machine with timers, children and history takes random events. */
function observe(chart: Uint8Array, inputs: Uint8Array, isAccelerated: boolean): string[] {
  const world = new World();
  const clock = new xstate.SimulatedClock();
  const seen: string[] = [];
  const names = new Map<string, number>();
  const nameOf = (id: string) => `x${names.get(id) ?? names.set(id, names.size).get(id)}`;
  const machines = new Set<unknown>();
  const inspect = (one: xstate.InspectionEvent) => {
    const { logic, sessionId } = one.actorRef as xstate.AnyActor;
    if (isAccelerated && 'root' in logic && !machines.has(logic)) {
      machines.add(logic);
      accelerateInPlace(logic, () => true, xstate);
    }
    if (one.type === '@xstate.action' && one.action.type.startsWith('xstate.')) return;
    const { event, snapshot = {}, _transitions = [] } = Object(one);
    const { status, value, context = {}, children = {}, historyValue = {}, _nodes = [] } = snapshot;
    const idsOf = (nodes: xstate.AnyStateNode[]) => nodes.map(({ id }) => id);
    const history = Object.values<xstate.AnyStateNode[]>(historyValue).map(idsOf);
    const taken = (_transitions as xstate.AnyTransitionDefinition[]).map(({ source, eventType }) => [
      source.id,
      eventType,
    ]);
    const state = [
      status,
      value,
      context.n,
      context.list,
      context.refs?.length,
      Object.keys(children),
      history,
      idsOf(_nodes),
    ];
    const isSame =
      one.type === '@xstate.snapshot' && snapshot === (one.actorRef as xstate.AnyActor).getSnapshot();
    const line = JSON.stringify([one.type, sessionId, event?.type, state, taken, isSame]);
    if (seen.push(line.replace(/x:\d+/g, nameOf)) > 5000) throw new EndlessRun();
  };
  // XState warns of each event that is sent to a stopped child. The accelerator must add no warning of its own.
  const warn = vi.spyOn(console, 'warn').mockImplementation((text) => {
    seen.push(String(text).split('\n')[0]!.replace(/x:\d+/g, nameOf));
  });
  const machine = randomSystem(xstate, new Tape(chart), world);
  const actor = xstate.createActor(machine, { clock, inspect, input: {} });
  actor.subscribe({ error: () => {} });
  try {
    actor.start();
    const tape = new Tape(inputs);
    for (let count = 0; count < 30 && seen.length < 4000; count += 1) {
      const work = [...world.open.values()];
      if (work.length > 0 && tape.chance(1, 4)) tape.pick(work).end(count, tape.chance(1, 4));
      else if (tape.chance(1, 4)) clock.increment(10);
      else actor.send({ type: tape.pick(EVENTS) });
    }
  } catch (error) {
    if (!(error instanceof EndlessRun)) throw error;
  } finally {
    warn.mockRestore();
  }
  return seen.slice(0, 4000);
}

const bytes = (length: number) => fc.uint8Array({ minLength: length, maxLength: length });
const replaysExactly = fc.property(bytes(4000), bytes(120), (chart, inputs) => {
  expect(observe(chart, inputs, true)).toEqual(observe(chart, inputs, false));
});

it('a running actor with timers, children and history replays its steps exactly', async () => {
  await fc.assert(replaysExactly, { numRuns: SOAK ? 100 * MORE : 40, endOnFailure: true });
});

it('an actor whose run is cut off replays its first steps exactly', async () => {
  await fc.assert(replaysExactly, { seed: -1202643103, path: '152', numRuns: 1, endOnFailure: true });
});
