import { SUSPENSE_THROTTLE } from './react.ts';
import type { PendingTimer } from './session.ts';
import { MAX_FRAMES } from './virtual-time.ts';

/** The scripts that a test runs inside a page, to see and to finish the work of a step. */

/**
 * Counts the page's requests, because an ignored reply changes nothing on it. It also notes the timers and frames that
 * Playwright's clock holds, so it must run after the script of that clock.
 */
export const INSTALL_PROBE = `(numbers) => {
  const probe = (globalThis.actorumProbe = { sent: 0, open: 0, numbers, timers: new Map(), frames: new Map(), real: new Set() });
  const watch = (owner, name, isRequest) => {
    const usual = owner[name];
    owner[name] = function (...args) {
      const promise = usual.apply(this, args);
      probe.sent += isRequest;
      probe.open += 1;
      return promise.finally(() => (probe.open -= 1));
    };
  };
  watch(globalThis, 'fetch', 1);
  for (const name of ['arrayBuffer', 'blob', 'bytes', 'formData', 'json', 'text']) watch(Response.prototype, name, 0);
  const { send } = XMLHttpRequest.prototype;
  XMLHttpRequest.prototype.send = function (body) {
    this.addEventListener('loadend', () => (probe.open -= 1), { once: true });
    probe.sent += 1;
    probe.open += 1;
    send.call(this, body);
  };
  let state = 1;
  Math.random = () => probe.numbers.shift() ?? (state = (state * 48271) % 2147483647) / 2147483647;

  for (const name of ['EventSource', 'WebSocket', 'Worker'])
    globalThis[name] = new Proxy(globalThis[name], {
      construct(type, args, target) {
        // The socket of a development server only reloads the page.
        if (!/^vite-/.test(args[1])) probe.real.add(name);
        return Reflect.construct(type, args, target);
      },
    });
  const { open } = IDBFactory.prototype;
  IDBFactory.prototype.open = function (...args) {
    probe.real.add('IndexedDB');
    return open.apply(this, args);
  };

  const hold = (startName, cancelName, createArguments) => {
    const [start, cancel] = [globalThis[startName], globalThis[cancelName]];
    const repeats = startName === 'setInterval';
    const forget = (id) => probe.timers.delete(id) || probe.frames.delete(id);
    globalThis[cancelName] = (id) => (forget(id), cancel(id));
    globalThis[startName] = (callback, option, ...args) => {
      if (typeof callback !== 'function') return start(callback, option, ...args);
      const hasDelay = !createArguments && !${SUSPENSE_THROTTLE}.test(callback.name);
      const delayMs = !hasDelay ? 0 : Math.max(Math.trunc(option) || 0, Number(repeats));
      const timer = { dueMs: Date.now() + delayMs, delayMs, repeats };
      const fire = (...given) => {
        timer.dueMs += delayMs;
        if (!repeats) forget(id);
        callback(...given);
      };
      const id = start(fire, option, ...args);
      // The clock would delay a timer without a delay by 1 ms, if another timer starts it.
      if (delayMs === 0) probe.frames.set(id, () => (cancel(id), fire(...(createArguments?.() ?? args))));
      else if (delayMs < 2 ** 31) probe.timers.set(id, timer);
      return id;
    };
  };
  hold('setTimeout', 'clearTimeout');
  hold('setInterval', 'clearInterval');
  hold('requestAnimationFrame', 'cancelAnimationFrame', () => [performance.now()]);
  hold('requestIdleCallback', 'cancelIdleCallback', () => [{ didTimeout: false, timeRemaining: () => 50 }]);
}`;

/** What `READ_PROBE` returns. The due times of these timers count from now. */
export type ProbeReading = {
  readonly sent: number;
  readonly open: number;
  readonly timers: PendingTimer[];
  /** What the page uses that runs in real time. */
  readonly real: string[];
};

/**
 * Runs the frames that the page has requested, while its clock stands. Frameworks also render in tasks of their own, and the
 * clock does not hold back messages.
 */
export const READ_PROBE = `(async () => {
  const { frames, timers } = actorumProbe;
  for (let frame = 0; ; frame += 1) {
    for (let turn = 0; turn < 3; turn += 1) {
      const { port1, port2 } = new MessageChannel();
      await new Promise((resolve) => ((port1.onmessage = resolve), port2.postMessage(0)));
    }
    if (frames.size === 0 || frame === ${MAX_FRAMES}) break;
    for (const id of [...frames.keys()])
      try {
        frames.get(id)?.();
      } catch (error) {
        reportError(error);
      }
  }
  const { sent, open } = actorumProbe;
  const real = [...actorumProbe.real, ...(document.getAnimations().length > 0 ? ['a CSS animation'] : [])];
  return { sent, open, real, timers: [...timers.values()].map((timer) => ({ ...timer, dueMs: timer.dueMs - Date.now() })) };
})()`;
