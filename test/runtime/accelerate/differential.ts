import { isDeepStrictEqual } from 'node:util';
import { type AnyActorScope, type AnyMachineSnapshot, type AnyStateMachine, createActor } from 'xstate';
import { accelerate, createScope } from '../../../src/runtime/accelerate/index.ts';
import type { Calls, Event } from './user-functions.ts';

/** Everything that can be observed of one step. */
export type Observation = { readonly [aspect: string]: unknown };

/** One of the two machines that are compared. */
export interface Side {
  start(input: unknown): Observation;
  send(event: Event): Observation;
  /** Continues from a persisted snapshot. */
  restore(): Observation;
}

export type Mode = 'direct' | 'scope' | 'actor';

/** A machine that is stepped through `transition`, with a scope of the accelerator or any other scope. */
export class SteppedSide implements Side {
  readonly #machine: AnyStateMachine;
  readonly #calls: Calls;
  readonly #scope: AnyActorScope;
  #effects: unknown[] = [];
  #snapshot: AnyMachineSnapshot | null = null;

  constructor(machine: AnyStateMachine, calls: Calls, mode: Mode) {
    this.#machine = machine;
    this.#calls = calls;
    const direct = createScope(machine, (event) => this.#effects.push(event));
    const logger = (...args: unknown[]) => this.#effects.push(['log', ...args]);
    const relay = (_from: unknown, _to: unknown, event: unknown) => this.#effects.push(['sent', event]);
    const system = { ...direct.system, _relay: relay };
    if (mode === 'direct') this.#scope = Object.assign(direct, { logger, system });
    else this.#scope = { ...direct, logger, system, actionExecutor: this.#executor } as AnyActorScope;
    calls.take();
    this.#effects = [];
  }

  readonly #executor = (action: { type: string; params: unknown; info: unknown; exec?: Executed }) => {
    const keys = [Object.keys(action), Object.keys(action.info as object)];
    this.#effects.push(['action', action.type, withoutSelf(action.params), ...keys]);
    action.exec?.(action.info, action.params);
  };

  start(input: unknown): Observation {
    return this.#observe(() => this.#machine.getInitialSnapshot(this.#scope, input));
  }

  send(event: Event): Observation {
    return this.#observe((snapshot) => this.#machine.transition(snapshot, event as never, this.#scope));
  }

  restore(): Observation {
    return this.#observe((snapshot) => {
      const persisted = JSON.parse(JSON.stringify(this.#machine.getPersistedSnapshot(snapshot)));
      return this.#machine.restoreSnapshot(persisted as never, this.#scope);
    });
  }

  #observe(step: (snapshot: AnyMachineSnapshot) => AnyMachineSnapshot): Observation {
    const before = this.#snapshot;
    let failure: unknown = null;
    try {
      this.#snapshot = step(before as AnyMachineSnapshot);
    } catch (error) {
      failure = describe(error);
    }
    const effects = this.#effects;
    this.#effects = [];
    const calls = this.#calls.take();
    return { failure, calls, effects, isSame: before === this.#snapshot, ...observationOf(this.#snapshot) };
  }
}

type Executed = (info: unknown, params: unknown) => void;

/** A machine in an actor with an inspector. */
export class ActorSide implements Side {
  readonly #machine: AnyStateMachine;
  readonly #calls: Calls;
  #actor: ReturnType<typeof createActor> | null = null;
  #told: unknown[] = [];

  constructor(machine: AnyStateMachine, calls: Calls) {
    this.#machine = machine;
    this.#calls = calls;
  }

  start(input: unknown): Observation {
    return this.#begin({ input });
  }

  send(event: Event): Observation {
    // XState logs a warning for every event after the end.
    if (this.#actor?.getSnapshot().status === 'active') this.#actor.send(event);
    return this.#observe();
  }

  restore(): Observation {
    const snapshot = JSON.parse(JSON.stringify(this.#actor?.getPersistedSnapshot()));
    return this.#begin({ snapshot });
  }

  #begin(options: object): Observation {
    const actor = createActor(this.#machine, {
      ...options,
      logger: (...args) => this.#told.push(['log', ...args]),
      inspect: (inspected) => {
        const { type } = inspected;
        if (type === '@xstate.action')
          this.#told.push([type, inspected.action.type, withoutSelf(inspected.action.params)]);
        if (type === '@xstate.event') this.#told.push([type, inspected.event]);
        if (type === '@xstate.snapshot')
          this.#told.push([type, inspected.event, JSON.stringify(inspected.snapshot)]);
      },
    });
    actor.on('*', (emitted) => this.#told.push(['emitted', emitted]));
    actor.subscribe({
      next: (snapshot) => this.#told.push(['next', JSON.stringify(snapshot)]),
      error: (error) => this.#told.push(['error', describe(error)]),
      complete: () => this.#told.push('complete'),
    });
    this.#actor = actor;
    actor.start();
    return this.#observe();
  }

  #observe(): Observation {
    const told = this.#told;
    this.#told = [];
    return {
      told,
      calls: this.#calls.take(),
      ...observationOf(this.#actor?.getSnapshot() as AnyMachineSnapshot),
    };
  }
}

/** The params of an action, without the actor, which differs between the two sides. */
function withoutSelf(params: unknown): unknown {
  return typeof params === 'object' && params !== null && 'to' in params ? { ...params, to: 'self' } : params;
}

/** Everything that can be observed of a snapshot. */
function observationOf(snapshot: AnyMachineSnapshot | null): Observation {
  if (snapshot === null) return {};
  const { status, output, _nodes: nodes } = snapshot;
  // After an error, the snapshot of an actor is a copy without these properties.
  const isWhole = nodes !== undefined;
  return {
    keys: Object.keys(snapshot),
    status,
    output,
    // The value, the context and the rest as text, because the order of regions matters.
    json: JSON.stringify(snapshot),
    error: describe(snapshot.error),
    nodes: isWhole && nodes.map(({ id }) => id),
    meta: isWhole && snapshot.getMeta(),
  };
}

function describe(error: unknown): unknown {
  return error instanceof Error ? [error.constructor.name, error.message] : error;
}

/** The accelerated machine and the original one, which are compared at every step. */
export class Pair {
  readonly #stock: Side;
  readonly #fast: Side;

  /**
   * @param limit the size of the accelerator's cache
   * @param compileAfter the number of steps before a program is compiled
   */
  constructor(machine: AnyStateMachine, calls: Calls, mode: Mode, limit: number, compileAfter = 1) {
    const accelerated = accelerate(machine, { limit, compileAfter });
    const side = (of: AnyStateMachine) =>
      mode === 'actor' ? new ActorSide(of, calls) : new SteppedSide(of, calls, mode);
    this.#stock = side(machine);
    this.#fast = side(accelerated);
  }

  start(input?: unknown): Observation {
    return this.#compare('start', (side) => side.start(input));
  }

  send(event: Event): Observation {
    return this.#compare(JSON.stringify(event), (side) => side.send(event));
  }

  restore(): Observation {
    return this.#compare('restore', (side) => side.restore());
  }

  #compare(name: string, act: (side: Side) => Observation): Observation {
    const expected = act(this.#stock);
    const actual = act(this.#fast);
    for (const aspect of Object.keys(expected)) {
      if (isDeepStrictEqual(actual[aspect], expected[aspect])) continue;
      const [is, should] = [JSON.stringify(actual[aspect]), JSON.stringify(expected[aspect])];
      throw new Error(
        `after ${name}, ${aspect} of the accelerated machine is\n${is}\nand should be\n${should}`,
      );
    }
    return expected;
  }
}
