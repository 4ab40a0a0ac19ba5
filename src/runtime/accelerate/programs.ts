import type { AnyActorScope, EventObject } from 'xstate';
import type { Configuration, Plans } from './plans.ts';
import { type Fallbacks, programOf } from './program.ts';
import { Run } from './run.ts';
import { canCompile, noteShape } from './shapes.ts';
import type { Snapshot } from './xstate.ts';

/** The size of a program in the cache, in units of about a kilobyte. */
const PIECES = 10;

/** Runs the events of one machine, and compiles programs for the frequent ones. */
export class Programs {
  readonly #plans: Plans;
  readonly #compileAfter: number;

  /** @param compileAfter after how many events of one type in one configuration a program is compiled */
  constructor(plans: Plans, compileAfter: number) {
    this.#plans = plans;
    this.#compileAfter = canCompile ? compileAfter : Number.POSITIVE_INFINITY;
  }

  #run(configuration: Configuration, snapshot: Snapshot, event: EventObject, scope: AnyActorScope): Run {
    return new Run(this.#plans, configuration, snapshot, event, scope);
  }

  /** Handles one event without a program. */
  step(configuration: Configuration, snapshot: Snapshot, event: EventObject, scope: AnyActorScope): Snapshot {
    const plans = this.#plans;
    const first = plans.choice(configuration, event.type);
    const next = this.#run(configuration, snapshot, event, scope).proceed(first);
    first.uses += 1;
    if (first.uses >= this.#compileAfter) this.#compile(configuration, event.type, snapshot.context);
    return next;
  }

  #compile(configuration: Configuration, type: string, context: object): void {
    const plans = this.#plans;
    const first = plans.choice(configuration, type);
    first.uses = 0;
    const limit = plans.machine.options?.maxIterations ?? Number.POSITIVE_INFINITY;
    // With a limit below 1, even the first microstep is an error, which a `Run` reports.
    if (limit < 1 || !plans.hasRoomFor(PIECES)) return;
    configuration.programs.set(type, programOf(first, context, limit, this.#fallbacks(configuration, type)));
  }

  #fallbacks(configuration: Configuration, type: string): Fallbacks {
    const plans = this.#plans;
    // Removes the program, because a case is missing in it. It is compiled again if the event stays frequent.
    const outdate = () => {
      if (configuration.programs.delete(type)) plans.hasRoomFor(-PIECES);
    };
    return {
      proceed: (snapshot, event, scope, choice) =>
        this.#run(configuration, snapshot, event, scope as never).proceed(choice),
      settle: (snapshot, event, scope, reached, choice, context, isNew, iteration) =>
        this.#run(configuration, snapshot, event, scope as never).settle(
          reached,
          context,
          isNew,
          choice,
          iteration,
        ),
      follow(choice, answer) {
        outdate();
        // A step within this step may have added the branch.
        return (answer ? choice.yes : choice.no) ?? plans.follow(choice, answer);
      },
      patched(operation, context, patch) {
        if (noteShape(operation.shapes, patch)) outdate();
        return Object.assign({}, context, patch);
      },
      errorOf: (choice, error) => plans.errorOf(choice, error),
    };
  }
}
