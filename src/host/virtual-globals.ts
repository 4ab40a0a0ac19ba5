import { Prng } from '../util/prng.ts';

/** Gives the user's machines a virtual clock and seeded random numbers, so that a seed of `sim` or `check` replays. */

/** Each bundle has its own copy of this module, and they share the state. */
const CURRENT = Symbol.for('actorum.virtual');
type Virtual = { readonly nowMs: number; random(): number };
const shared = globalThis as { [CURRENT]?: Virtual | undefined };

const RealDate = Date;
const nowMs = () => shared[CURRENT]?.nowMs ?? RealDate.now();
const VirtualDate = createVirtualDate(nowMs);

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
  for (let i = 0; i < bytes.length; i += 1) bytes[i] = 256 * (shared[CURRENT] as Virtual).random();
  return view;
}

/** A UUID of version 4 (RFC 9562, section 5.4). */
function randomUUID(): string {
  return 'xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx'.replace(/[xy]/g, (place) => {
    const digit = Math.floor(16 * (shared[CURRENT] as Virtual).random());
    return (place === 'x' ? digit : 8 + (digit % 4)).toString(16);
  });
}

/**
 * Calls a function while `Date` and `performance` show `nowMs`, and `Math.random` and `crypto` draw from `seed`. Errors get
 * no stack, because that would differ between equal runs.
 */
export function withVirtualGlobals<T>(timeMs: number, seed: () => number, run: () => T): T {
  let prng: Prng | undefined;
  const random = () => {
    prng ??= new Prng(seed());
    return prng.between(0, 1);
  };
  const { crypto } = globalThis;
  const usual = [shared[CURRENT], Date, Math.random, performance.now, Error.stackTraceLimit] as const;
  const { randomUUID: usualUUID, getRandomValues } = crypto;
  [shared[CURRENT], globalThis.Date, Math.random] = [{ nowMs: timeMs, random }, VirtualDate, random];
  [performance.now, Error.stackTraceLimit] = [nowMs, 0];
  Object.assign(crypto, { randomUUID, getRandomValues: randomBytes });
  try {
    return run();
  } finally {
    [shared[CURRENT], globalThis.Date, Math.random, performance.now, Error.stackTraceLimit] = usual;
    Object.assign(crypto, { randomUUID: usualUUID, getRandomValues });
  }
}

/** Calls a function that must not use the clock or `Math.random`. If it does, `refuse` gets the name of the global. */
export function withForbiddenGlobals<T>(refuse: (name: string) => never, run: () => T): T {
  const usual = [Date, Math.random, performance.now] as const;
  globalThis.Date = createVirtualDate(() => refuse('the time of Date'));
  Math.random = () => refuse('Math.random()');
  performance.now = () => refuse('performance.now()');
  try {
    return run();
  } finally {
    [globalThis.Date, Math.random, performance.now] = usual;
  }
}

/**
 * Makes `node:crypto` follow `withVirtualGlobals`, too. Modules keep the functions that they import, so call this before
 * they are loaded. Outside of `withVirtualGlobals` the functions stay as they are.
 */
export function followVirtualGlobals(crypto: typeof import('node:crypto')): void {
  const virtual = {
    randomUUID,
    randomBytes: (size: number) => randomBytes(Buffer.alloc(size)),
    randomInt: (first: number, second?: number) => {
      const [min, max] = second === undefined ? [0, first] : [first, second];
      return min + Math.floor((max - min) * (shared[CURRENT] as Virtual).random());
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
