import { subscribe } from 'node:diagnostics_channel';
import { existsSync, writeSync } from 'node:fs';

/** A preload that blocks a node while it reads its executor's output, as long as the file `$STALL_FILE` exists. */

const mustStall = () => existsSync(process.env.STALL_FILE);

subscribe('child_process', ({ process: child }) =>
  child.once('spawn', () =>
    child.stdout.on('data', () => {
      if (mustStall()) writeSync(1, 'the node stalls\n');
      while (mustStall()) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    }),
  ),
);
