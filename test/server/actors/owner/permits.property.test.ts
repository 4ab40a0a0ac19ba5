import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { fromPromise, setup } from 'xstate';
import type { PermitListener, PermitRequest, Permits } from '../../../../src/server/actors/owner/permits.ts';
import { MORE } from '../../../support/more.ts';
import { MemoryOwner } from '../memory-owner.ts';

/** Simulated runs of three workers, which share a model of the permits. Workers crash, attempts fail, and actors are paused. */

const LIMIT = 2;
type Row = PermitRequest & { readonly worker: number; isGranted: boolean };

function createCluster() {
  const rows = new Map<string, Row>();
  const listeners: PermitListener[] = [];
  const permitsOf = (worker: number): Permits => ({
    listen(listener) {
      listeners[worker] = listener;
      for (const [key, row] of rows) if (row.worker === worker) rows.delete(key);
    },
    request(request) {
      if (!rows.has(request.key)) rows.set(request.key, { ...request, worker, isGranted: false });
      return rows.get(request.key)!.isGranted;
    },
    release: (_name, key) => void rows.delete(key),
    setUsed() {},
    beginPeriod() {},
    onRecovered() {},
  });
  const running = new Set<{ tenant: string; end(fails: boolean): void }>();
  const run = fromPromise<void, { tenant: string }>(
    ({ input: { tenant }, signal }) =>
      new Promise((resolve, reject) => {
        const attempt = {
          tenant,
          end(fails: boolean) {
            running.delete(attempt);
            if (fails) reject(new Error('down'));
            else resolve();
          },
        };
        running.add(attempt);
        signal.addEventListener('abort', () => running.delete(attempt));
      }),
  );
  const options = { concurrency: LIMIT, concurrencyKey: ({ tenant }: { tenant: string }) => tenant };
  const types = { context: {} as { tenant: string }, input: {} as { tenant: string } };
  const job = setup({ types, actors: { run } }).createMachine({
    id: 'job',
    meta: { sources: { run: { ...options, retries: Infinity, backoffMs: 10, maxBackoffMs: 10 } } },
    context: ({ input }) => input,
    initial: 'running',
    states: {
      running: { invoke: { src: 'run', input: ({ context }) => context, onDone: 'done' } },
      done: {},
    },
  });
  const workers = [0, 1, 2].map((worker) => {
    const owner = Object.assign(new MemoryOwner([job]), {
      permits: permitsOf(worker),
      hasExecutorProcess: true,
    });
    owner.crash();
    return owner;
  });
  async function advance(ms: number): Promise<void> {
    for (const row of [...rows.values()].sort((a, b) => a.rank - b.rank)) {
      const holders = [...rows.values()].filter(
        (one) => one.isGranted && one.concurrencyKey === row.concurrencyKey,
      );
      if (row.isGranted || holders.length >= row.concurrency) continue;
      row.isGranted = true;
      listeners[row.worker]!.onGranted(row.name, row.key);
    }
    for (const worker of workers) await worker.run(ms);
    for (const tenant of ['ann', 'ben'])
      expect([...running].filter((one) => one.tenant === tenant).length).toBeLessThanOrEqual(LIMIT);
  }
  return { workers, rows, running, advance };
}

it('workers keep a shared limit, finish all jobs, and return all permits', async () => {
  const action = fc.record({
    type: fc.constantFrom('ann', 'ann', 'ann', 'ben', 'resolve', 'reject', 'pause', 'crash'),
    worker: fc.nat(2),
    pick: fc.nat(20),
    ms: fc.integer({ min: 1, max: 8 }),
  });
  const property = fc.property(fc.array(action, { minLength: 40, maxLength: 60 }), async (actions) => {
    const { workers, rows, running, advance } = createCluster();
    for (const [n, { type, worker, pick, ms }] of actions.entries()) {
      const owner = workers[worker]!;
      const name = [...owner.rows.keys()][pick % owner.rows.size];
      if (type === 'resolve' || type === 'reject') [...running][pick % running.size]?.end(type === 'reject');
      else if (type === 'crash') owner.crash();
      else if (type !== 'pause')
        owner.begin(`job/${n}`, { type: 'create', input: JSON.stringify({ tenant: type }) });
      else if (name !== undefined) owner.begin(name, { type: 'pause' });
      await advance(ms);
    }
    const listOpen = () =>
      workers.flatMap((owner) => [...owner.rows].filter(([, [, row]]) => row.needsRecovery));
    for (let rounds = 0; rounds === 0 || (rounds < 200 && listOpen().length > 0); rounds += 1) {
      for (const attempt of [...running]) attempt.end(false);
      await advance(30);
    }
    expect([listOpen(), [...rows]]).toEqual([[], []]);
  });
  await fc.assert(property, { seed: 1, numRuns: 8 * MORE });
});
