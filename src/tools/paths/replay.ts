import { least } from 'd3-array';
import { type AnyActor, type AnyEventObject, type AnyMachineSnapshot, createActor } from 'xstate';
import { type NamedAction, pendingOf, timerOf } from './pending.ts';
import {
  beforeStart,
  createEventLimit,
  createMicrostepLimit,
  IDLE,
  internalsOf,
  isNamedAction,
  mute,
} from './sandbox.ts';
import { schedule } from './schedule.ts';
import { serializeExactly } from './serialize.ts';
import { withFixedReadings } from './stepper.ts';
import { toWholeMs } from './timers.ts';
import { listMoves, type Visit } from './visit.ts';

/** A child machine that makes an actor leave a path, and the first step at which the two differ. */
export type Interference = { readonly child: string; readonly visit: Visit };

/**
 * The search follows a child machine only during the step that starts it. If a child has more work on a path, this takes
 * the path in a started actor, whose child machines keep running, and compares the two after each step.
 */
export function findInterference(input: unknown, last: Visit): Interference | null {
  const visits = listMoves(last);
  if (visits.every(({ state }) => pendingOf(state).last.busyChild === undefined)) return null;
  const { timesMs } = schedule(visits);
  const replay = new Replay();
  let child: string | undefined;
  for (const [index, visit] of visits.entries()) {
    const { busyChild, seed } = pendingOf(visit.state).last;
    child = busyChild ?? child;
    const isMidTick = [visit, visits[index + 1]].every((one) => timerOf(one?.via?.event) !== undefined);
    const agrees = withFixedReadings(
      () =>
        replay.take(visit, input, timesMs[index]!) &&
        ((isMidTick && timesMs[index + 1] === timesMs[index]) || replay.isIn(visit.state)),
      () => seed,
    );
    if (!agrees && child !== undefined) return { child, visit };
  }
  return null;
}

/** What a step shows besides its state: named actions, the inputs of children, and the sources of eventless transitions. */
type Effects = { readonly actions: NamedAction[]; readonly inputs: unknown[]; readonly eventless: string[] };

function createEffects(): Effects {
  return { actions: [], inputs: [], eventless: [] };
}

/** A started actor without side effects, and its clock. */
class Replay {
  #actor: AnyActor | undefined;
  readonly #clock = new Clock();
  /** What the actor has done since the last comparison, and what the path has done. */
  #actual = createEffects();
  #expected = createEffects();
  /** The children that the actor has started, and their ids on the path. */
  readonly #children: AnyActor[] = [];
  readonly #childIds: string[] = [];
  #countEvent = createEventLimit();
  #countMicrostep = createMicrostepLimit();

  /** @returns false if the actor cannot take this step */
  take({ via, state, eventless }: Visit, input: unknown, timeMs: number): boolean {
    this.#countEvent = createEventLimit();
    this.#countMicrostep = createMicrostepLimit();
    try {
      if (via === null) this.#start(state, input);
      else if (timerOf(via.event) !== undefined) this.#clock.advanceTo(timeMs);
      else {
        if (timeMs > this.#clock.nowMs) this.#clock.advanceTo(timeMs);
        if (!this.isIn(via.from.state) || (!via.isLate && !this.#send(via.event))) return false;
      }
    } catch {
      // A child never comes to rest.
      return false;
    }
    if (via?.isLate) return true;
    const { actions, children } = pendingOf(state).last;
    this.#expected.actions.push(...actions);
    this.#expected.eventless.push(...eventless.map(({ node }) => node.id));
    for (const { id, input } of children.filter(({ isImplemented }) => isImplemented)) {
      this.#childIds.push(id);
      this.#expected.inputs.push(input);
    }
    return true;
  }

  isIn(expected: AnyMachineSnapshot): boolean {
    // Each run creates its own functions.
    const describe = ({ value, status, context }: AnyMachineSnapshot, effects: Effects) =>
      serializeExactly([value, status, context, effects], () => 0);
    const agrees = describe(this.#actor!.getSnapshot(), this.#actual) === describe(expected, this.#expected);
    [this.#actual, this.#expected] = [createEffects(), createEffects()];
    return agrees;
  }

  #start({ machine }: AnyMachineSnapshot, input: unknown): void {
    // With a parent, the machine may use `sendParent`, and its failure is not thrown.
    const parent = createActor(IDLE, { clock: this.#clock });
    parent.system.inspect((inspection) => {
      if (inspection.type === '@xstate.event') this.#countEvent(inspection.event);
      const actor = inspection.actorRef as AnyActor;
      if (inspection.type === '@xstate.microstep' && actor._parent !== parent) this.#countMicrostep();
      if (inspection.type === '@xstate.microstep' && actor._parent === parent)
        for (const { eventType, source } of inspection._transitions)
          if (eventType === '') this.#actual.eventless.push(source.id);
      if (inspection.type !== '@xstate.actor') return;
      mute(actor, (action) => {
        const { type, params } = action;
        if (actor._parent === parent && isNamedAction(action, machine))
          this.#actual.actions.push({ type, params });
      });
      if (actor._parent?._parent === parent)
        beforeStart(actor, () => {
          this.#children.push(actor);
          this.#actual.inputs.push(actor.options.input);
        });
    });
    this.#actor = createActor(machine, { id: machine.id, input, parent }).start();
  }

  /** @returns false for an event of a child that has already ended */
  #send(event: AnyEventObject): boolean {
    const [, kind, id = ''] =
      /^(xstate\.(?:done\.actor|error\.actor|snapshot))\.(.*)$/s.exec(event.type) ?? [];
    // A child without an id of its own has another one in each run.
    const child = this.#children[this.#childIds.lastIndexOf(id)];
    if (child !== undefined && child.getSnapshot().status !== 'active') return false;
    if (child !== undefined && kind !== 'xstate.snapshot') internalsOf(child)._stop();
    this.#actor!.send(child === undefined ? event : { ...event, type: `${kind}.${child.id}` });
    return true;
  }
}

/** XState's `SimulatedClock` would start a timer at the end of a wait, and not when the timer before it fires. */
class Clock {
  nowMs = 0;
  readonly #timers = new Set<{ readonly dueMs: number; fire(): void }>();

  setTimeout(fire: () => void, delayMs: number): object {
    const timer = { fire, dueMs: this.nowMs + toWholeMs(delayMs) };
    this.#timers.add(timer);
    return timer;
  }

  clearTimeout(timer: never): void {
    this.#timers.delete(timer);
  }

  advanceTo(timeMs: number): void {
    const findNext = () => least(this.#timers, ({ dueMs }) => dueMs);
    for (let next = findNext(); next !== undefined && next.dueMs <= timeMs; next = findNext()) {
      this.#timers.delete(next);
      this.nowMs = next.dueMs;
      next.fire();
    }
    this.nowMs = timeMs;
  }
}
