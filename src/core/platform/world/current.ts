/** A world supplies what a user's code reads from outside. This file knows which world holds for the running code. */

/** Each virtual entry of the table is computed from these. The first two are the wall clock and the monotonic clock. */
export type Source = 'Date.now()' | 'performance.now()' | 'Math.random()' | 'crypto';

/** What a world may ask about a timer that a program has started. */
export type TimerTraits = {
  readonly repeats: boolean;
  /** The name of the program's callback; empty for a promise. */
  readonly name: string;
  hasRef(): boolean;
};

/** What a world leaves out stays real. */
export type World = {
  /**
   * Returns milliseconds for a clock, a number in [0, 1) for the other sources, or undefined for the real value. It runs
   * outside of the world.
   * @param name what the code has called, such as `Temporal.Now.instant()`
   */
  readonly read?: (source: Source, name: string) => number | undefined;
  /** Starts a timer, and returns a function that cancels it. `fire` enters the world by itself. */
  readonly startTimer?: ((delayMs: number, fire: () => void, traits?: TimerTraits) => () => void) | undefined;
  /** Receives the name of each function that is about to call `startTimer`. */
  readonly onTimer?: (name: string) => void;
  /** Receives a call that this world cannot simulate, with what to use instead. */
  readonly refuse?: ((name: string, advice: string) => never) | undefined;
  /** Receives each promise that synchronous code creates, because `await` is in no table. It must not throw. */
  readonly onPromise?: ((promise: Promise<unknown>) => void) | undefined;
  /** Receives a call that stays real, and whose result may differ between equal runs. */
  readonly watch?: (name: string) => void;
  /** Whether the console leaves out a line, given the arguments of the call. */
  readonly mutes?: (args: readonly unknown[]) => boolean;
};

type State = {
  /** The world of the synchronous code that runs now. Null hides an asynchronous one. */
  world: World | null | undefined;
  /** The worlds that hold after an `await`, too. It is the part of `AsyncLocalStorage` that we use. */
  storage?: { getStore(): World | null | undefined; run<T>(world: World | null, call: () => T): T };
  /** The replacements of all functions, by the functions. A replacement is its own. */
  readonly replacements: WeakMap<object, object>;
  /** The `Date` that is hidden now, and how many callers need its replacement. */
  usualDate: DateConstructor;
  holds: number;
};

const STATE = Symbol.for('actorum.world');
const globals = globalThis as { [STATE]?: State };
globals[STATE] ??= { world: undefined, replacements: new WeakMap(), usualDate: Date, holds: 0 };

/** Each bundle has its own copy of this module, and they share the state. */
export const shared: State = globals[STATE];

export function currentWorld(): World | undefined {
  return (shared.world === undefined ? shared.storage?.getStore() : shared.world) ?? undefined;
}

/** Calls a synchronous function in a world, or in none. The table must be installed. */
export function enter<T>(world: World | null | undefined, run: () => T): T {
  const outer = shared.world;
  shared.world = world;
  try {
    return run();
  } finally {
    shared.world = outer;
  }
}

/** Like `enter`, but also for what the function awaits, if any asynchronous world was opened. */
export function enterAsync<T>(world: World | null, run: () => T): T {
  const { storage } = shared;
  return storage === undefined ? enter(world, run) : storage.run(world, () => enter(undefined, run));
}

/** Calls a function with the real clocks, random numbers and timers. */
export function outsideWorld<T>(run: () => T): T {
  return enterAsync(null, run);
}
