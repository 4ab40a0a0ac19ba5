import { describe, expect, it, onTestFinished } from 'vitest';
import { hasPostgres } from '../../support/postgres.ts';
import { ACTORS, workers, write } from '../stores/postgres/workers.ts';

/**
 * On PostgreSQL, one step with a wrong checksum harmed all actors of a worker. A repeated event for that step made the
 * worker lose its partitions. A stream of that step stalled the streams of other actors.
 *
 * Cause: the worker took the error for an outage of the database, and repeated a query that many actors share.
 */

const LONG = 'long '.repeat(500);
const KEY = { 'idempotency-key': 'second' };

/** A worker whose actor `bad` has a corrupt second step. */
async function corruptWorker() {
  const nodes = await workers(1, ACTORS);
  const send = (id: string, value: string, headers = {}) =>
    nodes.ask('POST', `/actors/register/${id}`, write(value), headers);
  const first = await send('bad', `${LONG}1`);
  const second = await send('bad', `${LONG}2`, KEY);
  // The delta of a long step begins with its checksum.
  await nodes.sql(
    "update $schema.steps set view = overlay(view placing '00000000' from 1) where long_base is not null",
  );
  return { ...nodes, send, firstIndex: first.body.index, second };
}

describe.skipIf(!hasPostgres)('a corrupt step on PostgreSQL', () => {
  it('is treated like a trimmed step when its event is retried', async () => {
    const { send, second } = await corruptWorker();
    await send('bad', `${LONG}3`);
    expect(await send('bad', `${LONG}2`, KEY)).toMatchObject({
      status: 200,
      body: { index: second.body.index, context: { value: `${LONG}3` } },
    });
  });

  it('ends only the streams that need it', async () => {
    const { send, urls, firstIndex } = await corruptWorker();
    await send('good', 'intact');
    const actors = [
      { type: 'register', id: 'bad', since: firstIndex },
      { type: 'register', id: 'good', since: 0 },
    ];
    const abort = new AbortController();
    onTestFinished(() => abort.abort());
    const { body } = await fetch(`${urls[0]}/actors`, {
      method: 'POST',
      headers: { accept: 'text/event-stream' },
      body: JSON.stringify({ actors }),
      signal: abort.signal,
    });
    const chunks: Uint8Array[] = [];
    const text = () => Buffer.concat(chunks).toString();
    const sink = new WritableStream({ write: (chunk) => void chunks.push(chunk) });
    body?.pipeTo(sink).catch(() => {});
    await expect.poll(text).toContain('intact');
    await expect.poll(text).toMatch(/"actor":0,"status":503.*wrong checksum/);
  });
});
