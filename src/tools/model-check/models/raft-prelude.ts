import { inWords } from '../../../core/util/usage.ts';
import { createOutcome, type Sent } from '../model.ts';
import type { RaftModel } from './raft.ts';
import type { NodeEvent, RaftNode } from './raft-node.ts';
import { describeEvent } from './raft-text.ts';
import { beginOperation, type RaftWorld } from './raft-world.ts';

/** One event at a node, and the exchange of messages that follows from it. */
export type PreludeStage = {
  readonly node: string;
  readonly event: keyof typeof EVENT_PHRASES | Extract<NodeEvent, { type: 'add' | 'remove' | 'transfer' }>;
  /** The other nodes that take part. Default: all. */
  readonly reaches?: readonly string[];
  /** The exchange stops before messages of this type. */
  readonly until?: keyof typeof UNDELIVERED_PHRASES;
  /** Whether its messages may still arrive during the search, also a second time. Otherwise, they are gone. */
  readonly staysInFlight?: true;
};

const EVENT_PHRASES = {
  campaign: 'campaigns',
  write: 'gets a write',
  read: 'gets a read',
  crash: 'restarts',
  'heartbeat.timeout': 'sends heartbeats',
  'checkpoint.requested': 'compacts its log',
} as const;

const UNDELIVERED_PHRASES = {
  'vote.response': ' The votes have not arrived.',
  'append.request': ' Its entries have not arrived.',
  'snapshot.request': ' Its snapshot has not arrived.',
} as const;

/**
 * The maximum number of deliveries in one stage. The nodes of a faulty chart may never stop responding to each other.
 */
const MAX_DELIVERIES = 200;

/**
 * Begins the search after these stages. The chart itself runs them, so the search begins in a state that this version
 * of the chart can reach. If a step violates a property, the search begins just before it, and reports it.
 */
export function startAfter(
  model: RaftModel,
  stages: readonly PreludeStage[],
): { readonly model: RaftModel; readonly hasFailed: boolean } {
  const prelude = new Prelude(model);
  for (const stage of stages) if (!prelude.hasFailed) prelude.run(stage);
  const { nodes, inFlight, shared, sentences, hasFailed } = prelude;
  const start = (id: string) =>
    createOutcome(
      nodes[id]!,
      inFlight.filter(({ to }) => to === id),
    );
  // The stages treat the nodes differently, so after a prelude only the identity remains a symmetry.
  const symmetries = stages.length === 0 ? model.symmetries : model.symmetries.slice(0, 1);
  return { model: { ...model, symmetries, shared, start, prelude: sentences }, hasFailed };
}

class Prelude {
  nodes: { readonly [id: string]: RaftNode };
  shared: RaftWorld;
  inFlight: Sent<NodeEvent>[] = [];
  hasFailed = false;
  readonly sentences: string[] = [];
  readonly #model: RaftModel;

  constructor(model: RaftModel) {
    this.#model = model;
    this.nodes = Object.fromEntries(model.actors.map((id) => [id, model.start(id).local]));
    this.shared = model.shared;
  }

  run(stage: PreludeStage): void {
    const { node, event: type, reaches = this.#model.actors } = stage;
    const group = [...new Set([node, ...reaches])];
    this.sentences.push(describeStage(stage, this.#model.actors));
    if (typeof type === 'object') return this.#exchange(stage, group, type);
    if (type === 'write' || type === 'read') {
      const { event, shared } = beginOperation(this.shared, type, node);
      this.shared = shared;
      return this.#exchange(stage, group, event);
    }
    if (type === 'campaign') {
      // A follower of a live leader neither votes nor campaigns.
      const followers = group.filter((id) => this.nodes[id]?.snapshot.matches({ follower: 'following' }));
      for (const to of followers) this.#deliver({ to, event: { type: 'election.timeout' } });
    }
    this.#exchange(stage, group, { type });
    // The first attempt of a node that is behind only tells it the current term.
    if (type === 'campaign' && this.nodes[node]?.snapshot.matches('follower'))
      this.#exchange(stage, group, { type });
  }

  #exchange({ node, until, staysInFlight }: PreludeStage, group: readonly string[], first: NodeEvent): void {
    const queue: Sent<NodeEvent>[] = [{ to: node, event: first }];
    for (let count = 0; count < MAX_DELIVERIES && !this.hasFailed; count += 1) {
      const next = queue.shift() ?? this.#findPendingWork(node);
      if (next === undefined) return;
      const sent = this.#deliver(next);
      if (staysInFlight) this.inFlight.push(...sent);
      queue.push(...sent.filter(({ to, event }) => group.includes(to) && event.type !== until));
    }
  }

  #findPendingWork(to: string): Sent<NodeEvent> | undefined {
    const timeouts = this.#model.timeouts(to, this.nodes[to]!);
    const event = timeouts.find(({ type }) => type === 'synced' || type === 'batch.timeout');
    return event && { to, event };
  }

  /** @returns the messages that the receiver sends */
  #deliver(message: Sent<NodeEvent>): readonly Sent<NodeEvent>[] {
    if (this.hasFailed) return [];
    const { to, event } = message;
    try {
      const [outcome] = this.#model.step(to, this.nodes[to]!, event);
      if (outcome === undefined) return [];
      const actors = { ...this.nodes, [to]: outcome.local };
      const shared = outcome.note === null ? this.shared : this.#model.record(this.shared, to, outcome.note);
      if (this.#model.properties.every(({ holds }) => holds({ actors, shared, messages: [] }))) {
        this.nodes = actors;
        this.shared = shared;
        return outcome.sent;
      }
    } catch {
      // The search repeats the step, and reports the error with a trace.
    }
    this.hasFailed = true;
    this.inFlight = [message];
    return [];
  }
}

function describeStage({ node, event, reaches, until }: PreludeStage, actors: readonly string[]): string {
  const reached = actors.filter((id) => reaches?.includes(id));
  const others = reached.length > 0 ? `only ${inWords(reached, 'and')}` : 'no other node';
  const reach = reaches === undefined ? '' : `, and reaches ${others}`;
  const phrase = typeof event === 'object' ? describeEvent(event) : EVENT_PHRASES[event];
  return `${node} ${phrase}${reach}.${until === undefined ? '' : UNDELIVERED_PHRASES[until]}`;
}
