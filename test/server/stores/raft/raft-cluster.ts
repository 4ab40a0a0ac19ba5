import type { AnyStateMachine } from 'xstate';
import type { RaftSettings } from '../../../../machines/raft/settings.ts';
import type { ReplicaOptions } from '../../../../src/core/replica/replica.ts';
import { Prng } from '../../../../src/core/util/prng.ts';
import type { StoreResponse } from '../../../../src/server/actors/actor-service.ts';
import { ActorTypes } from '../../../../src/server/actors/model/actor-types.ts';
import { ClusterNode } from '../../../../src/server/stores/raft/node.ts';
import { simulatedCore } from '../../../../src/server/testing/simulator/actor-run.ts';
import { actorProtocol } from '../../../../src/server/wire/actor-messages.ts';
import type { ClientOperation, IdempotencyKey } from '../../../../src/server/wire/operations.ts';
import { SimulatedHost } from '../../../../src/tools/simulator/host.ts';
import { Schedule } from '../../../../src/tools/simulator/schedule.ts';
import { servedStateOf } from '../../support/served-state.ts';

const NAMES = ['n1', 'n2', 'n3'];

/** Three nodes of `actorum serve` in virtual time that run a machine with its real promises and actions. Its type is `t`. */
export class RaftCluster {
  readonly hosts: readonly SimulatedHost[];
  /** The log lines of all nodes. */
  readonly notices: string[] = [];
  /** The node that gets and sends no messages. */
  isolated: SimulatedHost | null = null;
  /** Selects further messages that are lost. */
  loses: (body: { readonly type: string }) => boolean = () => false;
  /** Called with each message that is delivered. */
  onSend: (line: string) => void = () => {};
  /** The time between two slices of an entry. */
  applyPauseMs = 0;
  readonly #schedule = new Schedule();

  constructor(
    machineAt: (node: string) => AnyStateMachine,
    settings: Partial<RaftSettings> = {},
    limits: Pick<ReplicaOptions, 'sliceCost' | 'heapBytes'> = {},
  ) {
    this.hosts = NAMES.map(
      (name, seed) =>
        new SimulatedHost(name, NAMES, {
          schedule: this.#schedule,
          prng: new Prng(seed),
          workload: 'ryw-kv',
          // A follower that was down needs a snapshot, unless a test asks otherwise.
          settings: { backlogShare: 0, ...settings },
          rywWaitMs: 100,
          syncMs: () => 2,
          wireProtocol: actorProtocol(),
          createCore: (id, ids, disk, ports, options, streams) => {
            const create = simulatedCore(() => new ActorTypes([{ name: 't', machine: machineAt(name) }]));
            const set: typeof ports.timers.set = (timer, ms, fire) =>
              ports.timers.set(timer, timer === 'apply' ? ms + this.applyPauseMs : ms, fire);
            const paced = { ...ports, timers: { ...ports.timers, set } };
            return create(id, ids, disk, paced, { ...options, ...limits }, streams);
          },
          watcher: {
            onStart: ({ node }) => void node?.notices.subscribe(({ text }) => this.notices.push(text)),
          },
          send: (src, dest, body) => {
            if (this.isolated?.name === src || this.isolated?.name === dest) return;
            if (this.loses(body as never)) return;
            const to = this.hosts.find((host) => host.name === dest);
            const line = JSON.stringify({ src, dest, body });
            this.onSend(line);
            this.#schedule.after(1, () => to?.deliver(line));
          },
        }),
    );
    for (const host of this.hosts) host.start();
  }

  get leader(): SimulatedHost {
    return this.hosts.find((host) => host.leads && host !== this.isolated)!;
  }

  /** Lets virtual time pass. Promises run in between. */
  async run(ms = 3000): Promise<void> {
    const untilMs = this.#schedule.nowMs + ms;
    while (this.#schedule.runNext(untilMs)) await new Promise(setImmediate);
  }

  /** Begins a request. The list gets its response. */
  begin(op: ClientOperation, { node }: SimulatedHost = this.leader): StoreResponse[] {
    const answers: StoreResponse[] = [];
    if (node?.core instanceof ClusterNode) node.core.ask(op, 100, (answer) => answers.push(answer));
    return answers;
  }

  async send(
    id: string,
    type: string,
    key?: IdempotencyKey,
    via?: SimulatedHost,
  ): Promise<StoreResponse | undefined> {
    const answers = this.begin(
      {
        type: 'send',
        actor: 't',
        id,
        event: JSON.stringify({ type }),
        ...(key && { idempotencyKey: key }),
      },
      via,
    );
    await this.run(1000);
    return answers[0];
  }

  /** The view of an actor that each node has stored. */
  stored(id: string): unknown[] {
    const rowOf = (host: SimulatedHost) =>
      host.node === null ? undefined : servedStateOf(host).actorTables.get(`t/${id}`)?.row;
    return this.hosts.map((host) => JSON.parse(rowOf(host)?.view ?? 'null'));
  }

  async restart(): Promise<void> {
    for (const host of this.hosts) {
      host.crash();
      host.start();
    }
    await this.run();
  }
}
