import { setFlagsFromString } from 'node:v8';

/** Sets V8's garbage collector for a process that holds many actors (measured with `npm run bench:actors`). */
export function tuneHeapForActors(): void {
  // V8 would allocate the short-lived objects of events among the old ones, and leave most of those pages empty.
  setFlagsFromString('--no-allocation-site-pretenuring');
  // By default, the heap may grow to four times its live size between two collections.
  setFlagsFromString('--heap-growing-percent=30');
}
