import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/index.ts';

/**
 * A failed grant said `lease "" failed`.
 *
 * Cause: every error quoted the key of its operation, and a grant has none.
 */

it('the error of an operation without a key does not quote an empty key', async () => {
  const client = connect(['http://127.0.0.1:1'], { deadlineMs: 50 });
  onTestFinished(() => client.close());
  await expect(client.lease()).rejects.toThrow(/^lease failed/);
});
