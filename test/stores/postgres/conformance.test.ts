import { describe } from 'vitest';
import { hasPostgres } from '../../support/postgres.ts';

/** The conformance suite of the stores. These files run a second time, on PostgreSQL: see test/server/own-nodes.ts. */
const FILES = [
  'server/history-and-lists',
  'server/indexes',
  'server/repairs',
  'server/idempotency-keys',
  'server/undelivered',
  'server/deploys',
  'cli/actors',
  'server/authorization',
  'server/disclosure',
  'client/ref',
];

describe.runIf(hasPostgres).each(FILES)('%s', async (file) => {
  // The query makes Node evaluate the file again, if this process has imported it before.
  await import(`../../${file}.test.ts?postgres`);
});
