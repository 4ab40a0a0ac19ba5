import { invariant, type Json, sameJson } from '../../../../machines/util/index.ts';
import type { NodeOptions } from '../../../core/replica/index.ts';
import type { Timers } from '../../../core/runtime/index.ts';
import type { TraceSink } from '../../../core/trace/index.ts';
import { counted, runToEnd } from '../../../core/util/index.ts';
import {
  type EndedCall,
  LogRun,
  type Phase,
  type SimulatedHost,
  type SimulationOptions,
  until,
} from '../../../tools/simulator/index.ts';
import type { Figure } from '../../../tools/workloads/index.ts';
import { listInvocations } from '../../actors/model/record.ts';
import { ClusterNode } from '../../stores/raft/node.ts';
import type { RaftActors } from '../../stores/raft/raft-actors.ts';
import { actorProtocol } from '../../wire/actor-messages.ts';
import type { StepLog } from '../scenario/checker.ts';
import { SETTLE_MS, type StepLogEntry } from '../scenario/replay.ts';
import type { Scenario } from '../scenario/scenario.ts';
import { actorsWorkload } from '../scenario/workload.ts';
import { SimulatedExecutor } from './executor.ts';
import { Subscribers } from './subscribers.ts';

/** The time between the arrival of input at a node and its turn. */
const TURN_MS = 0.2;

/** Returns the `defer` of a simulated node. */
export function deferTurns(timers: Timers): (run: () => void) => void {
  let turns = 0;
  return (run) => timers.set(`turn ${++turns}`, TURN_MS, run);
}

/** Creates the node of `actorum serve` on a simulated machine. */
export function simulatedCore(
  typesOf: (node: () => ClusterNode, build: number) => ClusterNode['actors']['types'],
): NonNullable<NodeOptions['createCore']> {
  return (id, ids, memory, ports, options, streams) => {
    const defer = deferTurns(ports.timers);
    const types = typesOf(() => node, options.build ?? 0);
    const node: ClusterNode = new ClusterNode(
      id,
      ids,
      memory,
      { ...ports, defer, executor: new SimulatedExecutor(types, ports) },
      { ...options, types },
      streams,
    );
    return node;
  };
}

/** A run of Raft with the user's machines: clients send the events of a scenario, and subscribers follow the actors. */
export class ActorRun extends LogRun {
  readonly #subscribers: Subscribers;
  /** The committed changes, in the order of their indexes. */
  readonly #commits: ReadonlyMap<number, StepLogEntry>;
  /** The executor that has last started each invocation, by the invocation's key. */
  readonly #startedIn: ReadonlyMap<string, string>;

  constructor(
    scenario: Scenario,
    options: SimulationOptions,
    observe: (line: string) => void = () => {},
    records: TraceSink | null = null,
  ) {
    const startedIn = new Map<string, string>();
    const createCore = simulatedCore((node, build) =>
      scenario.typesOf(build, (name, key) => {
        checkCommitted(node(), name, key);
        startedIn.set(key, identifyExecutor(node()));
      }),
    );
    const commits = new Map<number, StepLogEntry>();
    const createObserved: typeof createCore = (...parts) => {
      const node = createCore(...parts) as ClusterNode;
      (node.replica.stateMachine.actorHooks as RaftActors).commits.subscribe(({ change, index }) => {
        const { delta: _, cause, ...written } = change;
        if (cause === undefined || commits.has(index)) return;
        const isOnTime = this.cluster.hosts.every(({ clockOffsetMs }) => clockOffsetMs === 0);
        const time = isOnTime && { storedMs: this.cluster.hosts[0]!.wallMs() };
        commits.set(index, { index, ...time, change: { ...written, cause } });
      });
      return node;
    };
    super(options, observe, records, {
      workload: actorsWorkload(scenario),
      createCore: createObserved,
      wireProtocol: actorProtocol(),
    });
    this.#commits = commits;
    this.#startedIn = startedIn;
    this.#subscribers = new Subscribers(this.schedule, this.prng.fork(), (key, value) =>
      this.clients.observe({ f: 'watch', key }, value),
    );
  }

  override onStart(host: SimulatedHost): void {
    super.onStart(host);
    this.#subscribers.serve(host);
  }

  protected override onEnd(ended: EndedCall): void {
    super.onEnd(ended);
    const { f, key } = ended.call.operation;
    const { shownIndex } = ended.outcome;
    if (f === 'send' && shownIndex !== undefined) this.#subscribers.add(String(key), shownIndex);
  }

  protected override *recover(): Phase {
    // Actors wait while no majority agrees on the time, so wrong clocks must end with the other faults.
    for (const host of this.cluster.hosts) host.clockOffsetMs = 0;
    yield until(this.schedule.nowMs + SETTLE_MS / 2);
    const stalled = this.#listStalledCallbacks();
    yield until(this.schedule.nowMs + SETTLE_MS / 2);
    const keys = this.#listStalledCallbacks().filter((key) => stalled.includes(key));
    invariant(keys.length === 0, 'all open work runs again soon after the last fault', () => ({ keys }));
    const nowMs = this.cluster.hosts[0]!.wallMs();
    yield* super.recover();
    const log: StepLog = { entries: [...this.#commits.values()], nowMs };
    this.clients.observe({ f: 'commits', key: 0 }, log as Json);
    this.#subscribers.end();
    this.#compareNodes();
  }

  protected override figures(): readonly Figure[] {
    const { snapshots, connections, gaps } = this.#subscribers;
    const told =
      gaps === 0 ? '' : `; ${counted(gaps, 'time')} no node had the missed ones any more (status 410)`;
    return [
      [
        'subscribers',
        `got ${counted(snapshots, 'snapshot')} over ${counted(connections, 'connection')}${told}`,
      ],
      ...super.figures(),
    ];
  }

  /**
   * Lists the keys of the open callbacks and observables that the leader's executor has not started. They leave no trace
   * in the step log, where `Replay.end` finds overdue timers, promises and messages.
   */
  #listStalledCallbacks(): readonly string[] {
    const leader = this.cluster.hosts.find(({ leads }) => leads)?.node?.core;
    if (!(leader instanceof ClusterNode)) return [];
    const { actorTables } = leader.replica.stateMachine;
    return runToEnd(actorTables.listActorsToRecover())
      .flatMap((name) => listInvocations(actorTables.get(name)?.row ?? null))
      .filter(
        ({ key, invocation }) =>
          invocation.kind !== 'promise' && this.#startedIn.get(key) !== identifyExecutor(leader),
      )
      .map(({ key }) => key);
  }

  /** The checker sees each commit from one node. All nodes at the same index must have the same actors. */
  #compareNodes(): void {
    const all = this.cluster.hosts.flatMap(({ node, failure }) =>
      failure === null && node?.core instanceof ClusterNode ? node.core.replica.state : [],
    );
    for (const one of all) {
      const first = all.find(({ appliedIndex }) => appliedIndex === one.appliedIndex) ?? one;
      if (one === first) continue;
      const states = [first, one].map(({ stateMachine, items }) => {
        stateMachine.idempotency.flush();
        // Origins become items only with a checkpoint.
        return new Map([...items.scan('')].filter(([name]) => !name.startsWith('origin/')));
      });
      for (const name of new Set(states.flatMap((state) => [...state.keys()]))) {
        const [a = null, b = null] = states.map((state) => state.get(name));
        invariant(sameJson(a, b), 'all nodes have the same actors', () => ({ name, states: [a, b] }));
      }
    }
  }
}

/** A leader gets a new executor for each term, and after each crash. */
function identifyExecutor(node: ClusterNode): string {
  return `${node.status().term} ${node.executor.restarts}`;
}

function checkCommitted({ id, replica }: ClusterNode, name: string, key: string): void {
  const row = replica.stateMachine.actorTables.get(name)?.row;
  const isCommitted = row?.details.includes(JSON.stringify(key)) ?? false;
  invariant(isCommitted, 'an invocation starts after its commit', () => ({ node: id, key }));
}
