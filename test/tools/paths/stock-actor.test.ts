import { least } from 'd3-array';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import {
  type AnyActor,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type assign,
  createActor,
  enqueueActions,
} from 'xstate';
import { withoutConsole, withReadings } from '../../../src/core/platform/virtual-globals.ts';
import { pathsOf, type RealPath } from '../../../src/tools/paths/index.ts';
import { Tape } from '../../core/runtime/accelerate/tape.ts';
import { MORE, SOAK } from '../../support/more.ts';
import { EXAMPLES, randomActor } from './random-actor.ts';

/** Fires each timer at its own time. XState's `SimulatedClock` may leave a due timer for its next increment. */
function createClock() {
  const timers = new Set<{ dueMs: number; fire(): void }>();
  const findNext = () => least(timers, ({ dueMs }) => dueMs);
  let nowMs = 0;
  return {
    read: (source: string) => (source === 'Date.now()' ? Date.UTC(2030, 0, 1) + nowMs : nowMs),
    setTimeout: (fire: () => void, ms: number) => [...timers.add({ fire, dueMs: nowMs + ms })].at(-1),
    clearTimeout: (timer: never) => void timers.delete(timer),
    advance(totalMs: number) {
      const endMs = nowMs + totalMs;
      for (let next = findNext(); next !== undefined && next.dueMs <= endMs; next = findNext()) {
        timers.delete(next);
        nowMs = next.dueMs;
        next.fire();
      }
      nowMs = endMs;
    },
  };
}

function toData({ value, status, context: { ref, ...context } }: AnyMachineSnapshot) {
  return { value, status, context, ref: [ref?.id, ref?.getSnapshot().status] };
}

/** Takes a path in a started actor with its own child machines, and compares all that the path says. */
function replay(
  machine: AnyStateMachine,
  path: RealPath<AnyStateMachine>,
  clock: ReturnType<typeof createClock>,
): void {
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
      calls[step.actor]![step.call]!.send(
        (step.kind === 'result'
          ? { type: success, data: step.output }
          : { type: failure, data: step.error }) as never,
      );
    }
    clock.advance(0);
    compare(step, `step ${index + 1} of "${path.name}"`);
  }
}

/**
 * A search with `all` throws if timers can fire in too many orders. The default suite of that machine is compared
 * instead. Any other error fails the test.
 */
function findPaths(machine: AnyStateMachine, all: boolean, onCutOff: () => void) {
  if (!all) return pathsOf({ machine, ...EXAMPLES, maxStates: 30 }).paths;
  // A function in `serialize` merges most states, so that the search with `all` ends.
  const serialize = ({ value }: AnyMachineSnapshot) => JSON.stringify(value);
  try {
    return pathsOf({ machine, ...EXAMPLES, maxStates: 1000, all, serialize }).paths;
  } catch (error) {
    const { message } = error as Error;
    if (!/^The search .*was cut off after/m.test(message) || message.includes('A step throws')) throw error;
    onCutOff();
    return pathsOf({ machine, ...EXAMPLES, maxStates: 1000, serialize }).paths;
  }
}

it('no path is the beginning of another, although the search has computed one of their timers twice', () => {
  const tape = new Tape(
    Uint8Array.fromBase64('prSkOFQziq7pOnRtEF7p87Bu5kayo6h19YFz0QWFkmanlK1Gnp0I7OYaXQ3c'),
  );
  const names = findPaths(randomActor(tape, 3), false, () => {}).map(({ name }) => name);
  expect(names.length).toBeGreaterThan(5);
  expect(names.filter((name) => names.some((other) => other.startsWith(`${name}, `)))).toEqual([]);
});

if (SOAK)
  it('a real path ends no child that a timer of the same moment has stopped', () => {
    const bytes = Uint8Array.fromBase64(
      '+9NCi4OA8INWfw7WT5nwFr9e+kyc8qNxMjAvcgMH8iD390lSIRCNgxET6my7rpkvvMH80VdhLO9e5TuyHli2YdOTZJWHLcnCByFq0jVXhMx/wC0HPcXXPIUrSv634ETmKYjaiSwPbJamV2F6rcg09xp2j72RM/H0gGZSOCQFTzhq5L1OiN0KPLERUzG2bZrMHq0RYpKaElG5R8/zw2R2oQfQHk5Km8RXxd1fgyooxR2FoFhsJTb6Uc697hUNDbSusHETTLzi+rV32hiRZ4kYf+co9OALHGnZNioRECrqwhgBHRpn0B9dBaeVn8vbFZuL2cA6lO6L428DFQdt5wQ+FDdOpJLPT/DyAdnLk4MvMGKZd7K5JWj2qto3aAQ36yUkTCjrMJsnr4FYPCUehuiMM8km9gF5sdKKLa5jrhjd+yEehJIOl512mIHSIIhWyaU1KcMSDfOXVVbo+FxShCouw3gwUJA0+LJVRunLT6UjL91CEswQDSIB8nAV2IsqcQ2omG8eNC3XNrBH3duY6cKuUjoJkkwE2nhG+WeR2nVgIL7YQTNs0MED',
    );
    const machine = randomActor(new Tape(bytes), 1);
    const paths = findPaths(machine, true, () => {}).filter((path) => path.kind === 'real');
    expect(paths.length).toBeGreaterThan(5);
    for (const path of paths) {
      const clock = createClock();
      withReadings(clock.read, () => withoutConsole(() => replay(machine, path, clock)));
    }
  });

/** `MACHINES=5000` runs a campaign. */
const MACHINES = Number(process.env.MACHINES ?? (SOAK ? 100 * MORE : 40));

// The test is synchronous, so a timeout could only fail it afterwards, on a busy machine.
it('a started actor agrees with every step of every real path', { timeout: 0 }, async () => {
  const counts = { real: 0, abstract: 0, withChild: 0, withWait: 0, cutOff: 0 };
  const tapes = fc.uint8Array({ minLength: 100, maxLength: 500, size: 'max' });
  const property = fc.property(fc.noBias(tapes), fc.integer({ min: 0, max: 9 }), (bytes, mode) => {
    const all = mode === 9;
    const machine = randomActor(new Tape(bytes), all ? 1 : 3);
    const paths = findPaths(machine, all, () => {
      counts.cutOff += 1;
      // About one machine in 2,500 is cut off.
      expect(counts.cutOff, 'searches that were cut off').toBeLessThanOrEqual(2 + MACHINES / 500);
    });
    expect(new Set(paths.map(({ name }) => name)).size).toBe(paths.length);
    for (const path of paths) {
      counts[path.kind] += 1;
      if (path.kind !== 'real') continue;
      const clock = createClock();
      withReadings(clock.read, () => withoutConsole(() => replay(machine, path, clock)));
      expect(paths.find(({ name }) => name.startsWith(`${path.name}, `))?.name).toBeUndefined();
      if (path.steps.at(-1)?.calls.second) counts.withChild += 1;
      if (path.steps.some(({ kind }) => kind === 'wait')) counts.withWait += 1;
    }
  });
  await fc.assert(property, { numRuns: MACHINES, endOnFailure: true });
  if (process.env.MACHINES) process.stdout.write(`${JSON.stringify(counts)}\n`);
  // Calling every path abstract would pass the comparison.
  expect(counts.real).toBeGreaterThan(counts.abstract);
  expect(Math.min(counts.withChild, counts.withWait)).toBeGreaterThan(MACHINES / 4);
});
