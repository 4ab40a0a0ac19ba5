import { withoutConsole } from '../../host/virtual-globals.ts';
import type { ProtocolDefinition } from '../../maelstrom/protocol/definition.ts';
import { type Cause, isClient, NodeActor } from '../../maelstrom/protocol/node-actor.ts';
import { stateText } from '../../runtime/plain-data.ts';
import { counted, messageOf } from '../../util/format.ts';
import type { Verdict } from '../workloads/workload.ts';
import { evaluate } from './protocol.ts';

/** Checks the properties of a protocol after every step of one run. A node that is down keeps its last snapshot. */
export class PropertyMonitor {
  /** The first violation of an `always` property. */
  violation: string | null = null;
  readonly #protocol: ProtocolDefinition;
  readonly #nodes = new Map<string, NodeActor>();
  #names: readonly string[] = [];
  /** The `sometimes` and `eventually` properties that have not held yet. */
  #pending: ProtocolDefinition['properties'];
  /** The `eventually` properties that held at the start, and so check nothing. */
  #vacuous: ProtocolDefinition['properties'] = [];
  #requests = 0;
  #checks = 0;

  constructor(protocol: ProtocolDefinition) {
    this.#protocol = protocol;
    this.#pending = protocol.properties.filter(({ kind }) => kind !== 'always');
  }

  /** Whether an `eventually` property has yet to hold. */
  get isWaiting(): boolean {
    return this.#pending.some(({ kind }) => kind === 'eventually');
  }

  /**
   * Repeats a step of a real process. A node reports each step before it sends the step's messages, so the snapshots
   * always form a consistent cut (Chandy and Lamport, "Distributed Snapshots", 1985).
   */
  replay(node: string, cause: Cause & { readings: number[] }): void {
    if (this.violation !== null) return;
    const actor =
      cause.type === 'start'
        ? new NodeActor(this.#protocol, { isStrict: true })
        : (this.#nodes.get(node) as NodeActor);
    try {
      withoutConsole(() => actor.step(cause, () => cause.readings.shift() ?? 0));
      this.observe(node, cause, actor);
    } catch (error) {
      this.violation = messageOf(error);
    }
  }

  observe(node: string, cause: Cause, actor: NodeActor): void {
    this.#nodes.set(node, actor);
    if (cause.type === 'start') this.#names = cause.input.nodes;
    if (cause.type === 'message' && isClient(cause.src)) this.#requests += 1;
    if (this.#nodes.size < this.#names.length) return;
    this.#checks += 1;
    const snapshots = Object.fromEntries(
      this.#names.map((id) => [id, (this.#nodes.get(id) as NodeActor).snapshot]),
    );
    if (this.#checks === 1)
      this.#vacuous = this.#pending.filter(
        (one) => one.kind === 'eventually' && evaluate(one, snapshots, { down: [] }),
      );
    this.#pending = this.#pending.filter((one) => !evaluate(one, snapshots, { down: [] }));
    const broken = this.#protocol.properties.find(
      (one) => one.kind === 'always' && !evaluate(one, snapshots, { down: [] }),
    );
    if (broken !== undefined) this.violation ??= `"${broken.name}" does not hold. ${this.#describeNodes()}`;
  }

  /**
   * Adds the properties to the verdict of the workload.
   * @param hasSettled whether the nodes have had time without faults, which `eventually` needs
   */
  judge(verdict: Verdict, hasSettled: boolean): Verdict {
    const { properties, workload, requests } = this.#protocol;
    if (properties.length === 0) return verdict;
    // A fault may have swallowed the request that would have started the protocol.
    const isDue = hasSettled && (workload !== null || this.#requests >= requests.length);
    const overdue = this.#pending.find(({ kind }) => isDue && kind === 'eventually');
    const text = this.violation ?? (overdue && `"${overdue.name}" never happened. ${this.#describeNodes()}`);
    if (text !== undefined) {
      return {
        ...verdict,
        valid: false,
        headlines: [...verdict.headlines, { kind: 'bad', mark: 'NOT VALID', text }],
        anomalies: [...verdict.anomalies, { type: 'property', text }],
      };
    }
    const unseen = [
      ...this.#pending.map(({ name }) => `"${name}"`),
      ...this.#vacuous.map(({ name }) => `a start at which "${name}" is false`),
    ];
    const held = `no property was violated in ${counted(this.#checks, 'step')}`;
    const summary = unseen.length === 0 ? held : `${held}; not exercised: ${unseen.join(', ')}`;
    return {
      ...verdict,
      headlines: [{ kind: 'good', mark: 'PROPERTIES', text: summary }, ...verdict.headlines],
      details: { ...verdict.details, unseen },
    };
  }

  #describeNodes(): string {
    const states = [...this.#nodes].map(
      ([id, { snapshot }]) => `${id} ${stateText(snapshot.value) || 'running'}`,
    );
    return `The states are: ${states.sort().join(', ')}`;
  }
}
