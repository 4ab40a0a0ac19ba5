import type { Once, SettleOperation } from '../../machines/operations.ts';
import type { ActorEvent, ActorState } from '../actors/actor-state.ts';
import { differenceOf, notDeterministic } from '../actors/determinism.ts';
import { statesOf } from '../actors/invokes.ts';
import { type AppliedEvent, eventOf, partsOf } from '../actors/machine-actors.ts';
import { excerpt, stateText } from '../actors/plain.ts';
import type { TrailEntry } from '../actors/trail.ts';
import { eventText } from '../charts/words.ts';
import { atAnotherTime } from '../host/clock.ts';
import { isUsageError } from '../kit/usage.ts';
import type { Copy, Property, Scenario } from './scenario.ts';
import {
  actorsIn,
  applied,
  failureIn,
  isFinding,
  type Observed,
  observe,
  pathsOf,
  secondRunDiffers,
} from './world.ts';

/** What is wrong with a run. The message is one sentence. */
export class Finding extends Error {
  /** The type of the anomaly, such as `lost-timer`. */
  readonly type: string;
  /** The actor concerned, as `type/id`. */
  readonly actor: string;

  constructor(type: string, actor: string, message: string) {
    super(message);
    this.type = type;
    this.actor = actor;
  }
}

/** An actor after an entry of the log. */
export type Version = {
  readonly index: number;
  readonly state: ActorState;
  readonly emitted: readonly ActorEvent[];
};

/** A copy of the scenario, with the properties that have held in it at some time. */
type Played = Copy & { readonly held: Set<Property> };

/** A timer or a promise is lost if a healthy cluster leaves it open for so long. A leader repeats its report after 2 s. */
const OVERDUE_MS = 4000;
/** The least time between the end of all faults and the last reads: for an election, and for overdue timers. */
export const SETTLE_MS = 8000;
/** How often an event is run again to tell a machine that is not deterministic from an error of the cluster. */
const RERUNS = 200;
const STORY_LINES = 20;

/** The name of an event in histories. */
export const spellOnce = ({ series, number }: Once) => `${series} ${number}`;

/** Gives the machines the events of a trail, one at a time, and checks the properties after each. */
export class Replay {
  /** The events of clients, by their names. */
  readonly events = new Map<
    string,
    { readonly index: number; readonly actor: string; readonly event: ActorEvent }
  >();
  readonly counts = { events: 0, refused: 0, timers: 0, promises: 0, late: 0 };
  /** The first error of a machine with guessed events. */
  failure: string | null = null;
  readonly #scenario: Scenario;
  readonly #world: { [name: string]: Observed } = {};
  readonly #versions = new Map<string, Version[]>();
  readonly #copies = new Map<number | null, Played>();
  /** The entries that have changed something, by their indexes, each with its event. */
  readonly #steps = new Map<number, readonly [AppliedEvent, ActorEvent]>();

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
  }

  /** The number of actors. */
  get size(): number {
    return this.#versions.size;
  }

  /** The states that no actor has reached, the events that none has taken, and the `sometimes` properties that have never held. */
  get unseen(): readonly string[] {
    const { types, properties } = this.#scenario;
    const actors = Object.entries(this.#world);
    const states = [...types.values()].flatMap(({ name, machine }) => {
      const seen = new Set(
        actors.flatMap(([actor, { visited }]) => (actor.startsWith(`${name}/`) ? visited : [])),
      );
      // An actor does not stay in the others.
      const lasting = statesOf(machine.root).filter(
        ({ type, always, parent }) => type !== 'history' && !always && (type !== 'final' || !parent?.parent),
      );
      return pathsOf(lasting).flatMap((path) => (seen.has(path) ? [] : [`${name} in state ${path}`]));
    });
    const copies = [...this.#copies.values()];
    const never = properties.filter(
      (one) => one.kind === 'sometimes' && !copies.some(({ held }) => held.has(one)),
    );
    const untaken = new Set(
      this.#scenario.copy(null).events.map(({ to, event }) => `${partsOf(to)[0]} take ${event.type}`),
    );
    for (const [{ type, event }] of this.#steps.values()) untaken.delete(`${type.name} take ${event}`);
    return [...states, ...untaken, ...never.map(({ name }) => `"${name}"`)];
  }

  versionsOf(actor: string): readonly Version[] {
    return this.#versions.get(actor) ?? [];
  }

  /** @throws Finding */
  apply([index, op, changes]: TrailEntry): void {
    const actor = `${op.actor}/${op.id}`;
    const before = this.#world[actor]?.state ?? null;
    if (op.type === 'settle' && !waitsFor(before, op)) {
      this.counts.late += 1;
      if (changes.length === 0) return;
      const [type, what] =
        'timer' in op.what ? ['late-timer', op.what.timer] : ['late-result', op.what.promise];
      throw new Finding(
        type,
        actor,
        `${actor} took the end of ${what} at index ${index}, for which it no longer waited`,
      );
    }
    if (op.type === 'send' && op.once !== undefined) {
      const first = this.events.get(spellOnce(op.once));
      if (first !== undefined) {
        throw new Finding(
          'applied-twice',
          actor,
          `${actor} got the same ${op.event.type} at index ${first.index} and at index ${index}`,
        );
      }
      this.events.set(spellOnce(op.once), { index, actor, event: op.event });
    }
    // With another clock, so that a machine which reads the clock has another result than on the cluster.
    const step = atAnotherTime(() => applied(this.#scenario, this.#world, op, index));
    const difference = differenceOf(step.changes, changes, 'on the cluster');
    if (difference !== null) throw this.#explain(actor, step, difference);
    if (op.type === 'send') this.counts[changes.length === 0 ? 'refused' : 'events'] += 1;
    else this.counts['timer' in op.what ? 'timers' : 'promises'] += 1;
    this.#keep(step, eventOf(op, before));
    const failure = failureIn(step);
    this.failure ??= failure;
    if (isFinding(this.#scenario, failure)) throw new Finding('actor-failed', actor, failure);
    if (changes.length > 0) this.#checkProperties(actor);
  }

  /**
   * Checks what must have happened by the end.
   * @param nowMs the wall clock, after the cluster has been without faults for `SETTLE_MS`
   * @throws Finding
   */
  end(nowMs: number): void {
    for (const [actor, { state }] of Object.entries(this.#world)) {
      for (const [timer, { dueMs }] of Object.entries(state.timers ?? {})) {
        if (dueMs < nowMs - OVERDUE_MS)
          throw new Finding('lost-timer', actor, `the timer ${timer} of ${actor} never fired`);
      }
      for (const [child, { since }] of Object.entries(state.invoked ?? {})) {
        const beganMs = this.#steps.get(since)?.[0].op.nowMs ?? nowMs;
        if (beganMs < nowMs - OVERDUE_MS)
          throw new Finding('lost-promise', actor, `the promise ${child} of ${actor} never ended`);
      }
    }
    const isWaiting = (name: string) =>
      (this.#world[name]?.state.timers ?? this.#world[name]?.state.invoked) !== undefined;
    for (const { names, held } of this.#copies.values()) {
      const actors = [...names.values()];
      const open = this.#scenario.properties.find((one) => one.kind === 'eventually' && !held.has(one));
      if (open === undefined || actors.some(isWaiting)) continue;
      throw new Finding(
        'property-broken',
        actors[0] as string,
        `"${open.name}" never happened, and no timer or promise is left`,
      );
    }
  }

  /** The latest events of an actor and of the others in its copy of the scenario, one line each. */
  storyOf(actor: string): string {
    const names = new Set([actor, ...this.#scenario.copy(this.#numberOf(actor)).names.values()]);
    const steps = [...this.#steps.values()].filter(([{ changes }]) =>
      changes.some(([name]) => names.has(name)),
    );
    const rows = steps
      .slice(-STORY_LINES)
      .flatMap(([{ index, type, value, changes }, { type: event, actorId: _, ...data }]) => {
        const owner = type.nodesOf(value ?? {}).find(({ transitions }) => transitions.has(event));
        const text = `${owner ? eventText(owner, event) : event} ${Object.keys(data).length === 0 ? '' : excerpt(data, 40)}`;
        return changes.map(([name, state], place) => [
          place === 0 ? `index ${index}` : '',
          name,
          place === 0 ? text : '',
          `${stateText(state.value)} ${excerpt(state.context, 80)}`,
        ]);
      });
    if (rows.length === 0) return `${actor} has taken no event before.`;
    const widths = [0, 1, 2].map((column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
    const lines = rows.map(
      (row) => `  ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join('  ')}`,
    );
    return [
      `The ${steps.length > STORY_LINES ? `last ${STORY_LINES} ` : ''}events that led there:`,
      ...lines,
    ].join('\n');
  }

  #explain(actor: string, step: AppliedEvent, difference: string): Finding {
    for (let run = 0; run < RERUNS; run += 1) {
      if (secondRunDiffers(this.#scenario, this.#world, step, (again) => again()) === null) continue;
      return new Finding('not-deterministic', actor, notDeterministic(step, difference));
    }
    const text = `after ${step.event} at index ${step.index}, ${difference}. Either the cluster is wrong, or the machine reads something outside of its context`;
    return new Finding('wrong-state', actor, text);
  }

  #keep(step: AppliedEvent, event: ActorEvent): void {
    const { index, changes } = step;
    if (changes.length > 0) this.#steps.set(index, [step, event]);
    Object.assign(this.#world, observe(this.#scenario, this.#world, changes));
    for (const [name, state, emitted] of changes) {
      if (!this.#versions.has(name)) this.#versions.set(name, []);
      this.#versions.get(name)?.push({ index, state, emitted });
    }
  }

  /** The number of the copy that an actor belongs to. */
  #numberOf(actor: string): number | null {
    const number = this.#scenario.hasCopies ? /-(\d+)$/.exec(actor)?.[1] : undefined;
    return number === undefined ? null : Number(number);
  }

  #checkProperties(actor: string): void {
    const number = this.#numberOf(actor);
    const known = this.#copies.get(number);
    const copy = known ?? { ...this.#scenario.copy(number), held: new Set<Property>() };
    // Machines can create actors that are not part of the scenario.
    if (known === undefined && ![...copy.names.values()].includes(actor)) return;
    this.#copies.set(number, copy);
    for (const world of known === undefined ? [{}, this.#world] : [this.#world]) {
      const actors = actorsIn(this.#scenario, world, copy);
      for (const property of this.#scenario.properties) {
        const { kind, name, holds } = property;
        try {
          if (holds(actors, [])) copy.held.add(property);
          else if (kind === 'always') throw new Finding('property-broken', actor, `"${name}" does not hold`);
        } catch (error) {
          if (error instanceof Finding) throw error;
          const reason = isUsageError(error) ? `${error.message}; ${error.hint}` : String(error);
          throw new Finding('property-broken', actor, `"${name}" throws: ${reason}`);
        }
      }
    }
  }
}

/** Whether the actor waits for this timer or promise. The nodes decide that with other code. */
function waitsFor(state: ActorState | null, { what }: SettleOperation): boolean {
  if ('timer' in what) return state?.timers?.[what.timer]?.dueMs === what.dueMs;
  return state?.invoked?.[what.promise]?.since === what.since;
}
