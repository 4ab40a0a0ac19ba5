import { filter, interval, type Observable, skip, startWith, switchMap } from 'rxjs';

/** Tests read traces in Node, which has no document. */
type Page = { readonly document?: { readonly hidden: boolean } };

/** A page is offline after so many seconds without a sign of life. A node responds to any request within five. */
const SILENT_SECONDS = 6;

/**
 * Emits each second while there has been no sign of life for too long. It counts ticks rather than time, so a dialog, a
 * hidden tab or a sleeping computer is no silence.
 */
export function silences(signs: Observable<unknown>): Observable<unknown> {
  const ticks = interval(1000).pipe(filter(() => !(globalThis as Page).document?.hidden));
  return signs.pipe(
    startWith(null),
    switchMap(() => ticks.pipe(skip(SILENT_SECONDS - 1))),
  );
}
