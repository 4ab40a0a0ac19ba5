import { Leftovers } from './leftovers.ts';
import { OwnTimers } from './own-timers.ts';
import { RealWork } from './real-work.ts';
import type { Mismatch } from './session.ts';
import type { TestPath } from './test-path.ts';

/** What one test has learnt about its implementation, and what its paths have left. */
export class TestRun {
  readonly work = new RealWork();
  readonly leftovers = new Leftovers(this.work);
  ownTimers = new OwnTimers();
  /** Whether `send` is known to wait for real input or output while a call or a simulated timer is pending. */
  isSendSlow = false;
  /** Whether a promise of `send` has outlasted its real time, as one does that waits for a later event. */
  doesSendLinger = false;

  async [Symbol.asyncDispose](): Promise<void> {
    using _ = this.work;
    await this.leftovers.release();
  }

  /** Ends the leftovers, and returns the paragraphs of the report about the timers that no path has compared. */
  async finish(hasStop: boolean): Promise<string[]> {
    const unawaited = [...this.ownTimers.uncovered].map((text) => `No path waits for ${text}.`);
    const timers = [...unawaited, this.work.describeTimer(), this.leftovers.describe(hasStop)];
    await this.leftovers.release();
    return [...timers, this.leftovers.describeErrors()];
  }

  /**
   * Whether a failing path passes in another mode, which then holds for the rest of the test. Nothing shows in advance
   * what a promise waits for, or whose a timer is, and these modes would make other tests slow or wrong.
   */
  async adaptTo(
    { path, hasHurried }: Mismatch,
    execute: (path: TestPath) => Promise<Mismatch | null>,
  ): Promise<boolean> {
    const { leftovers, isSendSlow } = this;
    const passes = async () => {
      const hasPassed = (await execute(path)) === null;
      if (hasPassed) this.ownTimers = new OwnTimers();
      return hasPassed;
    };
    this.isSendSlow ||= hasHurried;
    if (this.isSendSlow !== isSendSlow && (await passes())) return true;
    if (leftovers.areShared || leftovers.isEmpty) return false;
    leftovers.areShared = true;
    return passes();
  }
}
