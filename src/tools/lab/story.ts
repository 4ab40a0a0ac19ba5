import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import { invariant } from '../../../machines/util/assert.ts';
import type { Json } from '../../../machines/util/json.ts';
import { DueQueue } from '../../core/util/due-queue.ts';
import { type Anomalies, findAnomalies, type TrueWrite, type TrueWrites } from './causality.ts';
import { EPOCH_MS, type Script, type ScriptStep } from './script.ts';
import type { Context, Replica, StampedVersion, Strategy, StrategySettings } from './strategies/strategy.ts';

/** The run of a script under one strategy: all events, and the versions at the end. */
export type Story = {
  readonly strategy: string;
  readonly script: Script;
  readonly events: readonly StoryEvent[];
  /** The versions that each replica shows at the end. */
  readonly shown: { readonly [node: string]: readonly StampedVersion[] };
  /** Whether all replicas show the same versions. */
  readonly converged: boolean;
  readonly anomalies: Anomalies;
  readonly writes: TrueWrites;
  /** The metadata of the key at the end: the maximum over all replicas. */
  readonly entries: number;
  readonly bytes: number;
};

export type StoryEvent = {
  readonly atMs: number;
  readonly node: string;
  /** The time on the node's clock, in milliseconds from the start of the script. */
  readonly clockMs: number;
  readonly action: StoryAction;
  /** The versions that the replica shows after the event. */
  readonly versions: readonly StampedVersion[];
};

export type StoryAction =
  | {
      readonly type: 'write' | 'delete';
      readonly client: string;
      readonly id: string;
      readonly stamp: string;
      readonly timestampMs: number | null;
      readonly vector: VersionVector | null;
    }
  | { readonly type: 'refused'; readonly client: string; readonly id: string; readonly reason: string }
  | { readonly type: 'ack'; readonly client: string; readonly id: string }
  | { readonly type: 'read'; readonly client: string }
  | { readonly type: 'send'; readonly message: number; readonly to: string }
  | {
      readonly type: 'receive';
      readonly message: number;
      readonly from: string;
      readonly refused: string | null;
    }
  | { readonly type: 'clock'; readonly byMs: number }
  | { readonly type: 'forget' };

/** A client: its context, and the writes that it has really seen. */
type Client = { readonly context: Context; readonly seen: ReadonlySet<string>; readonly writes: number };

const KNOWS_NOTHING: Client = { context: null, seen: new Set(), writes: 0 };

type Node = {
  replica: Replica;
  /** How often it has started with an empty memory. */
  incarnation: number;
  skewMs: number;
  /** The versions of the replica, and the state to which they belong. Most events do not change the state. */
  view?: { readonly state: Json; readonly versions: readonly StampedVersion[] };
};

/** Runs a script under a strategy in virtual time. The result depends only on the arguments. */
export function tell(script: Script, strategy: Strategy, settings: StrategySettings): Story {
  return new ScriptRunner(script, strategy, settings).tell();
}

class ScriptRunner {
  readonly #script: Script;
  readonly #strategy: Strategy;
  readonly #settings: StrategySettings;
  readonly #queue = new DueQueue<() => void>();
  /** For each write that has not ended, the steps that wait for it. */
  readonly #waiting = new Map<string, ScriptStep[]>();
  readonly #endedMs = new Map<string, number>();
  readonly #nodes = new Map<string, Node>();
  readonly #clients = new Map<string, Client>();
  readonly #writes = new Map<string, TrueWrite>();
  readonly #events: StoryEvent[] = [];
  #messages = 0;
  #nowMs = 0;

  constructor(script: Script, strategy: Strategy, settings: StrategySettings) {
    this.#script = script;
    this.#strategy = strategy;
    this.#settings = settings;
    for (const name of script.nodes) {
      const skewMs = script.skewMs[name] ?? 0;
      this.#nodes.set(name, { replica: this.#emptyReplica(name, 1), incarnation: 1, skewMs });
    }
    for (const step of script.steps) this.#plan(step);
  }

  tell(): Story {
    for (let dueMs = this.#queue.firstDueMs; dueMs !== undefined; dueMs = this.#queue.firstDueMs) {
      this.#nowMs = dueMs;
      this.#queue.takeFirst()?.();
    }
    invariant(this.#waiting.size === 0, 'a step waits for a write that ends', () => [
      ...this.#waiting.keys(),
    ]);
    const { nodes } = this.#script;
    const replicas = nodes.map((node) => this.#node(node).replica);
    const all = nodes.map((node) => this.#versionsOf(node));
    const sizes = replicas.map((replica) => replica.metadata());
    return {
      strategy: this.#strategy.name,
      script: this.#script,
      events: this.#events,
      shown: Object.fromEntries(nodes.map((node, i) => [node, all[i] ?? []])),
      converged: new Set(all.map((versions) => idsOf(versions).join('\n'))).size === 1,
      // If replicas never agree, a write that any of them shows does not count as lost. The verdict is then
      // `diverged`.
      anomalies: findAnomalies(this.#writes, [...new Set(all.flatMap(idsOf))]),
      writes: this.#writes,
      entries: Math.max(...sizes.map(({ entries }) => entries)),
      bytes: Math.max(...sizes.map(({ bytes }) => bytes)),
    };
  }

  #plan(step: ScriptStep): void {
    const { atMs, after } = step;
    const endedMs = after === undefined ? 0 : this.#endedMs.get(after.id);
    if (after !== undefined && endedMs === undefined) {
      this.#waiting.getOrInsert(after.id, []).push(step);
    } else this.#queue.add(Math.max(atMs, (endedMs ?? 0) + (after?.ms ?? 0)), () => this.#do(step));
  }

  #do(step: ScriptStep): void {
    switch (step.type) {
      case 'write':
        return this.#write(step);
      case 'read':
        return this.#read(step.node, step.client);
      case 'send':
        return this.#send(step.from, step.to);
      case 'clock':
        this.#node(step.node).skewMs += step.byMs;
        return this.#note(step.node, { type: 'clock', byMs: step.byMs });
      case 'forget': {
        const node = this.#node(step.node);
        node.incarnation += 1;
        node.replica = this.#emptyReplica(step.node, node.incarnation);
        return this.#note(step.node, { type: 'forget' });
      }
    }
  }

  #write(step: Extract<ScriptStep, { type: 'write' }>): void {
    const { node, client, id, deletes = false, restarted = false, aheadMs = 0 } = step;
    const knows = restarted ? KNOWS_NOTHING : this.#client(client);
    const number = knows.writes + 1;
    const write = { id, client, number, deletes, context: knows.context, aheadMs };
    const written = this.#node(node).replica.write(write, this.#clock(node));
    if ('refused' in written) {
      this.#note(node, { type: 'refused', client, id, reason: written.refused });
      return this.#end(id);
    }
    const beganMs = this.#nowMs;
    const { context, waitMs = 0, stamp, timestampMs = null, vector = null, release } = written;
    this.#note(node, { type: deletes ? 'delete' : 'write', client, id, stamp, timestampMs, vector });
    this.#writes.set(id, { id, deletes, beganMs, ackedMs: beganMs + waitMs, seen: knows.seen });
    const acknowledge = () => {
      release?.();
      // A client has seen its own write, and everything that it had seen before.
      this.#clients.set(client, { context, seen: new Set(knows.seen).add(id), writes: number });
      this.#note(node, { type: 'ack', client, id });
      this.#end(id);
    };
    // Without a wait, this happens at once, because the client's next step may have the same time.
    if (waitMs === 0) acknowledge();
    else this.#queue.add(beganMs + waitMs, acknowledge);
  }

  /** Plans the steps that were waiting for the end of a write. */
  #end(id: string): void {
    this.#endedMs.set(id, this.#nowMs);
    const waiting = this.#waiting.get(id) ?? [];
    this.#waiting.delete(id);
    for (const step of waiting) this.#plan(step);
  }

  #read(node: string, client: string): void {
    const known = this.#client(client);
    const seen = new Set(known.seen);
    for (const { id } of this.#versionsOf(node)) seen.add(id);
    const context = this.#strategy.joinContexts(known.context, this.#node(node).replica.context());
    this.#clients.set(client, { context, seen, writes: known.writes });
    this.#note(node, { type: 'read', client });
  }

  #send(from: string, to: string): void {
    const state = this.#node(from).replica.state();
    const message = this.#messages;
    this.#messages += 1;
    this.#note(from, { type: 'send', message, to });
    this.#queue.add(this.#nowMs + this.#script.latencyMs, () => {
      const refused = state === null ? null : this.#node(to).replica.receive(state, this.#clock(to));
      this.#note(to, { type: 'receive', message, from, refused });
    });
  }

  #note(name: string, action: StoryAction): void {
    const clockMs = this.#nowMs + this.#node(name).skewMs;
    this.#events.push({ atMs: this.#nowMs, node: name, clockMs, action, versions: this.#versionsOf(name) });
  }

  #versionsOf(name: string): readonly StampedVersion[] {
    const node = this.#node(name);
    const state = node.replica.state();
    if (node.view === undefined || node.view.state !== state) {
      node.view = { state, versions: node.replica.versions() };
    }
    return node.view.versions;
  }

  #emptyReplica(node: string, incarnation: number): Replica {
    return this.#strategy.createReplica({
      node,
      nodes: this.#script.nodes,
      incarnation,
      settings: this.#settings,
    });
  }

  #node(name: string): Node {
    const node = this.#nodes.get(name);
    invariant(node !== undefined, 'a script names only its own nodes', () => name);
    return node;
  }

  #client(client: string): Client {
    return this.#clients.get(client) ?? KNOWS_NOTHING;
  }

  #clock(node: string): number {
    return EPOCH_MS + this.#nowMs + this.#node(node).skewMs;
  }
}

function idsOf(versions: readonly StampedVersion[]): string[] {
  return versions.map(({ id }) => id);
}
