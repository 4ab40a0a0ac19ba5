import { isDeepStrictEqual } from 'node:util';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import type { AnyMachineSnapshot, AnyStateMachine } from 'xstate';
import order from '../../../../examples/order/order.ts';
import { catalogue } from '../../../../machines/index.ts';
import { accelerate } from '../../../../src/core/runtime/accelerate/accelerate.ts';
import { createScope } from '../../../../src/core/runtime/accelerate/scope.ts';
import { check, type Model } from '../../../../src/tools/model-check/index.ts';
import { drawOptions } from '../../../../src/tools/simulator/options.ts';
import { createRun } from '../../../../src/tools/simulator/task.ts';
import { ownershipModel } from '../../../tools/model-check/models/ownership.ts';
import { simulateActors } from '../scenario/simulate.ts';
import { KeyRun } from './key-run.ts';

/**
 * Compares every chart of the catalogue with XState. The snapshots and events come from simulations: first
 * each step that occurred, then combinations of snapshots and events from different steps.
 */

type Event = { readonly type: string };
type Situation = { readonly snapshot: AnyMachineSnapshot; readonly event: Event };

/** The steps of each chart in the simulations, in order. */
const seen = vi.hoisted(() => new Map<string, { snapshot: unknown; event: unknown }[]>());
/** Later steps repeat earlier ones more and more. */
const MAX_SITUATIONS = 5000;
/** Together, these runs use every chart. Those of the conflict store delete keys. */
const SEEDS = [
  ['lin-kv', [2, 5]],
  ['ryw-kv', [2, 11]],
  ['lww-kv', [2, 7, 25, 35]],
] as const;
/** The number of snapshots, and of events, that are combined for each chart. */
const COMBINED = 60;

vi.mock('../../../../src/core/runtime/step.ts', async (original) => {
  const module = await original<typeof import('../../../../src/core/runtime/step.ts')>();
  const createStepper: typeof module.createStepper = (chart) => {
    const stepper = module.createStepper(chart);
    const situations = seen.get(chart.id) ?? [];
    seen.set(chart.id, situations);
    return {
      ...stepper,
      step(snapshot, event) {
        if (situations.length < MAX_SITUATIONS) situations.push({ snapshot, event });
        return stepper.step(snapshot, event);
      },
    };
  };
  return { ...module, createStepper };
});

/** Returns the result of a step, or its error. */
function stepper(machine: AnyStateMachine): (situation: Situation) => object {
  let effects: unknown[] = [];
  const scope = createScope(machine, (effect) => effects.push(effect));
  return ({ snapshot, event }) => {
    effects = [];
    try {
      const next = machine.transition(snapshot, event as never, scope);
      const { status, value, context, output, error, tags, _nodes: nodes } = next;
      const ids = nodes.map(({ id }) => id);
      const isSame = next === snapshot;
      const text = JSON.stringify(value);
      return { effects, isSame, ids, text, status, context, output, error, tags: [...tags] };
    } catch (failure) {
      return { effects, failure: String(failure) };
    }
  };
}

/** Compares the steps of a chart with those of its accelerated copy. */
function comparison(chart: AnyStateMachine): (situation: Situation) => void {
  const accelerated = accelerate(chart);
  const [stock, fast] = [stepper(chart), stepper(accelerated)];
  return ({ snapshot: { value, context }, event }) => {
    const expected = stock({ snapshot: chart.resolveState({ value, context } as never), event });
    const actual = fast({ snapshot: accelerated.resolveState({ value, context } as never), event });
    if (!isDeepStrictEqual(actual, expected)) {
      expect({ value, event, ...actual }).toEqual({ value, event, ...expected });
      throw new Error(`the steps of ${chart.id} differ in what toEqual does not see`);
    }
  };
}

/** Returns `count` items at equal distances. */
function sample<T>(all: readonly T[], count: number): readonly T[] {
  const step = Math.max(1, all.length / count);
  return Array.from({ length: Math.min(count, all.length) }, (_, i) => all[Math.floor(i * step)]!);
}

describe('every accelerated chart of the catalogue behaves like XState', () => {
  beforeAll(async () => {
    for (const [workload, seeds] of SEEDS) {
      for (const seed of seeds) {
        const drawn = { ...drawOptions(seed, workload), seconds: 4 };
        const { failure } = createRun(workload === 'lww-kv' ? drawn : { ...drawn, nodes: 3 }).run();
        expect(failure).toBeNull();
      }
    }
    // A session waits for its token only if its next node is behind.
    const lagging = {
      nodes: 3,
      seconds: 4,
      opsPerSecond: 300,
      concurrency: 10,
      minDelayMs: 100,
      maxDelayMs: 200,
    };
    expect(createRun({ ...drawOptions(2, 'lww-kv'), ...lagging }).run().failure).toBeNull();
    expect(
      simulateActors(order, 1, { nodes: '3', 'time-limit': '4', rate: '100', nemesis: 'kill:leader' })
        .failure,
    ).toBeNull();
    for (const seed of [1, 2]) expect((await new KeyRun(seed).check()).problems).toEqual([]);
    // The simulator has no PostgreSQL, so these steps come from the model checker.
    const workers = {
      nodes: 2,
      partitions: 2,
      writes: 0,
      reads: 0,
      promotions: 0,
      timeouts: 0,
      stops: 1,
      duplicates: 0,
    };
    expect(check(ownershipModel(workers) as unknown as Model).verdict).toBe('holds');
  });

  for (const { name, machine } of catalogue) {
    it(`${name}: in every step of some simulations, and for combinations of their snapshots and events`, () => {
      const situations = (seen.get(machine.id) ?? []) as Situation[];
      expect(situations.length, `no simulation reaches ${name}: give SEEDS one that does`).toBeGreaterThan(
        10,
      );
      const compare = comparison(machine);
      situations.forEach(compare);
      const events = sample(situations, COMBINED);
      for (const { snapshot } of sample(situations, COMBINED)) {
        for (const { event } of events) compare({ snapshot, event });
      }
    });
  }
});
