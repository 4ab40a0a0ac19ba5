/**
 * Work that grows with the data, and so must be able to pause. It yields the cost of what it has just done, where 1
 * stands for about one small key. Any other code may run at a `yield`, so no cursor of the disk may be open there.
 */
export type Sliced<Result = void> = Generator<number, Result, undefined>;

/** Runs sliced work to its end, without a pause. */
export function runToEnd<Result>(work: Sliced<Result>): Result {
  for (;;) {
    const step = work.next();
    if (step.done) return step.value;
  }
}
