// All calls of one `Promise.all` were sent at once, and their deadlines began together. Those that the node could not
// serve within five seconds were refused or ended as unknown.
import { rmSync } from 'node:fs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { startNode } from '../../../src/server/index.ts';
import { LoadShedder } from '../../../src/server/stores/load-shedder.ts';
import { makeFastFolder } from '../../support/fast-folder.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { STEP_TIMEOUT_MS } from '../in-process.ts';

describe.each(['Raft', ...(hasPostgres ? ['PostgreSQL'] : [])])('on %s', (kind) => {
  it('a client and an embedded node queue a burst', async () => {
    const dataDir = makeFastFolder('actorum-burst-');
    const { store, storeSchema } = kind === 'Raft' ? {} : await newSchema();
    const node = await startNode({
      actors: 'test/server/support/slow.ts',
      http: '127.0.0.1:0',
      logLevel: 'error',
      stepTimeoutMs: STEP_TIMEOUT_MS,
      maxOpenCalls: 16,
      ...(store === undefined
        ? { dataDir, electionTimeoutMs: 8000 }
        : { store, storeSchema, leaseMs: 20_000 }),
    });
    const client = connect(node.url, { deadlineMs: 100_000, timeoutMs: 20_000, maxOpenCalls: 16 });
    onTestFinished(async () => {
      client.close();
      await node.stop();
      rmSync(dataDir, { recursive: true, force: true });
    });
    const numbers = Array.from({ length: 150 }, (_, number) => number);
    const event = { type: 'ADD', ms: 0 };
    const admit = vi.spyOn(LoadShedder.prototype, 'admit');
    onTestFinished(() => admit.mockRestore());
    for (const send of [
      (id: number) => client.actor('slow', `a${id}`).send(event),
      (id: number) => node.send('slow', `a${id}`, event),
    ]) {
      admit.mockClear();
      const calls = numbers.map(send);
      await Promise.race(calls);
      // Each response to the first 16 calls may have started another one.
      expect(admit.mock.calls.length).toBeLessThanOrEqual(48);
      await Promise.all(calls);
    }

    // Waiting calls keep their order and the values that they were given, and a stop waits for them.
    const context = { count: 0 };
    const sent = numbers.map((number) => {
      context.count = 2 * number;
      void node.replace('slow', 'a0', { context });
      return node.send('slow', 'a0', { type: 'ADD', ms: 0 });
    });
    const [snapshots] = await Promise.all([Promise.all(sent), node.stop()]);
    expect(snapshots.map((snapshot) => snapshot.context.count)).toEqual(
      numbers.map((number) => 2 * number + 1),
    );
  });
});
