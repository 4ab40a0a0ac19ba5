import { isDeepStrictEqual } from 'node:util';
import type { AnyMachineSnapshot, AnyStateMachine, EventObject } from 'xstate';
import { catalogue } from '../machines/index.ts';
import type { Log } from '../machines/raft/log.ts';
import { encode } from '../src/protocol/codec.ts';
import { createStepper, type Stepper, stepWithStockXState } from '../src/runtime/step.ts';
import { SimulatedHost } from '../src/testing/simulator/host.ts';
import { Network } from '../src/testing/simulator/network.ts';
import { Schedule } from '../src/testing/simulator/schedule.ts';
import { Trace } from '../src/testing/simulator/trace.ts';
import { Prng } from '../src/util/prng.ts';
import { cpuUs, report, taskOf } from './child.ts';

export type ChartsTask = { readonly isStock: boolean; readonly forMs: number };

/** What one chart of one node went through: a snapshot, and all events after it. */
type ChartRun = {
  readonly chart: string;
  readonly first: AnyMachineSnapshot;
  readonly events: EventObject[];
};

const NODES = ['n1', 'n2', 'n3'];
const ROUNDS = 40;
const BURST = 64;
/** Charts that live shorter than this do little of the work. */
const MIN_EVENTS = 500;

/** Three nodes without faults. In every round clients write and read at the leader and at a follower, and 64 write at once. */
function record(): ChartRun[] {
  const runs = new Map<string, ChartRun>();
  const schedule = new Schedule();
  const network = new Network(schedule, new Prng(1), new Trace());
  const hosts = NODES.map((name, index) => {
    const host = new SimulatedHost(name, NODES, {
      schedule,
      prng: new Prng(index),
      workload: 'lin-kv',
      rywWaitMs: 100,
      syncMs: () => 0,
      watcher: {
        onStep: (_, { actor, chart, event, snapshot }) => {
          const run = runs.get(`${name} ${actor}`);
          if (run !== undefined) run.events.push(event);
          else {
            const first = withOwnLog(snapshot as AnyMachineSnapshot);
            runs.set(`${name} ${actor}`, { chart, first, events: [] });
          }
        },
      },
      send: (src, dest, body) => network.send(src, dest, body),
    });
    network.attach(name, (line) => host.deliver(line));
    return host;
  });
  const advance = (ms: number) => {
    for (const untilMs = schedule.nowMs + ms; schedule.runNext(untilMs); );
  };
  let number = 0;
  const ask = (host: SimulatedHost, body: { readonly type: string; readonly value?: number }) => {
    number += 1;
    host.deliver(encode('c1', host.name, { ...body, key: number % 100, msg_id: number }));
  };
  for (const host of hosts) host.start();
  advance(3000);
  const leader = hosts.find(({ leads }) => leads);
  const follower = hosts.find(({ leads }) => !leads);
  if (leader === undefined || follower === undefined) throw new Error('no node leads after three seconds');
  for (let value = 0; value < ROUNDS; value += 1) {
    for (const host of [leader, follower]) {
      ask(host, { type: 'write', value });
      advance(30);
      ask(host, { type: 'read' });
      advance(30);
    }
    for (let i = 0; i < BURST; i += 1) ask(leader, { type: 'write', value });
    advance(30);
  }
  return [...runs.values()].filter(({ events }) => events.length >= MIN_EVENTS);
}

/** A log appends to an array that its snapshots share. A copy lets a run begin again. */
function withOwnLog(snapshot: AnyMachineSnapshot): AnyMachineSnapshot {
  const { log } = snapshot.context as { readonly log?: Log };
  if (log === undefined) return snapshot;
  const context = { ...snapshot.context, log: { ...log, entries: log.entries.slice() } };
  return { ...snapshot, context } as AnyMachineSnapshot;
}

type Subject = ChartRun & { readonly stepper: Stepper<AnyStateMachine> };

/** Repeats a run. @returns its last snapshot */
function replay({ first, events, stepper }: Subject): AnyMachineSnapshot {
  const { value, context } = withOwnLog(first);
  let snapshot = stepper.machine.resolveState({ value, context }) as AnyMachineSnapshot;
  for (const event of events) snapshot = stepper.step(snapshot, event).snapshot as AnyMachineSnapshot;
  return snapshot;
}

const { isStock, forMs } = taskOf<ChartsTask>();
const subjects = record().map((run): Subject => {
  const found = catalogue.find(({ machine }) => machine.id === run.chart);
  if (found === undefined) throw new Error(`there is no chart "${run.chart}"`);
  const subject = { ...run, stepper: createStepper(found.machine as AnyStateMachine) };
  const ends = [true, false].map((yes) => {
    stepWithStockXState(yes);
    const { value, context } = replay(subject);
    return { value, context };
  });
  if (!isDeepStrictEqual(ends[0], ends[1])) throw new Error(`the chart "${run.chart}" has two outcomes`);
  return subject;
});
stepWithStockXState(isStock);
const spent = new Map<string, { us: number; steps: number }>();
for (const isMeasured of [false, true]) {
  for (const endUs = cpuUs() + forMs * 1000; cpuUs() < endUs; ) {
    for (const subject of subjects) {
      const startUs = cpuUs();
      replay(subject);
      const { us, steps } = spent.get(subject.chart) ?? { us: 0, steps: 0 };
      if (!isMeasured) continue;
      spent.set(subject.chart, { us: us + cpuUs() - startUs, steps: steps + subject.events.length });
    }
  }
}
report(Object.fromEntries([...spent].map(([chart, { us, steps }]) => [chart, us / steps])));
