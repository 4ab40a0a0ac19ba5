import { monotonicMs } from '../../core/platform/index.ts';
import type { Disk } from '../../core/runtime/index.ts';

/** The same disk. `took` gets the duration of each sync, in milliseconds. */
export function timed(disk: Disk, took: (ms: number) => void): Disk {
  return {
    write: (write) => disk.write(write),
    checkpoint: (checkpoint, changes, done) => disk.checkpoint(checkpoint, changes, done),
    openSnapshot: () => disk.openSnapshot(),
    readEntry: disk.readEntry?.bind(disk),
    readItem: disk.readItem?.bind(disk),
    sync(done) {
      const beganMs = monotonicMs();
      disk.sync((failure) => {
        took(monotonicMs() - beganMs);
        done(failure);
      });
    },
  };
}
