import fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  type AnyActor,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type assign,
  createActor,
  enqueueActions,
} from 'xstate';
import { withoutConsole } from '../../../src/host/virtual-globals.ts';
import { pathsOf, type RealPath } from '../../../src/testing/paths/index.ts';
import { Tape } from '../../runtime/accelerate/tape.ts';
import { MORE } from '../../support/more.ts';
import { randomActor } from './random-actor.ts';

/** Advances by single milliseconds. XState's `SimulatedClock` may leave a due timer for its next increment. */
function createClock() {
  const timers = new Set<{ leftMs: number; fire(): void }>();
  return {
    setTimeout: (fire: () => void, leftMs: number) => [...timers.add({ fire, leftMs })].at(-1),
    clearTimeout: (timer: never) => void timers.delete(timer),
    advance(totalMs: number) {
      for (let ms = 0; ms <= totalMs; ms += 1) {
        for (const timer of timers) timer.leftMs -= Math.min(ms, 1);
        for (const timer of timers) if (timer.leftMs === 0 && timers.delete(timer)) timer.fire();
      }
    },
  };
}

function toData({ value, status, context: { ref, ...context } }: AnyMachineSnapshot) {
  return { value, status, context, ref: ref?.id };
}

/** Takes a path in a started actor with its own child machines, and compares all that the path says. */
function replay(machine: AnyStateMachine, path: RealPath<AnyStateMachine>): void {
  const clock = createClock();
  const calls: Record<string, AnyActor[]> = {};
  let seen = { actions: [] as object[], started: [] as object[], eventless: [] as string[] };
  const count = enqueueActions(({ enqueue }) => {
    enqueue(() => seen.actions.push({ type: 'count' }));
    enqueue(machine.implementations.actions.count as ReturnType<typeof assign>);
  });
  const note = (_: unknown, params: unknown) => seen.actions.push({ type: 'note', params });
  const actor = createActor(machine.provide({ actions: { count, note } }), {
    clock,
    inspect(inspection) {
      const ref = inspection.actorRef as AnyActor;
      if (inspection.type === '@xstate.microstep' && ref._parent === undefined)
        for (const { eventType, source } of inspection._transitions)
          if (eventType === '') seen.eventless.push(source.path.join('.'));
      if (inspection.type !== '@xstate.event' || inspection.event.type !== 'xstate.init') return;
      if (ref._parent === undefined || ref._parent._parent !== undefined) return;
      const name = String(ref.src);
      calls[name] = [...(calls[name] ?? []), ref];
      seen.started.push({ actor: name, call: calls[name].length - 1, input: inspection.event.input });
    },
  });
  actor.subscribe({ error() {} });
  const compare = (step: typeof path.start, place: string) => {
    expect(toData(step.state), place).toEqual(toData(actor.getSnapshot()));
    const { actions, started, eventless } = step;
    expect({ actions, started, eventless: eventless.map(({ source }) => source) }, place).toEqual(seen);
    seen = { actions: [], started: [], eventless: [] };
  };
  actor.start();
  compare(path.start, `the start of "${path.name}"`);
  for (const [index, step] of path.steps.entries()) {
    if (step.kind === 'event') actor.send(step.event);
    else if (step.kind === 'wait') clock.advance(step.waitMs);
    else if (step.kind === 'snapshot') calls[step.actor]![step.call]!.send({ type: 'unknown' });
    else {
      const [success, failure] =
        step.actor === 'load' ? ['xstate.promise.resolve', 'xstate.promise.reject'] : ['finish', 'fail'];
      calls[step.actor]![step.call]!.send({ type: step.kind === 'result' ? success : failure });
    }
    compare(step, `step ${index + 1} of "${path.name}"`);
  }
}

/** `MACHINES=5000` runs a campaign. */
const MACHINES = Number(process.env.MACHINES ?? 200 * MORE);

it('a started actor agrees with every step of every real path', { timeout: 300 * MACHINES }, () => {
  const counts = { real: 0, abstract: 0, withChild: 0, withWait: 0 };
  const tapes = fc.uint8Array({ minLength: 100, maxLength: 500, size: 'max' });
  const property = fc.property(fc.noBias(tapes), fc.integer({ min: 0, max: 9 }), (bytes, mode) => {
    const all = mode === 9;
    const machine = randomActor(new Tape(bytes), all ? 1 : 3);
    // A function in `serialize` merges most states, so that the search with `all` ends.
    const serialize = ({ value }: AnyMachineSnapshot) => JSON.stringify(value);
    const { paths } = pathsOf({ machine, maxStates: all ? 1000 : 30, ...(all && { all, serialize }) });
    expect(new Set(paths.map(({ name }) => name)).size).toBe(paths.length);
    for (const path of paths) {
      counts[path.kind] += 1;
      if (path.kind !== 'real') continue;
      withoutConsole(() => replay(machine, path));
      expect(paths.find(({ name }) => name.startsWith(`${path.name}, `))?.name).toBeUndefined();
      if (path.steps.at(-1)?.calls.second) counts.withChild += 1;
      if (path.steps.some(({ kind }) => kind === 'wait')) counts.withWait += 1;
    }
  });
  fc.assert(property, { numRuns: MACHINES, endOnFailure: true });
  // Calling every path abstract would pass the comparison.
  expect(counts.real).toBeGreaterThan(counts.abstract);
  expect(Math.min(counts.withChild, counts.withWait)).toBeGreaterThan(MACHINES / 4);
});
