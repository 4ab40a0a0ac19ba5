import type { JsonText } from '../../../machines/util/index.ts';
import { type ChangeSink, MAX_RECENT_PROGRESS, sizeOfProgress } from '../actors/actor-service.ts';
import type { ProgressEvent } from '../actors/owner/ports.ts';

/** What may wait for one slow watcher: a whole replay, and a little more. It misses further events, but no snapshot. */
const MAX_WAITING_SIZE = 1.2 * MAX_RECENT_PROGRESS;

export type MergedSink = ChangeSink & {
  /** Sends a progress event. If it returns false, the stream pauses until the `drain` event. */
  emit(progress: ProgressEvent): boolean;
};

/**
 * Merges an actor's progress events into the stream of its steps. They bypass the store, and so often arrive early. Each
 * waits for the step after which it was emitted, and precedes the next one.
 * @param watch subscribes to the progress events, and returns a function that unsubscribes
 */
export function mergeProgress(
  sink: MergedSink,
  watch: (listener: (progress: ProgressEvent) => void) => () => void,
): ChangeSink {
  const waiting: ProgressEvent[] = [];
  let waitingSize = 0;
  /** All steps up to this index have been passed on. */
  let reached = -1;
  let nextStep: { readonly index: number; readonly data: JsonText } | null = null;
  let hasCapacity = true;
  let isStorePaused = false;
  const flush = () => {
    while (hasCapacity) {
      const [first] = waiting;
      if (first !== undefined && first.index <= reached) {
        waiting.shift();
        waitingSize -= sizeOfProgress(first);
        hasCapacity = sink.emit(first);
      } else if (nextStep !== null) {
        const { index, data } = nextStep;
        nextStep = null;
        reached = index;
        hasCapacity = sink.change(index, data);
      } else return;
    }
  };
  const flushForStore = () => {
    flush();
    isStorePaused = !hasCapacity;
    return hasCapacity;
  };
  const offer = (progress: ProgressEvent) => {
    if (waitingSize >= MAX_WAITING_SIZE) return;
    waiting.push(progress);
    waitingSize += sizeOfProgress(progress);
    flush();
  };
  return {
    ...sink,
    change(index, data) {
      nextStep = { index, data };
      return flushForStore();
    },
    progress(index) {
      reached = index;
      hasCapacity &&= sink.progress(index);
      return flushForStore();
    },
    on(event, listener) {
      if (event === 'close') {
        // A store listens for `close` once it has accepted the stream.
        const unwatch = watch(offer);
        return sink.on(event, () => {
          unwatch();
          listener();
        });
      }
      return sink.on(event, () => {
        hasCapacity = true;
        if (!isStorePaused) flush();
        else if (flushForStore()) listener();
      });
    },
  };
}
