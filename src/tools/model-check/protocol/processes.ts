import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import type { JsonEvent } from '../../../../machines/operations.ts';
import { fromJson } from '../../../../machines/util/parse-json.ts';
import {
  listClients,
  type ProtocolDefinition,
  type ScriptedRequest,
} from '../../../core/maelstrom/protocol/definition.ts';
import {
  type Cause,
  isClient,
  NodeActor,
  type NodeInput,
  type NodeStep,
  ROOT,
} from '../../../core/maelstrom/protocol/node-actor.ts';
import { type ProtocolRole, roleOf } from '../../../core/maelstrom/protocol/roles.ts';
import type { Readings } from '../../../core/platform/virtual-globals.ts';
import { fmix32 } from '../../../core/util/hash.ts';
import type { ChartState } from '../../../core/xstate/outline.ts';
import type { ConsistencyModel } from '../../histories/index.ts';
import { fingerprint } from '../../search/digest.ts';
import { nextRequest, withoutIds } from '../../workloads/requests.ts';
import { createServices } from '../../workloads/services.ts';
import { workloadOf } from '../../workloads/user-protocol.ts';
import { type Capture, capture, identify } from './capture.ts';
import type { Interned } from './tables.ts';

/**
 * The running processes of a check, in this order: one for each node, one for all services and default clients, and one
 * for each client that runs a chart. The search makes their choices.
 */

export type InternedMessage = Interned & {
  readonly type: 'message';
  readonly src: string;
  readonly dest: string;
  readonly body: JsonEvent;
};
/** What a client is asked to do. */
export type ClientInvocation = { readonly node: string; readonly request: AnyEventObject };
/** The event that gives an invocation to the client chart `dest`. */
export type InternedOperation = Interned & {
  readonly type: 'operation';
  readonly dest: string;
  readonly node: string;
  readonly request: JsonEvent;
};
export type Input =
  | InternedMessage
  | InternedOperation
  | { readonly type: 'timer'; readonly name: string }
  | { readonly type: 'start' };

/** Decides what a source such as `Math.random()` returns. The search tries each of the options. */
export type Choose = (source: string, options: readonly number[]) => number;

/** The state of a process between two steps. Equal keys mean equal behaviour. */
export type Observation = {
  readonly key: string;
  /** Empty for the services. */
  readonly snapshots: Capture['snapshots'];
  /** The type of the event of each running timer, by its name. */
  readonly timerEvents: ReadonlyMap<string, string>;
  /** The part of a node's state that survives a crash. */
  readonly survivor: Survivor;
  /** Null unless the process is a client chart. */
  readonly session: Session | null;
};

/** How far a client chart is with its requests. */
type Session = {
  /** The replies with which it has completed its operations. */
  readonly replies: readonly AnyEventObject[];
  /** The operation that it has not completed yet. */
  readonly open: ClientInvocation | null;
  /** The operation that it may begin at any time. Null while it is busy, and after its last request. */
  readonly next: ClientInvocation | null;
};

const NO_TIMER_EVENTS: Observation['timerEvents'] = new Map();

/** The counters go on after a crash, so that no id is used twice. */
type Survivor = { readonly stored: string; readonly calls: number; readonly draws: number };
export const NEW_NODE: Survivor = { stored: '{}', calls: 0, draws: 0 };

/** The state of the services, or of a process that does not run. */
export function observeNoChart(key: string, survivor = NEW_NODE): Observation {
  return { key, snapshots: new Map(), timerEvents: NO_TIMER_EVENTS, survivor, session: null };
}

export type Process = {
  /** `isIdle` says that the state is certainly unchanged. */
  step(input: Input, choose: Choose): Omit<NodeStep, 'readings'> & { readonly isIdle: boolean };
  observe(): Observation;
  /** Returns a function that takes this process back to its present state, unless a step has failed since. */
  checkpoint?(): Rewind;
};

export type Rewind = () => Process | null;

const UPTIMES_MS = [0, 60_000, 3_600_000];

/** The values among which a reading is chosen. The wall clock may go back, as after a correction. */
export const READINGS = {
  'Math.random()': [0.0001, 0.5, 0.9999],
  'Date.now()': UPTIMES_MS.map((ms) => 1_700_000_000_000 + ms),
  'performance.now()': UPTIMES_MS,
} as const;

/** The first id of an rpc call. It is large, so that it does not collide with the ids that a chart assigns itself. */
const FIRST_CALL_ID = 1_000_000;

/** The position of the client c1, c2 or so on in the requests of a protocol. */
export function indexOfClient(name: string): number {
  return Number(name.slice(1)) - 1;
}

export function rootOf({ snapshots }: Observation): AnyMachineSnapshot {
  return snapshots.get(ROOT)!;
}

export type CheckedCluster = {
  readonly protocol: ProtocolDefinition;
  readonly nodes: readonly string[];
  /** For a workload with transactions: the models that replace its own. */
  readonly consistencyModels: readonly ConsistencyModel[] | undefined;
  /** The states that a step has entered and left again. */
  readonly passedThrough: Set<ChartState>;
};

export function createCluster(
  protocol: ProtocolDefinition,
  nodes: readonly string[],
  consistencyModels?: readonly ConsistencyModel[],
): CheckedCluster {
  return {
    protocol,
    nodes,
    consistencyModels,
    passedThrough: new Set(),
  };
}

/** The number of processes in a state of the search. A run without faults may add clients. */
export function countProcesses({ protocol, nodes }: CheckedCluster): number {
  return nodes.length + 1 + (protocol.client === null ? 0 : protocol.requests.length);
}

/** The index of the process with this address. */
export function indexOfProcess({ protocol, nodes }: CheckedCluster, name: string): number {
  const index = nodes.indexOf(name);
  if (index >= 0) return index;
  return nodes.length + (protocol.client !== null && /^c[1-9]\d*$/.test(name) ? 1 + indexOfClient(name) : 0);
}

/** The name of a node or a client chart; null for the process of the services. */
export function nameOfProcess({ nodes }: CheckedCluster, process: number): string | null {
  return process > nodes.length ? `c${process - nodes.length}` : (nodes[process] ?? null);
}

/** The role of a process; null if it is not a node. */
export function roleOfProcess({ protocol, nodes }: CheckedCluster, process: number): ProtocolRole | null {
  const name = nodes[process];
  return name === undefined ? null : roleOf(protocol.roles, nodes, name);
}

/** Whether this is a client that sends each request once, over a perfect link. */
export function isDefaultClient({ protocol }: CheckedCluster, name: string): boolean {
  return protocol.client === null && isClient(name);
}

export class ChartProcess implements Process {
  readonly #actor: NodeActor;
  readonly #index: number;
  readonly #startup: Cause[];
  #draws: number;
  #uptimeMs = 0;

  constructor(
    cluster: CheckedCluster,
    index: number,
    { stored, calls, draws }: Survivor,
    isAccelerated: boolean,
  ) {
    const { protocol, nodes, passedThrough } = cluster;
    this.#actor = new NodeActor(protocol, { isStrict: true, isAccelerated, passedThrough });
    this.#index = index;
    this.#draws = draws;
    const input = {
      id: nameOfProcess(cluster, index)!,
      nodes,
      stored: fromJson(stored) as NodeInput['stored'],
    };
    this.#startup = [{ type: 'start', input, lastCallId: FIRST_CALL_ID + calls }];
    const setup = protocol.workload && (workloadOf(protocol).setup?.(nodes) as JsonEvent | undefined);
    if (setup && index < nodes.length)
      this.#startup.push({ type: 'message', src: 'c0', body: { ...setup, msg_id: 1 } });
  }

  step(input: Input, choose: Choose) {
    const read = this.#createReadings(choose);
    if (input.type === 'start') {
      const steps = this.#startup.map((cause) => this.#actor.step(cause, read));
      return {
        sent: steps.flatMap(({ sent }) => sent).filter(({ dest }) => dest !== 'c0'),
        timers: new Map(steps.flatMap(({ timers }) => [...timers])),
        transitions: steps.flatMap(({ transitions }) => transitions),
        taken: steps.flatMap(({ taken }) => taken),
        completion: null,
        isIdle: false,
      };
    }
    const before = this.#listSnapshots();
    const cause =
      input.type === 'operation' ? { type: input.type, node: input.node, request: input.request } : input;
    const { sent, timers, transitions, taken, completion, readings } = this.#actor.step(cause, read);
    const after = this.#listSnapshots();
    const isUnchanged = after.length === before.length && after.every((one, index) => one === before[index]);
    const isIdle = isUnchanged && timers.size + readings.length === 0;
    return { sent, timers, transitions, taken, completion, isIdle };
  }

  observe(): Observation {
    const actor = this.#actor;
    actor.takeDurableChanges();
    const fields = [...actor.storedJson].map(([name, json]) => `${JSON.stringify(name)}:${json}`);
    const survivor = { stored: `{${fields}}`, calls: actor.lastCallId - FIRST_CALL_ID, draws: this.#draws };
    const { snapshots, pending } = capture(actor);
    const counters = [
      this.#index,
      survivor.calls,
      survivor.draws,
      actor.host.anonymousChildren,
      this.#uptimeMs,
    ];
    const actors = [...snapshots].map(([path, snapshot]) => [path, identify(snapshot)]);
    const timerEvents = [...actor.timers].map(([name, { event }]) => [name, event.type] as const);
    return {
      key: fingerprint([counters, actors, pending]),
      snapshots,
      timerEvents: timerEvents.length === 0 ? NO_TIMER_EVENTS : new Map(timerEvents),
      survivor,
      session: null,
    };
  }

  checkpoint(): Rewind {
    const rewind = this.#actor.checkpoint();
    const draws = this.#draws;
    const uptimeMs = this.#uptimeMs;
    return () => {
      if (!rewind()) return null;
      this.#draws = draws;
      this.#uptimeMs = uptimeMs;
      return this;
    };
  }

  #listSnapshots(): unknown[] {
    return Array.from(this.#actor.actors.values(), (actor) => actor.getSnapshot());
  }

  /** The readings of one step, during which the clocks stand still. */
  #createReadings(choose: Choose): Readings {
    let wallMs: number | undefined;
    let uptimeMs: number | undefined;
    return (source) => {
      switch (source) {
        case 'Date.now()':
          wallMs ??= choose(source, READINGS[source]);
          return wallMs;
        case 'performance.now()':
          uptimeMs ??= choose(
            source,
            READINGS[source].filter((ms) => ms >= this.#uptimeMs),
          );
          this.#uptimeMs = uptimeMs;
          return uptimeMs;
        case 'Math.random()':
          return choose(source, READINGS[source]);
        case 'crypto':
          this.#draws += 1;
          return scatter(this.#index * 2 ** 24 + this.#draws);
      }
    };
  }
}

/** A client chart, with the requests that it has to perform. A client beyond those of the protocol has none. */
export class ClientProcess implements Process {
  readonly #chart: ChartProcess;
  readonly #requests: readonly ScriptedRequest[];
  #replies: Session['replies'] = [];
  #open: Session['open'] = null;

  constructor(cluster: CheckedCluster, index: number, isAccelerated: boolean) {
    this.#chart = new ChartProcess(cluster, index, NEW_NODE, isAccelerated);
    this.#requests = listClients(cluster.protocol)[index - cluster.nodes.length - 1] ?? [];
  }

  step(input: Input, choose: Choose) {
    const step = this.#chart.step(input, choose);
    if (input.type !== 'operation' && step.completion === null) return step;
    if (input.type === 'operation') this.#open = { node: input.node, request: input.request };
    if (step.completion !== null) {
      this.#replies = [...this.#replies, withoutIds(step.completion)];
      this.#open = null;
    }
    return { ...step, isIdle: false };
  }

  observe(): Observation {
    const observation = this.#chart.observe();
    const replies = this.#replies;
    const open = this.#open;
    const session = { replies, open, next: open === null ? nextRequest(this.#requests, replies) : null };
    return { ...observation, key: fingerprint([observation.key, replies, open]), session };
  }

  checkpoint(): Rewind {
    const rewind = this.#chart.checkpoint();
    const replies = this.#replies;
    const open = this.#open;
    return () => {
      if (rewind() === null) return null;
      this.#replies = replies;
      this.#open = open;
      return this;
    };
  }
}

/** Maps distinct 32-bit integers to distinct numbers in [0, 1). */
export function scatter(integer: number): number {
  return (fmix32(integer) >>> 0) / 2 ** 32;
}

/** The services of `sim` and `test`, with a choice in place of each random decision, and the default clients. */
export class ServicesProcess implements Process {
  #choose: (options: number) => number = () => 0;
  readonly #services = createServices({
    below: (options) => this.#choose(options),
    chance: () => this.#choose(2) === 1,
  });
  readonly #clients: ReturnType<typeof listClients>;
  /** What each client has received. */
  readonly #replies: AnyEventObject[][];

  constructor(protocol: ProtocolDefinition) {
    this.#clients = listClients(protocol);
    this.#replies = this.#clients.map(() => []);
  }

  step(input: Input, choose: Choose) {
    const step = { timers: new Map(), transitions: [], taken: [], completion: null, isIdle: false };
    if (input.type !== 'message') return { ...step, sent: [] };
    const { src, dest, body } = input;
    if (isClient(dest)) return { ...step, sent: this.#continueClient(indexOfClient(dest), body) };
    this.#choose = (options) => (options === 1 ? 0 : choose(dest, [...Array(options).keys()]));
    const reply = this.#services.get(dest)!(src, body) as JsonEvent;
    const id = body.msg_id === undefined ? {} : { in_reply_to: body.msg_id };
    return { ...step, sent: [{ type: 'send' as const, dest: src, body: { ...reply, ...id } }] };
  }

  #continueClient(client: number, reply: JsonEvent): NodeStep['sent'] {
    const replies = this.#replies[client] ?? [];
    if (reply.in_reply_to !== replies.length + 1) return [];
    replies.push(withoutIds(reply));
    const next = nextRequest(this.#clients[client] ?? [], replies);
    if (next === null) return [];
    return [{ type: 'send', dest: next.node, body: { ...next.request, msg_id: replies.length + 1 } }];
  }

  observe(): Observation {
    const states = [...this.#services.values()].map((service) => service.readState());
    return observeNoChart(fingerprint([states, this.#replies]));
  }
}
