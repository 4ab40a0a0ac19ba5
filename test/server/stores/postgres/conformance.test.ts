import { describe } from 'vitest';
import { soakOnly } from '../../../support/more.ts';
import { hasPostgres } from '../../../support/postgres.ts';

/** The conformance suite of the stores. These files run a second time, on PostgreSQL: see test/server/own-nodes.ts. */
const FILES = [
  'server/routes/history-and-lists',
  'server/routes/indexes',
  'server/routes/import',
  'server/routes/actor-streams',
  'server/routes/repairs',
  'server/routes/idempotency-keys',
  'server/routes/send-with-input',
  'server/routes/dead-letters',
  'server/deploys',
  'server/workflows',
  'server/http/authorization',
  // These test the layers above the store.
  ...soakOnly(
    'server/cli/actors',
    'server/console/page',
    'server/http/disclosure',
    'server/http/route-permissions',
    'server/http/tenants',
  ),
  'client/ref',
  'server/regressions/repeated-bulk-change-selects-again',
  'server/regressions/restore-bills-under-new-keys',
  'server/regressions/deleted-actor-stays-in-its-keys',
  'server/regressions/each-turn-writes-the-whole-conversation',
  'server/regressions/one-entry-writes-the-whole-map',
];

describe.runIf(hasPostgres).each(FILES)('%s', async (file) => {
  // Vitest collects a skipped suite, too, and leaves the tests of its nested suites unfinished.
  if (!hasPostgres) return;
  // The query makes Node evaluate the file again, if this process has imported it before.
  await import(`../../../${file}.test.ts?postgres`);
});
