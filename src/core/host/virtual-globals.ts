import { Prng } from '../util/prng.ts';

/** Gives the user's machines a virtual clock and seeded random numbers, so that a seed of `sim` or `check` replays. */

/** Supplies each reading: milliseconds for the clocks, and a number in [0, 1) for the other two sources. */
export type Readings = (source: 'Date.now()' | 'performance.now()' | 'Math.random()' | 'crypto') => number;

/** Each bundle has its own copy of this module, and they share the state. */
const CURRENT = Symbol.for('actorum.virtual');
const shared = globalThis as { [CURRENT]?: Readings | undefined };

/** Takes one reading; undefined outside of `withReadings`. The supplier itself sees the real clock. */
function read(source: Parameters<Readings>[0]): number | undefined {
  const supply = shared[CURRENT];
  shared[CURRENT] = undefined;
  try {
    return supply?.(source);
  } finally {
    shared[CURRENT] = supply;
  }
}

const RealDate = Date;
const realRandom = Math.random;
const VirtualDate = createVirtualDate(() => read('Date.now()') ?? RealDate.now());
const random = () => read('Math.random()') ?? realRandom();
const monotonicMs = () =>
  read('performance.now()') ?? Object.getPrototypeOf(performance).now.call(performance);

/** Returns a `Date` that takes the present time from `readMs`. Its instances are real dates. */
export function createVirtualDate(readMs: () => number): DateConstructor {
  return new Proxy(RealDate, {
    apply: () => new RealDate(readMs()).toString(),
    construct: (target, args, newTarget) =>
      Reflect.construct(target, args.length === 0 ? [readMs()] : args, newTarget),
    get: (target, name) => (name === 'now' ? readMs : Reflect.get(target, name)),
  });
}

function randomBytes<T extends ArrayBufferView>(view: T): T {
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
  let word = 0;
  for (let i = 0; i < bytes.length; i += 1) {
    word = i % 4 === 0 ? 2 ** 32 * read('crypto')! : word >>> 8;
    bytes[i] = word;
  }
  return view;
}

/** A UUID of version 4 (RFC 9562, section 5.4). */
function randomUUID(): string {
  const digits = Array.from(randomBytes(new Uint8Array(15)), (byte) => byte.toString(16).padStart(2, '0'));
  return digits.join('').replace(/(.{8})(.{4})(.{3})(.{3})/, '$1-$2-4$3-8$4-');
}

const realCrypto = (): typeof globalThis.crypto => Object.getPrototypeOf(globalThis.crypto);
const VIRTUAL_CRYPTO = {
  randomUUID: () => (shared[CURRENT] ? randomUUID() : realCrypto().randomUUID.call(globalThis.crypto)),
  getRandomValues: (view: Uint8Array<ArrayBuffer>) =>
    shared[CURRENT] ? randomBytes(view) : realCrypto().getRandomValues.call(globalThis.crypto, view),
};

/** Installs the virtual globals, and returns a function that restores the usual ones. */
function replaceGlobals(): () => void {
  const { crypto } = globalThis;
  const usual = [Date, Math.random, performance.now] as const;
  const { randomUUID, getRandomValues } = crypto;
  [globalThis.Date, Math.random, performance.now] = [VirtualDate, random, monotonicMs];
  Object.assign(crypto, VIRTUAL_CRYPTO);
  return () => {
    [globalThis.Date, Math.random, performance.now] = usual;
    Object.assign(crypto, { randomUUID, getRandomValues });
  };
}

let areInstalled = false;
let refuseIo: ((name: string) => never) | null = null;

/**
 * Calls a function while the virtual globals are installed. They act like the real ones, except within `withReadings`
 * and `withoutIo`. Installing them takes as long as a step, so a run of many steps does it once, around all of them.
 */
export function withInstalledGlobals<T>(run: () => T): T {
  if (areInstalled) return run();
  const restoreGlobals = replaceGlobals();
  const io = { setTimeout, setInterval, fetch };
  for (const [name, real] of Object.entries(io))
    Reflect.set(
      globalThis,
      name,
      (...args: unknown[]) => refuseIo?.(`${name}()`) ?? Reflect.apply(real, globalThis, args),
    );
  areInstalled = true;
  try {
    return run();
  } finally {
    areInstalled = false;
    Object.assign(globalThis, io);
    restoreGlobals();
  }
}

/** Calls a function while `Date`, `performance`, `Math.random` and `crypto` take their values from `supply`. */
export function withReadings<T>(supply: Readings, run: () => T): T {
  const usual = shared[CURRENT];
  shared[CURRENT] = supply;
  try {
    return withInstalledGlobals(run);
  } finally {
    shared[CURRENT] = usual;
  }
}

/**
 * Loads modules while the virtual globals are installed. A library that keeps `Math.random` from the time of its import,
 * as lodash does, then follows `withReadings` and `watchingFloor`, too. Outside of those, it gets real values.
 */
export async function loadWithVirtualGlobals<T>(load: () => Promise<T>): Promise<T> {
  const restoreGlobals = replaceGlobals();
  Math.floor = watchedFloor;
  try {
    return await load();
  } finally {
    Math.floor = realFloor;
    restoreGlobals();
  }
}

/** Clocks that show `timeMs`, and random numbers that come from `seed`. */
export function createSeededReadings(timeMs: number, seed: () => number): Readings {
  let prng: Prng | undefined;
  return (source) => {
    if (source === 'Date.now()' || source === 'performance.now()') return timeMs;
    prng ??= new Prng(seed());
    return prng.fraction();
  };
}

/**
 * Calls a function while the clocks show `timeMs`, and random numbers come from `seed`. Errors get no stack, because
 * that would differ between equal runs.
 */
export function withVirtualGlobals<T>(timeMs: number, seed: () => number, run: () => T): T {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    return withReadings(createSeededReadings(timeMs, seed), run);
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** Calls a function that must not start real timers or requests. If it does, `refuse` gets the name of the global. */
export function withoutIo<T>(refuse: (name: string) => never, run: () => T): T {
  const usual = refuseIo;
  refuseIo = refuse;
  try {
    return withInstalledGlobals(run);
  } finally {
    refuseIo = usual;
  }
}

const realFloor = Math.floor;
let reportFloor: ((argument: number) => void) | null = null;

function watchedFloor(argument: number): number {
  reportFloor?.(argument);
  return realFloor(argument);
}

/** Calls a function, and reports each argument that it passes to `Math.floor`. */
export function watchingFloor<T>(report: (argument: number) => void, run: () => T): T {
  [Math.floor, reportFloor] = [watchedFloor, report];
  try {
    return run();
  } finally {
    [Math.floor, reportFloor] = [realFloor, null];
  }
}

const SILENT_CONSOLE = new Proxy({} as Console, { get: () => () => {} });

/** Calls a function that repeats earlier steps, whose log lines were printed already. */
export function withoutConsole<T>(run: () => T): T {
  return withConsole(SILENT_CONSOLE, run);
}

/** Calls a function whose log lines begin with the current result of `label`. */
export function withLabelledConsole<T>(label: () => string, run: () => T): T {
  // Only the first argument can be a format.
  const labelled = interceptConsole((write, values) =>
    write(typeof values[0] === 'string' ? `${label()} ${values.shift()}` : label(), ...values),
  );
  return withConsole(labelled, run);
}

const MAX_HELD_LINES = 100_000;

/** Calls a function, and holds back its log lines. @param held receives a function that writes each of them */
export function withHeldConsole<T>(held: (() => void)[], run: () => T): T {
  const holding = interceptConsole((write, values) => {
    if (held.push(() => write(...values)) > MAX_HELD_LINES) for (const release of held.splice(0)) release();
  });
  return withConsole(holding, run);
}

function interceptConsole(onLine: (write: Console['log'], values: unknown[]) => void): Console {
  const usual = console;
  const replacement: Console = Object.create(usual);
  for (const level of ['log', 'info', 'debug', 'warn', 'error'] as const)
    replacement[level] = (...values) => onLine(usual[level].bind(usual), values);
  return replacement;
}

function withConsole<T>(replacement: Console, run: () => T): T {
  const usual = console;
  globalThis.console = replacement;
  try {
    return run();
  } finally {
    globalThis.console = usual;
  }
}

/**
 * Makes `node:crypto` follow `withReadings`, too. Modules keep the functions that they import, so call this before
 * they are loaded. Outside of `withReadings` the functions stay as they are.
 */
export function followVirtualGlobals(crypto: typeof import('node:crypto')): void {
  const virtual = {
    randomUUID,
    randomBytes: (size: number) => randomBytes(Buffer.alloc(size)),
    randomInt: (first: number, second?: number) => {
      const [min, max] = second === undefined ? [0, first] : [first, second];
      return min + Math.floor((max - min) * random());
    },
  };
  for (const [name, call] of Object.entries(virtual) as [
    keyof typeof virtual,
    (...args: unknown[]) => unknown,
  ][]) {
    const real = crypto[name] as (...args: unknown[]) => unknown;
    const isVirtual = (args: unknown[]) => shared[CURRENT] !== undefined && typeof args.at(-1) !== 'function';
    Object.assign(crypto, { [name]: (...args: unknown[]) => (isVirtual(args) ? call : real)(...args) });
  }
}
