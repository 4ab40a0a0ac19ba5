import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { AnyStateMachine, AnyStateNode, InputFrom, SnapshotFrom } from 'xstate';
import { maelstromIoMachine } from '../../../machines/maelstrom/maelstrom-io.machine.ts';
import type { RestoredState } from '../../../machines/raft/context.ts';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import { requestMachine } from '../../../machines/requests/request.machine.ts';
import type { ActorStep } from '../../../src/core/runtime/chart-actor.ts';
import type { ChartStep } from '../../../src/core/runtime/step.ts';
import { driverOf, type ObservedStep, type Reference } from '../../../src/tools/paths/index.ts';
import type { NetworkBody } from '../../../src/tools/simulator/trace.ts';
import { ScriptedCluster } from '../../core/maelstrom/golden/cluster.ts';
import { MORE, SOAK } from '../../support/more.ts';
import { maelstromIoReference } from './maelstrom-io.model.ts';
import { partOf } from './raft.parts.ts';
import { raftReference, timersOf } from './raft.reference.ts';
import { requestReference } from './request.model.ts';

const NODES = ['n1', 'n2', 'n3'];
const IO_INPUT = { workload: 'ryw-kv' } as const;

type Check = (step: ActorStep) => void;

/**
 * Compares each step of a real actor with the reference of its chart. An `ActorStep` is untyped, so the caller
 * has to pass the matching reference.
 */
function watch<M extends AnyStateMachine>(
  reference: Reference<M>,
  input: InputFrom<M>,
  first: Pick<ActorStep, 'snapshot' | 'effects'>,
): Check {
  const check = reference(input, first as ChartStep<M>);
  let before = first.snapshot;
  return ({ event, snapshot, effects }) => {
    const observed = { before, event, after: snapshot, effects };
    before = snapshot;
    check(observed as ObservedStep<M>);
  };
}

/**
 * The charts whose every step is compared with their reference. The charts of registers, sessions and reads
 * have their own tests.
 */
const WATCHED: readonly string[] = [raftMachine, requestMachine, maelstromIoMachine].map(({ id }) => id);

/** Compares every step of the watched charts with their reference. */
class Witness {
  /** How often each chart was seen in each state. */
  readonly visited = new Map<string, number>();
  #checks = new Map<string, Check>();

  see(node: string, step: ActorStep, restored: RestoredState | undefined): void {
    const { actor, chart, snapshot, event } = step;
    if (!WATCHED.includes(chart)) return;
    const { value } = snapshot as { readonly value: string | object };
    const state = `${chart} ${typeof value === 'string' ? value : Object.entries(value).flat().join('.')}`;
    this.visited.set(state, (this.visited.get(state) ?? 0) + 1);
    const name = `${node} ${actor}`;
    const check = this.#checks.get(name);
    if (event.type === 'started') this.#checks.set(name, this.#begin(node, step, restored));
    else if (check !== undefined) check(step);
    else {
      // The node creates this actor before it can be watched, so the reference starts from the initial state.
      const io = watch(maelstromIoReference, IO_INPUT, driverOf(maelstromIoMachine).start(IO_INPUT).first);
      this.#checks.set(name, io);
      io(step);
    }
  }

  /** Forgets the references of a node, which start again after its restart. */
  forget(node: string): void {
    for (const name of [...this.#checks.keys()]) if (name.startsWith(`${node} `)) this.#checks.delete(name);
  }

  #begin(id: string, step: ActorStep, restored: RestoredState | undefined): Check {
    if (step.chart === requestMachine.id) {
      const { context } = step.snapshot as SnapshotFrom<typeof requestMachine>;
      return watch(requestReference, { first: context.first, requests: [] }, step);
    }
    const memory = restored === undefined ? {} : { restored };
    const check = watch(raftReference, { id, voters: NODES, seed: 0, ...memory }, step);
    let part = partOf(step.snapshot as SnapshotFrom<typeof raftMachine>);
    return (next) => {
      // The chart accepts any timer event in any state. A real timer fires only if the chart has started it.
      const timer = next.event.type.replace('.timeout', '');
      const running: string[] = [...timersOf(part), ...(part.startsWith('leader') ? ['batch'] : [])];
      if (timer !== next.event.type) expect(running).toContain(timer);
      part = partOf(next.snapshot as SnapshotFrom<typeof raftMachine>);
      check(next);
    };
  }
}

/** The events of a random run: client requests, time and faults. */
const happening = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({
      what: fc.constant('ask' as const),
      node: fc.constantFrom(...NODES),
      body: fc.constantFrom<NetworkBody>(
        { type: 'write', key: 'x', value: 1 },
        { type: 'read', key: 'x' },
        { type: 'cas', key: 'x', from: 1, to: 2 },
        { type: 'ryw_read', key: 'x', prefer_follower: true },
        { type: 'ryw_read', key: 'x', last_write_index: 30 },
        { type: 'change_members', remove: ['n1'] },
        { type: 'change_members', remove: ['n2'] },
        { type: 'change_members', learners: ['n1', 'n2'] },
        { type: 'change_members', add: ['n1', 'n2'] },
        { type: 'members' },
        { type: 'members', local: true },
        { type: 'transfer_leadership', to: 'n2' },
        { type: 'echo', echo: 1 },
        { type: 'what' },
      ),
    }),
  },
  {
    weight: 6,
    arbitrary: fc.record({
      what: fc.constant('wait' as const),
      ms: fc.constantFrom(1, 5, 30, 100, 300, 900),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      what: fc.constantFrom(
        'isolate' as const,
        'lag' as const,
        'crash' as const,
        'fail' as const,
        'transfer' as const,
      ),
      node: fc.constantFrom(...NODES),
    }),
  },
  { weight: 1, arbitrary: fc.record({ what: fc.constant('heal' as const) }) },
);
type Happening = typeof happening extends fc.Arbitrary<infer T> ? T : never;

function play(happenings: readonly Happening[], witness: Witness): void {
  let running: ScriptedCluster | null = null;
  const onStep = (name: string, step: ActorStep) => {
    witness.see(name, step, running?.host(name).restored);
  };
  const cluster = new ScriptedCluster({ nodes: NODES, onStep }, () => {});
  running = cluster;
  let client = 0;
  for (const one of happenings) {
    switch (one.what) {
      case 'ask':
        client += 1;
        cluster.request(`c${client % 4}`, one.node, one.body, () => {});
        break;
      case 'wait':
        cluster.advance(one.ms);
        break;
      case 'heal':
        cluster.heal();
        break;
      case 'lag':
        cluster.lag(one.node, 60);
        break;
      case 'isolate':
        cluster.isolate(one.node);
        break;
      case 'transfer':
        for (const name of NODES) cluster.host(name).node?.raftReplica?.transferLeadership(one.node);
        break;
      case 'fail':
        cluster.host(one.node).drive.failNext('sync');
        break;
      case 'crash':
        cluster.host(one.node).crash();
        witness.forget(one.node);
        cluster.host(one.node).start();
        break;
    }
  }
  cluster.heal();
  cluster.advance(2000);
  for (const name of NODES) cluster.host(name).node?.receive({ type: 'input.ended' });
  cluster.advance(1000);
}

describe('the actors of a cluster', () => {
  it('follow the references of their charts in every step, whatever faults occur', async () => {
    const visited = new Map<string, number>();
    await fc.assert(
      fc.property(fc.array(happening, { maxLength: 80, size: 'max' }), (happenings) => {
        const witness = new Witness();
        play(happenings, witness);
        for (const [state, count] of witness.visited) visited.set(state, (visited.get(state) ?? 0) + count);
      }),
      { seed: 17, numRuns: SOAK ? 30 * MORE : 8 },
    );
    if (!SOAK) return;
    const steps = [...visited.values()].reduce((sum, count) => sum + count, 0);
    expect(steps).toBeGreaterThan(10_000);
    // The run visits all states except two. A node leaves `awaitingInit` with its first line, and `resigning`
    // in the step that enters it.
    const expected = [raftMachine, requestMachine, maelstromIoMachine].flatMap((machine) =>
      restsOf(machine.root).map((state) => `${machine.id} ${state}`),
    );
    const others = ['maelstrom-io awaitingInit', 'raft leader.resigning'];
    expect([...visited.keys(), ...others].sort()).toEqual(expected.sort());
  });
});

/** The leaf states of a chart. */
function restsOf(node: AnyStateNode): string[] {
  const inner = Object.values(node.states);
  return inner.length === 0 ? [node.path.join('.')] : inner.flatMap(restsOf);
}
