import { fromEvent, NEVER, type Observable, takeUntil } from 'rxjs';

/** A setting that can change while a node runs. */
export type Live<T> = {
  readonly current: T;
  /** Emits after `current` may have changed. */
  readonly changes: Observable<void>;
};

export function constant<T>(current: T): Live<T> {
  return { current, changes: NEVER };
}

/** Returns a setting that is computed from another one on each read. */
export function derive<T, U>(source: Live<T>, compute: (value: T) => U): Live<U> {
  return {
    get current() {
      return compute(source.current);
    },
    changes: source.changes,
  };
}

/** Returns the same setting, whose subscriptions end with the signal. They would keep a closed server in memory. */
export function until<T>(source: Live<T>, signal: AbortSignal): Live<T> {
  return {
    get current() {
      return source.current;
    },
    changes: source.changes.pipe(takeUntil(fromEvent(signal, 'abort'))),
  };
}
