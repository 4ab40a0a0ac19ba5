import { asObject } from '../../util/containers.ts';
import { enterAsync, outsideWorld, type TimerTraits, type World } from './current.ts';
import { type Call, type Entry, refuse } from './entry.ts';

/** The entries that wait. They run on `World.startTimer`, and a world without it refuses them. */

/** Bundles do not share the class `Timeout`, so this key marks its instances. */
const CANCEL = Symbol.for('actorum.cancel');
/** The running timers whose number a program has asked for. Real timers never get so many. */
const numbered = new Map<number, Timeout>();
let lastNumber = 1e12;

/** A virtual timer, with the methods of Node's. */
class Timeout {
  readonly #world: World;
  readonly #delayMs: number;
  readonly #callback: () => void;
  readonly repeats: boolean;
  readonly name: string;
  #cancel = () => {};
  #isClosed = false;
  #hasRef = true;
  #number: number | undefined;

  constructor(world: World, delay: unknown, callback: () => void, repeats = false, name = '') {
    // Node fires a timer at once if its delay does not fit into 32 bits.
    const delayMs = Number(delay) > 0 && Number(delay) < 2 ** 31 ? Number(delay) : 0;
    this.#world = world;
    this.#delayMs = repeats ? Math.max(1, delayMs) : delayMs;
    this.#callback = callback;
    this.repeats = repeats;
    this.name = name;
    this.refresh();
  }

  refresh(): this {
    this.#cancel();
    if (this.#isClosed) return this;
    this.#cancel = (this.#world.startTimer ?? startRealTimer)(this.#delayMs, this.#fire, this);
    return this;
  }

  readonly #fire = () => {
    this.#cancel = () => {};
    if (this.repeats) this.refresh();
    else numbered.delete(this.#number!);
    enterAsync(this.#world, this.#callback);
  };

  close(): this {
    this.#isClosed = true;
    numbered.delete(this.#number!);
    this.#cancel();
    this.#cancel = () => {};
    return this;
  }

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  [CANCEL](): void {
    this.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  [Symbol.toPrimitive](): number {
    this.#number ??= ++lastNumber;
    numbered.set(this.#number, this);
    return this.#number;
  }
}

/** A program may refresh a timer after its world has ended. */
function startRealTimer(delayMs: number, fire: () => void, traits?: TimerTraits): () => void {
  const real = outsideWorld(() => setTimeout(fire, delayMs));
  if (!traits?.hasRef()) asObject<{ unref(): void }>(real).unref?.();
  return () => clearTimeout(real);
}

function timer(path: string, start: (call: Call) => unknown): Entry {
  return {
    path,
    kind: 'timer',
    answer(call) {
      if (!call.world.startTimer) return refuse(call, 'wait with "after"');
      call.world.onTimer?.(call.name);
      return start(call);
    },
  };
}

function callbackTimer(path: string, hasDelay: boolean, repeats = false): Entry {
  const start = ({ world, args: [callback, ...args], real }: Call) => {
    // The real function throws the usual error.
    if (typeof callback !== 'function') return real();
    const delay = hasDelay ? args.shift() : 0;
    const timeout: Timeout = new Timeout(
      world,
      delay,
      () => callback.apply(timeout, args),
      repeats,
      callback.name,
    );
    return timeout;
  };
  return timer(path, start);
}

/** A timer may be cleared outside of its world, as by the cleanup of a test. */
function clearing(path: string): Entry {
  return {
    path,
    kind: 'timer',
    answersOutside: true,
    answer({ args: [handle], real }) {
      const timeout = (typeof handle === 'object' ? handle : numbered.get(Number(handle))) as Timeout | null;
      return timeout?.[CANCEL] ? timeout[CANCEL]() : real();
    },
  };
}

function sleep(world: World, delay: unknown, value: unknown, options: unknown): Promise<unknown> {
  const { signal } = asObject<{ signal: AbortSignal }>(options);
  return new Promise((resolve, reject) => {
    const timeout = new Timeout(world, delay, () => {
      signal?.removeEventListener('abort', abort);
      resolve(value);
    });
    function abort(): void {
      timeout.close();
      const error = new Error('The operation was aborted', { cause: signal!.reason });
      reject(Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' }));
    }
    if (signal?.aborted) abort();
    else signal?.addEventListener('abort', abort, { once: true });
  });
}

/** As in Node, the ticks that a slow consumer has missed are delivered afterwards. */
async function* tick({ world, args: [delay, value, options] }: Call): AsyncGenerator<unknown> {
  const { signal } = asObject<{ signal: AbortSignal }>(options);
  let due = 0;
  let wake = () => {};
  const onTick = () => {
    due += 1;
    wake();
  };
  const timeout = new Timeout(world, delay, onTick, true);
  const onAbort = () => wake();
  signal?.addEventListener('abort', onAbort);
  try {
    for (; ; due -= 1) {
      if (due === 0 && !signal?.aborted) await new Promise<void>((resolve) => (wake = resolve));
      // With an aborted signal, this rejects at once.
      if (due === 0) await sleep(world, 0, value, options);
      yield value;
    }
  } finally {
    timeout.close();
    signal?.removeEventListener('abort', onAbort);
  }
}

function abortLater({ world, args: [delay] }: Call): AbortSignal {
  const controller = new AbortController();
  const reason = () => new DOMException('The operation was aborted due to timeout', 'TimeoutError');
  new Timeout(world, delay, () => controller.abort(reason())).unref();
  return controller.signal;
}

/** The functions that are both globals and exports of `node:timers`. */
function listCallbackTimers(prefix: string): Entry[] {
  return [
    callbackTimer(`${prefix}setTimeout`, true),
    callbackTimer(`${prefix}setInterval`, true, true),
    callbackTimer(`${prefix}setImmediate`, false),
    ...['Timeout', 'Interval', 'Immediate'].map((kind) => clearing(`${prefix}clear${kind}`)),
  ];
}

export const TIMERS: readonly Entry[] = [...listCallbackTimers(''), timer('AbortSignal.timeout', abortLater)];

const PROMISES = 'node:timers/promises';

export function listNodeTimers(): Entry[] {
  return [
    ...listCallbackTimers('node:timers.'),
    timer(`${PROMISES}.setTimeout`, ({ world, args: [ms, value, options] }) =>
      sleep(world, ms, value, options),
    ),
    timer(`${PROMISES}.setImmediate`, ({ world, args: [value, options] }) => sleep(world, 0, value, options)),
    timer(`${PROMISES}.setInterval`, tick),
    timer(`${PROMISES}.scheduler.wait`, ({ world, args: [ms, options] }) =>
      sleep(world, ms, undefined, options),
    ),
    timer(`${PROMISES}.scheduler.yield`, ({ world }) => sleep(world, 0, undefined, {})),
  ];
}
