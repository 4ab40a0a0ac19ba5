import { describe, expect, it } from 'vitest';
import { findBrowser, NO_BROWSER } from '../support/browser.ts';
import { hasPostgres } from '../support/postgres.ts';

// Elsewhere, the tests that need these programs are skipped without them.
describe.runIf(process.env.CI === 'true')('with CI=true, the machine has', () => {
  it('PostgreSQL', () => {
    expect(hasPostgres, 'install PostgreSQL, with initdb, postgres and pg_basebackup on the PATH').toBe(true);
  });

  it('a browser', () => {
    expect(findBrowser(), NO_BROWSER).not.toBeNull();
  });
});
