import { least } from 'd3-array';
import { type AnyActor, type AnyEventObject, type AnyMachineSnapshot, createActor } from 'xstate';
import { type NamedAction, pendingOf, timerOf } from './pending.ts';
import { beforeStart, createEventLimit, IDLE, internalsOf, isNamedAction, mute } from './sandbox.ts';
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

/** A started actor without side effects, and its clock. */
class Replay {
  #actor: AnyActor | undefined;
  readonly #clock = new Clock();
  /** What the actor has done so far, and what the path has done. */
  readonly #actual = { actions: [] as NamedAction[], children: [] as AnyActor[] };
  readonly #expected = { actions: [] as NamedAction[], childIds: [] as string[] };
  /** The number of actions that were compared. */
  #compared = 0;
  #countEvent = createEventLimit();

  /** @returns false if the actor cannot take this step */
  take({ via, state }: Visit, input: unknown, timeMs: number): boolean {
    this.#countEvent = createEventLimit();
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
    this.#expected.childIds.push(...children.flatMap(({ id, isImplemented }) => (isImplemented ? id : [])));
    return true;
  }

  isIn(expected: AnyMachineSnapshot): boolean {
    const describe = (
      { value, status, context }: AnyMachineSnapshot,
      actions: NamedAction[],
      calls: number,
    ) =>
      // Each run creates its own functions.
      serializeExactly([value, status, context, actions.slice(this.#compared), calls], () => 0);
    const { actions, children } = this.#actual;
    const agrees =
      describe(this.#actor!.getSnapshot(), actions, children.length) ===
      describe(expected, this.#expected.actions, this.#expected.childIds.length);
    this.#compared = actions.length;
    return agrees;
  }

  #start({ machine }: AnyMachineSnapshot, input: unknown): void {
    // With a parent, the machine may use `sendParent`, and its failure is not thrown.
    const parent = createActor(IDLE, { clock: this.#clock });
    parent.system.inspect((inspection) => {
      if (inspection.type === '@xstate.event') this.#countEvent(inspection.event);
      if (inspection.type !== '@xstate.actor') return;
      const actor = inspection.actorRef as AnyActor;
      mute(actor, (action) => {
        const { type, params } = action;
        if (actor._parent === parent && isNamedAction(action, machine))
          this.#actual.actions.push({ type, params });
      });
      if (actor._parent?._parent === parent) beforeStart(actor, () => this.#actual.children.push(actor));
    });
    this.#actor = createActor(machine, { id: machine.id, input, parent }).start();
  }

  /** @returns false for an event of a child that has already ended */
  #send(event: AnyEventObject): boolean {
    const [, kind, id = ''] =
      /^(xstate\.(?:done\.actor|error\.actor|snapshot))\.(.*)$/s.exec(event.type) ?? [];
    // A child without an id of its own has another one in each run.
    const child = this.#actual.children[this.#expected.childIds.lastIndexOf(id)];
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
