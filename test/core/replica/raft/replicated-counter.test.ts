import { readFileSync } from 'node:fs';
import * as v from 'valibot';
import { describe, expect, it } from 'vitest';
import type { Opaque } from '../../../../machines/operations.ts';
import { Member, RaftReplica } from '../../../../src/core/replica/raft/index.ts';
import { ADMIN_OPERATIONS, type OperationSchemas } from '../../../../src/core/wire/messages.ts';
import { type HistoryEvent, operations } from '../../../../src/tools/histories/index.ts';
import { drawOptions } from '../../../../src/tools/simulator/options.ts';
import { type Phase, until } from '../../../../src/tools/simulator/run.ts';
import { LogRun } from '../../../../src/tools/simulator/stores/log-run.ts';
import { ReferenceState } from '../../../../src/tools/simulator/stores/reference.ts';
import { gCounter } from '../../../../src/tools/workloads/counters.ts';
import { MORE } from '../../../support/more.ts';
import { COUNTER_SHAPES, ReplicatedCounter } from './replicated-counter.ts';

const REQUESTS: OperationSchemas = new Map<string, v.GenericSchema<unknown, Opaque>>([
  ['add', v.object({ type: v.literal('add'), delta: v.number() })],
  ['read', v.object({ type: v.literal('read') })],
  ...ADMIN_OPERATIONS,
]);

class CounterReference extends ReferenceState {
  #sum = 0;

  protected override execute({ delta }: Opaque): void {
    this.#sum += delta as number;
    this.put('counter', this.#sum);
  }
}

class CounterRun extends LogRun {
  /** The checker expects every acknowledged `add` in the final reads, so those wait until no request is open. */
  protected override *recover(): Phase {
    yield until(this.schedule.nowMs + this.clients.timeoutMs);
    yield* super.recover();
  }
}

/** Runs Maelstrom's `g-counter` under the faults that the seed draws. */
function simulateCounter(seed: number, Counter = ReplicatedCounter) {
  const options = { ...drawOptions(seed, 'lin-kv'), checkpointEntries: 5, trailingEntries: 0 };
  return new CounterRun(options, () => {}, null, {
    workload: { ...gCounter, needs: 'majority' },
    wireProtocol: { workload: 'lin-kv', operations: REQUESTS, shapes: COUNTER_SHAPES },
    createCore: (...parts) =>
      new Member(parts, (...replicaParts) => new RaftReplica(...replicaParts, new Counter())),
    reference: CounterReference,
  }).run();
}

/** The reads that miss an acknowledged `add`. Maelstrom's checker allows them, but Raft does not. */
function findStaleReads(history: readonly HistoryEvent[]) {
  const done = operations(history, false).filter(({ completion }) => completion?.type === 'ok');
  const sumBefore = (index: number) =>
    done
      .filter(({ invocation, completion }) => invocation.f === 'add' && completion!.index < index)
      .reduce((sum, { invocation }) => sum + Number(invocation.value), 0);
  return done.filter(
    ({ invocation, completion }) =>
      invocation.f !== 'add' && Number(completion!.value) < sumBefore(invocation.index),
  );
}

const SEEDS = Array.from({ length: 10 * MORE }, (_, i) => i + 1);

describe('a third state machine', () => {
  it('imports only the entry point of Raft', () => {
    const source = readFileSync(new URL('replicated-counter.ts', import.meta.url), 'utf8');
    expect(source.match(/(?<=from ').*(?=')/g)).toEqual(['../../../../src/core/replica/raft/index.ts']);
  });

  it('passes the faults of the simulator, and catches up through snapshots', () => {
    let snapshots = 0;
    for (const seed of SEEDS) {
      const { failure, history, stats } = simulateCounter(seed);
      expect(failure, `seed ${seed}`).toBeNull();
      expect(findStaleReads(history), `seed ${seed}`).toEqual([]);
      snapshots += stats.messages['snapshot.request'] ?? 0;
    }
    expect(snapshots).toBeGreaterThan(0);
  });

  it('fails if its checkpoints lack the sum', () => {
    class Forgetful extends ReplicatedCounter {
      flush(): void {
        this.items.set('counter', [0, 0]);
      }
    }
    const isFound = (seed: number) => simulateCounter(seed, Forgetful).failure !== null;
    expect(SEEDS.some(isFound)).toBe(true);
  });
});
