import { defineHandler } from './define.ts';

/** The `maelstrom-io` chart answers `echo` in every workload. So this one has no further requests, and no replication. */
export const echo = defineHandler(
  {},
  { replication: 'none', start: () => ({ answer: (none: never) => none }) },
);
