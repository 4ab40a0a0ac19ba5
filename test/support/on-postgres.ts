import { expect } from 'vitest';

/** Whether test/server/stores/postgres/conformance.test.ts runs this test. Then workers on PostgreSQL take the place of Raft nodes. */
export const onPostgres = () => /conformance\.test\.ts$/.test(expect.getState().testPath ?? '');
