import type { AnyStateMachine } from 'xstate';
import type { JsonEvent, Once } from '../../machines/operations.ts';
import { MachineType } from '../../src/actors/machine-type.ts';
import { typesOf } from '../../src/actors/machine-versions.ts';
import { Dice } from '../../src/kit/dice.ts';
import { SimulatedHost } from '../../src/sim/host.ts';
import { Schedule } from '../../src/sim/schedule.ts';

/** Nodes in virtual time, without faults, that run a machine with its real promises and actions. */
export class MachineCluster {
  readonly hosts: readonly SimulatedHost[];
  /** The log lines and the answers of all nodes. */
  readonly notices: string[] = [];
  readonly answers: unknown[] = [];
  readonly #schedule = new Schedule();

  readonly #machines = new Map<string, Map<string, MachineType>>();

  /** @param machineAt the machine of a node; its type is `thing` */
  constructor(names: readonly string[], machineAt: (node: string) => AnyStateMachine) {
    for (const name of names)
      this.#machines.set(name, new Map([['thing', new MachineType('thing', machineAt(name))]]));
    this.hosts = names.map(
      (name, seed) =>
        new SimulatedHost(name, names, {
          schedule: this.#schedule,
          dice: new Dice(seed),
          workload: 'lin-kv',
          rywWaitMs: 100,
          syncMs: () => 2,
          machines: this.#machines.get(name),
          watcher: {
            onStart: ({ node }) => void node?.notices.subscribe(({ text }) => this.notices.push(text)),
          },
          send: (src, dest, body) => {
            const to = this.hosts.find((host) => host.name === dest);
            if (to === undefined) this.answers.push({ ...body, msg_id: undefined });
            else this.#schedule.after(1, () => to.deliver(JSON.stringify({ src, dest, body })));
          },
        }),
    );
    for (const host of this.hosts) host.start();
  }

  /** Lets virtual time pass. Promises go on in between. */
  async run(ms = 3000): Promise<void> {
    const untilMs = this.#schedule.nowMs + ms;
    while (this.#schedule.runNext(untilMs)) await new Promise(setImmediate);
  }

  /** Sends an event through the first node, without the check of determinism that `serve` makes first. */
  async send(id: string, event: JsonEvent, once?: Once): Promise<unknown> {
    const { node } = this.hosts[0] as SimulatedHost;
    const op = {
      type: 'send',
      actor: 'thing',
      id,
      event,
      nowMs: 1_700_000_000_000 + this.#schedule.nowMs,
      ...(once && { once }),
    } as const;
    node?.receive({
      type: 'requests.received',
      dest: 'n1',
      requests: [{ client: 'c1', msgId: 1, op, bytes: 100 }],
    });
    node?.endTurn();
    await this.run();
    return this.answers.pop();
  }

  /** An actor on each node. */
  look(id: string) {
    return this.hosts.map(
      ({ node }) => node?.raftReplica?.registers.actors.look({ type: 'look', actor: 'thing', id }).actor,
    );
  }

  /** Restarts one node after the other with these versions of the machine. */
  async upgrade(...versions: AnyStateMachine[]): Promise<void> {
    const type = typesOf(versions.map((machine) => ({ name: 'thing', machine }))).get('thing') as MachineType;
    for (const host of this.hosts) {
      host.crash();
      this.#machines.get(host.name)?.set('thing', type);
      host.start();
      await this.run(5000);
    }
  }

  async restart(): Promise<void> {
    for (const host of this.hosts) {
      host.crash();
      host.start();
    }
    await this.run();
  }
}
