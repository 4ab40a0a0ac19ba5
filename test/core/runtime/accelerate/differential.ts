import { isDeepStrictEqual } from 'node:util';
import type { AnyActorScope, AnyMachineSnapshot, AnyStateMachine } from 'xstate';
import { accelerate } from '../../../../src/core/runtime/accelerate/accelerate.ts';
import { createScope } from '../../../../src/core/runtime/accelerate/scope.ts';
import type { Calls, Event } from './user-functions.ts';

/** Everything that can be observed of one step. */
export type Observation = { readonly [aspect: string]: unknown };

/** One of the two machines that are compared. */
class Side {
  readonly #machine: AnyStateMachine;
  readonly #calls: Calls;
  readonly #scope: AnyActorScope;
  #effects: unknown[] = [];
  #snapshot: AnyMachineSnapshot | null = null;

  constructor(machine: AnyStateMachine, calls: Calls) {
    this.#machine = machine;
    this.#calls = calls;
    const direct = createScope(machine, (event) => this.#effects.push(event));
    const logger = (...args: unknown[]) => this.#effects.push(['log', ...args]);
    const relay = (_from: unknown, _to: unknown, event: unknown) => this.#effects.push(['sent', event]);
    const system = { ...direct.system, _relay: relay };
    this.#scope = Object.assign(direct, { logger, system });
    calls.take();
    this.#effects = [];
  }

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
      this.#snapshot = step(before!);
    } catch (error) {
      failure = describe(error);
    }
    const effects = this.#effects;
    this.#effects = [];
    const calls = this.#calls.take();
    return { failure, calls, effects, isSame: before === this.#snapshot, ...observationOf(this.#snapshot) };
  }
}

/** Everything that can be observed of a snapshot. */
function observationOf(snapshot: AnyMachineSnapshot | null): Observation {
  if (snapshot === null) return {};
  const { status, output, _nodes: nodes } = snapshot;
  return {
    keys: Object.keys(snapshot),
    status,
    output,
    // The value, the context and the rest as text, because the order of regions matters.
    json: JSON.stringify(snapshot),
    error: describe(snapshot.error),
    nodes: nodes.map(({ id }) => id),
    meta: snapshot.getMeta(),
  };
}

function describe(error: unknown): unknown {
  return error instanceof Error ? [error.constructor.name, error.message] : error;
}

/** The accelerated machine and the original one, which are compared at every step. */
export class Pair {
  readonly #stock: Side;
  readonly #fast: Side;

  /** @param limit the size of the accelerator's cache */
  constructor(machine: AnyStateMachine, calls: Calls, limit: number) {
    const accelerated = accelerate(machine, { limit });
    this.#stock = new Side(machine, calls);
    this.#fast = new Side(accelerated, calls);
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
