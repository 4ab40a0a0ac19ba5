import { createHook } from 'node:async_hooks';
import { currentWorld, type World } from '../../core/platform/world/current.ts';
import { below, type Entry } from '../../core/platform/world/entry.ts';
import { createInstaller } from '../../core/platform/world/install.ts';

/** Tells the world of a path about the things that no function of the table shows. */
export type PathWorld = World & {
  /** Receives the reason of an unhandled rejection. Returns false to leave it to the process. */
  readonly onRejection?: (reason: unknown) => boolean;
  /** Receives each real timer, request and handle that Node creates, whichever function has asked for it. */
  readonly onResource?: (id: number, type: string, resource: object) => void;
  /** Receives a promise of Web Crypto, whose job does not show that it is asynchronous. Returns the one for the caller. */
  readonly onJob?: (promise: Promise<unknown>) => Promise<unknown>;
  /** The animation frames that are requested, each with a function that runs it early. */
  readonly frames?: Map<unknown, () => void> | undefined;
};

const pathWorld = (): PathWorld | undefined => currentWorld();

let catchesRejections = false;

/** A listener would not do: the test runner's own listener would end the test before it has reported its path. */
function catchRejections(): void {
  catchesRejections = true;
  process.emit = new Proxy(process.emit, {
    apply: (emit, self, args) =>
      (args[0] === 'unhandledRejection' && pathWorld()?.onRejection?.(args[1])) ||
      Reflect.apply(emit, self, args),
  });
}

type FrameOwner = { cancelAnimationFrame?(id: unknown): void; window?: FrameOwner };

/** A DOM in Node, such as jsdom, starts a timer for its frames. That stays, for an animation without an end. */
function listFrameEntries(prefix: string): Entry[] {
  const framesOf = (world: PathWorld) => world.frames;
  const request: Entry['answer'] = ({ world, args: [callback], real }) => {
    const frames = framesOf(world);
    if (frames === undefined || typeof callback !== 'function') return real();
    const id = real([(timeMs: number) => frames.delete(id) && callback(timeMs)]);
    frames.set(id, () => {
      const globals = globalThis as FrameOwner;
      (prefix === '' ? globals : globals.window)?.cancelAnimationFrame?.(id);
      frames.delete(id);
      callback(world.read!('performance.now()', 'performance.now()'));
    });
    return id;
  };
  const cancel: Entry['answer'] = ({ world, args: [id], real }) => {
    framesOf(world)?.delete(id);
    return real();
  };
  return [
    { path: `${prefix}requestAnimationFrame`, kind: 'timer', answer: request },
    { path: `${prefix}cancelAnimationFrame`, kind: 'timer', answer: cancel },
  ];
}

function toJobEntry(path: string): Entry {
  const answer = (world: PathWorld, promise: Promise<unknown>) => world.onJob?.(promise) ?? promise;
  return { path, kind: 'watched', answer: ({ world, real }) => answer(world, real() as Promise<unknown>) };
}

const installEntries = createInstaller([
  ...['', 'window.'].flatMap(listFrameEntries),
  ...below('crypto.subtle', 'digest sign verify encrypt decrypt deriveBits deriveKey').map(toJobEntry),
]);

/** Call it before each use of a path's world, because `start` may create the DOM. */
export function installPathWorld(): void {
  if (!catchesRejections) catchRejections();
  installEntries();
}

const endListeners = new Set<(id: number) => void>();
/** Without promises, the hook costs little. */
const hook = createHook({
  trackPromises: false,
  init: (id, type, _trigger, resource) => pathWorld()?.onResource?.(id, type, resource),
  after(id) {
    for (const listener of endListeners) listener(id);
  },
});

/** Calls `onResource` of the worlds until the result is disposed. @param onEnd gets the id of a resource after its callback */
export function watchResources(onEnd: (id: number) => void): Disposable {
  endListeners.add(onEnd);
  hook.enable();
  return {
    [Symbol.dispose]() {
      endListeners.delete(onEnd);
      if (endListeners.size === 0) hook.disable();
    },
  };
}
