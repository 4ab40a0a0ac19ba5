import type { EventObject } from 'xstate';
import type { Test } from './guards.ts';
import { DONE, EFFECTS, type Operation, PATCH, Slot } from './operations.ts';
import type { Choice, Configuration, Plan, Program } from './plans.ts';
import type { DirectScope } from './scope.ts';
import { copying, Source } from './shapes.ts';
import type { Snapshot } from './xstate.ts';

/**
 * Compiles the recorded steps for one type of event in one configuration into a function.
 *
 * `run.ts` executes the plans of all machines with the same code. V8 sees many different functions and contexts
 * there, and cannot specialize it. A program is a separate function that calls only the functions of its own machine.
 * It covers the usual cases: predicates, marked updates and effects, and a few eventless transitions. For all other
 * cases it calls a `Run`, which continues from there.
 */

/** The functions that a program calls when it cannot continue itself. */
export type Fallbacks = {
  /** Continues the selection of transitions, and executes the result. Nothing was executed before. */
  proceed(snapshot: Snapshot, event: EventObject, scope: DirectScope, choice: Choice): Snapshot;
  /**
   * Continues after the first microstep.
   * @param iteration the number of microsteps so far
   * @param choice the current node in the selection of eventless transitions; null for its root
   */
  settle(
    snapshot: Snapshot,
    event: EventObject,
    scope: DirectScope,
    configuration: Configuration,
    choice: Choice | null,
    context: object,
    isNew: boolean,
    iteration: number,
  ): Snapshot;
  /** Returns the next choice for an answer that is new here. The program is then outdated. */
  follow(choice: Choice, answer: boolean): Choice;
  /** Returns the context after a patch whose shape, or whose context's shape, is new here. */
  patched(operation: Operation, context: object, patch: object): object;
  errorOf(choice: Choice, error: unknown): unknown;
};

/** The most predicates and microsteps in one program. Beyond that it calls a `Run`. */
const MAX_CHOICES = 64;
const MAX_PLANS = 32;
/** The most eventless microsteps in a row. */
const MAX_EVENTLESS = 3;

/**
 * Compiles the program for a decision tree.
 *
 * @param context an example. The program is fast for contexts with the same shape, and correct for all
 * @param limit the most microsteps for one event
 */
export function programOf(root: Choice, context: object, limit: number, fallbacks: Fallbacks): Program {
  return new CodeWriter(root.type as string, Object.keys(context), limit, fallbacks).program(root);
}

/** The state of the generated code: the variable with the current context, and whether a new snapshot is needed. */
type Progress = {
  readonly context: string;
  readonly keys: readonly string[];
  readonly isNew: boolean;
  /** The configuration after the first microstep; null before it. */
  readonly reached: Configuration | null;
  readonly microsteps: number;
};

class CodeWriter {
  readonly #source = new Source();
  readonly #type: string;
  readonly #keys: readonly string[];
  readonly #limit: number;
  readonly #fallbacks: string;
  #choices = 0;
  #plans = 0;
  #variables = 0;

  constructor(type: string, keys: readonly string[], limit: number, fallbacks: Fallbacks) {
    this.#type = type;
    this.#keys = keys;
    this.#limit = limit;
    this.#fallbacks = this.#source.constant(fallbacks);
  }

  program(root: Choice): Program {
    const source = this.#source;
    source.add('const c0 = snapshot.context; let at = null, n = 0; try {');
    this.#select(root, { context: 'c0', keys: this.#keys, isNew: false, reached: null, microsteps: 0 });
    source.add(`} catch (error) { throw at === null ? error : ${this.#fallbacks}.errorOf(at, error); }`);
    return source.compile<Program>(['snapshot', 'event', 'scope']);
  }

  /** Generates the code of a decision tree: nested conditions. */
  #select(choice: Choice, progress: Progress): void {
    const { test } = choice;
    if (test === null) {
      this.#source.add('at = null;');
      this.#take(choice, progress);
      return;
    }
    this.#choices += 1;
    if (this.#choices > MAX_CHOICES || !isPlain(test)) {
      this.#fallBack(this.#source.constant(choice), progress);
      return;
    }
    const source = this.#source;
    source.add(`at = ${source.constant(choice)}; if (${this.#question(test, progress.context)}) {`);
    this.#branch(choice, true, progress);
    source.add('} else {');
    this.#branch(choice, false, progress);
    source.add('}');
  }

  #question({ pure, call, params }: Test, context: string): string {
    const { constant } = this.#source;
    if (pure !== null) return `${constant(narrowed(pure, this.#type))}(${context}, event)`;
    return `${constant(call)}({ context: ${context}, event }, ${constant(params)})`;
  }

  #branch(choice: Choice, answer: boolean, progress: Progress): void {
    const next = answer ? choice.yes : choice.no;
    if (next !== null) this.#select(next, progress);
    else this.#fallBack(`${this.#fallbacks}.follow(${this.#source.constant(choice)}, ${answer})`, progress);
  }

  #fallBack(choice: string, { context, isNew, reached, microsteps }: Progress): void {
    const { add, constant } = this.#source;
    const given = 'snapshot, event, scope';
    add('at = null;');
    if (reached === null) add(`return ${this.#fallbacks}.proceed(${given}, ${choice});`);
    else
      add(
        `return ${this.#fallbacks}.settle(${given}, ${constant(reached)}, ${choice}, ${context}, ${isNew}, ${microsteps});`,
      );
  }

  /** Generates the code for the result of a selection. */
  #take(choice: Choice, progress: Progress): void {
    const { plan, configuration } = choice;
    const { reached, microsteps } = progress;
    if (plan === null) {
      if (reached !== null) this.#finish(progress, reached, 'active');
      else this.#settle(configuration, { ...progress, microsteps: 1 });
    } else if (
      isStraight(plan) &&
      microsteps <= MAX_EVENTLESS &&
      microsteps < this.#limit &&
      this.#plans < MAX_PLANS
    ) {
      this.#perform(plan, { ...progress, microsteps: microsteps + 1 });
    } else {
      this.#fallBack(this.#source.constant(choice), progress);
    }
  }

  #perform(plan: Plan, from: Progress): void {
    this.#plans += 1;
    let progress = { ...from, isNew: false };
    for (const operation of plan.operations) {
      if (operation.kind === PATCH) progress = this.#update(operation, progress);
      else if (operation.kind === EFFECTS) this.#emit(operation, progress);
    }
    const hasChanged = progress.isNew || plan.isNew;
    progress = { ...progress, isNew: from.isNew || hasChanged };
    if (plan.isDone) this.#finish(progress, plan.next, 'done', this.#source.constant(plan.output));
    // XState does not look for further eventless transitions after one that changed nothing.
    else if (from.reached !== null && !hasChanged) this.#finish(progress, plan.next, 'active');
    else this.#settle(plan.next, progress);
  }

  #emit(operation: Operation, { context }: Progress): void {
    const does = this.#source.constant(narrowed(operation.does, this.#type));
    this.#source.add(`scope.emitAll(${does}(${context}, event));`);
  }

  /** If the shape of the context is known, the code copies it field by field, which takes V8 a tenth of the time. */
  #update(operation: Operation, progress: Progress): Progress {
    const { add, constant } = this.#source;
    this.#variables += 1;
    const [context, patch] = [`c${this.#variables}`, `p${this.#variables}`];
    const does = constant(narrowed(operation.does, this.#type));
    add(`const ${patch} = ${does}(${progress.context}, event); let ${context};`);
    const { text, keys } = copying(progress, { patch, shapes: operation.shapes, into: context });
    add(text);
    const slowly = `${this.#fallbacks}.patched(${constant(operation)}, ${progress.context}, ${patch})`;
    add(`if (${context} === undefined) ${context} = ${slowly};`);
    return { ...progress, context, keys, isNew: true };
  }

  /** Generates the code after a microstep: the eventless transitions. */
  #settle(configuration: Configuration, progress: Progress): void {
    const reached = { ...progress, reached: configuration };
    const { eventless } = configuration;
    if (eventless === null) this.#fallBack('null', reached);
    else this.#select(eventless, reached);
  }

  #finish({ context, isNew }: Progress, at: Configuration, status: string, output = 'snapshot.output'): void {
    const { add, constant } = this.#source;
    if (!isNew) {
      add('return snapshot;');
      return;
    }
    const { nodes, value, tags } = at;
    const own = ['machine', 'children', 'historyValue', 'matches', 'hasTag', 'can', 'getMeta', 'toJSON'];
    const [machine, ...others] = own.map((name) => `${name}: snapshot.${name}`);
    add(
      `return { status: '${status}', output: ${output}, error: snapshot.error, ${machine}, context: ${context}, ` +
        `_nodes: ${constant(nodes)}, value: ${constant(value)}, tags: ${constant(tags)}, ${others.join(', ')} };`,
    );
  }
}

/** Whether a predicate can be called with known params. */
function isPlain({ pure, computes, params }: Test): boolean {
  return pure !== null || (!computes && !(params instanceof Slot));
}

/** Whether a program can execute a plan. */
function isStraight({ operations, isDone, output }: Plan): boolean {
  // When the machine is done, XState ignores the events of final states.
  return (
    !(output instanceof Slot) &&
    operations.every(({ kind }) => kind === PATCH || kind === EFFECTS || (kind === DONE && isDone))
  );
}

/** The variant of a marked function for this type of event, if there is one. */
function narrowed(does: unknown, type: string): unknown {
  const { narrows } = does as {
    readonly narrows?: { readonly types: readonly string[]; readonly to: unknown };
  };
  return narrows?.types.includes(type) ? narrows.to : does;
}
