import type { SnapshotFrom } from 'xstate';
import type { RaftInput, RestoredState } from '../../machines/raft/context.ts';
import type { Entry, RaftEffect, RaftEvent, RaftMessage, TimerName } from '../../machines/raft/events.ts';
import { lastIndex, NO_BASE, slice } from '../../machines/raft/log.ts';
import { raftMachine } from '../../machines/raft/raft.machine.ts';
import { triage } from '../../machines/raft/terms.ts';
import type { Checkpoint } from '../../machines/raft/types.ts';
import { createStepper } from '../../src/core/runtime/step.ts';
import { accepted, appendRequest, preVoteResponse, voteResponse } from './messages.ts';
import { createRaftMutant } from './raft-mutants.ts';

/** `npm run mutants -- --raft` names the mutant that the tests must notice. */
const { RAFT_MUTANT } = process.env;
const stepper = createStepper(RAFT_MUTANT === undefined ? raftMachine : createRaftMutant(RAFT_MUTANT));

export type RaftSnapshot = SnapshotFrom<typeof raftMachine>;
export type Effect<T extends RaftEffect['type']> = Extract<RaftEffect, { type: T }>;
export type Sent<T extends RaftMessage['type']> = Effect<'send'> & {
  readonly message: Extract<Effect<'send'>['message'], { readonly type: T }>;
};

/**
 * The raft chart of one node, driven only by events, with a disk that stores what the chart persists. Every
 * step returns its effects in order.
 */
export class RaftChart {
  readonly input: RaftInput;
  snapshot: RaftSnapshot;
  /** The state that a restart would restore. */
  disk: RestoredState;
  /** The running timers, with their timeouts. */
  readonly timers = new Map<TimerName, number>();
  /** Every applied entry in order. A restored node continues after its checkpoint. */
  readonly applied: Entry[] = [];
  /** The index up to which entries are applied, directly or from a snapshot. */
  appliedIndex: number;
  /**
   * The event for the chart when its latest log write is durable. Null if the chart has already received it.
   */
  unsynced: Extract<RaftEvent, { type: 'log.durable' }> | null = null;
  /** The checkpoint that is being written. */
  checkpointing: Checkpoint | null = null;

  constructor(input: Partial<RaftInput> = {}) {
    this.input = { id: 'a', voters: ['a', 'b', 'c'], seed: 1, ...input };
    this.disk = this.input.restored ?? restored(0, []);
    this.appliedIndex = this.disk.checkpoint?.index ?? 0;
    const { snapshot, effects } = stepper.start(this.input);
    this.snapshot = snapshot;
    for (const effect of effects) this.#carryOut(effect);
  }

  get id(): string {
    return this.input.id;
  }

  get context(): RaftSnapshot['context'] {
    return this.snapshot.context;
  }

  /** The state as a path: `leader.serving`. */
  get state(): string {
    return statePath(this.snapshot);
  }

  get entries(): readonly Entry[] {
    const { log } = this.context;
    return slice(log, log.base.index + 1, lastIndex(log));
  }

  get terms(): readonly number[] {
    return this.entries.map(({ term }) => term);
  }

  step(event: RaftEvent): readonly RaftEffect[] {
    const { snapshot, effects } = stepper.step(this.snapshot, event);
    this.snapshot = snapshot;
    for (const effect of effects) this.#carryOut(effect);
    return effects;
  }

  /** Handles a message as a node does: first its term, and then its content. */
  hear(message: RaftMessage): readonly RaftEffect[] {
    const first = triage(this.context.term, message, false);
    if (first === null) return [];
    const effects = this.step(first);
    if (first.type !== 'term.seen') return effects;
    const then = triage(this.context.term, message, true);
    return then === null ? effects : [...effects, ...this.step(then)];
  }

  /** Ends the turn. Every write becomes durable at once. */
  endTurn(): readonly RaftEffect[] {
    const effects = this.step({ type: 'turn.ended' });
    return this.unsynced === null ? effects : [...effects, ...this.sync(), ...this.endTurn()];
  }

  /** Makes the chart's log writes durable. */
  sync(): readonly RaftEffect[] {
    const written = this.unsynced;
    this.unsynced = null;
    return written === null ? [] : this.step(written);
  }

  /** Makes the requested checkpoint durable. */
  completeCheckpoint(
    fields: Omit<Extract<RaftEvent, { type: 'checkpoint.durable' }>, 'type' | 'index'> = {},
  ): readonly RaftEffect[] {
    const checkpoint = this.checkpointing;
    if (checkpoint === null) throw new Error(`${this.id} has asked for no checkpoint`);
    this.checkpointing = null;
    this.disk = { ...this.disk, checkpoint };
    return this.step({ type: 'checkpoint.durable', index: checkpoint.index, ...fields });
  }

  /** The same node after a crash, restored from its disk. */
  restarted(): RaftChart {
    return new RaftChart({ ...this.input, restored: this.disk });
  }

  #carryOut(effect: RaftEffect): void {
    switch (effect.type) {
      case 'timer.set':
        return void this.timers.set(effect.timer, effect.ms);
      case 'timer.clear':
        return void this.timers.delete(effect.timer);
      case 'apply':
        return this.#apply(effect);
      case 'persist':
        return this.#persist(effect);
      case 'checkpoint':
        if (effect.checkpoint.index !== this.appliedIndex)
          throw new Error(`${this.id} has applied other things`);
        this.checkpointing = effect.checkpoint;
        return;
      case 'compact':
        return this.#compact(effect);
      case 'snapshot.stage': {
        const { checkpoint, next } = effect;
        this.disk = {
          ...this.disk,
          incoming: {
            index: checkpoint.index,
            term: checkpoint.term,
            after: next,
            leaderTerm: this.disk.term,
          },
        };
        return;
      }
      case 'snapshot.install': {
        const { checkpoint } = effect;
        const base = { index: checkpoint.index, term: checkpoint.term };
        this.disk = { ...this.disk, base, entries: [], checkpoint, incoming: null };
        return;
      }
      case 'snapshot.abandon':
        this.disk = { ...this.disk, incoming: null };
        return;
      case 'state.restore':
        this.appliedIndex = effect.checkpoint.index;
        return;
      default:
    }
  }

  #apply({ firstIndex, entries }: Effect<'apply'>): void {
    if (firstIndex !== this.appliedIndex + 1) {
      throw new Error(`${this.id} applies from ${firstIndex} after ${this.appliedIndex}`);
    }
    this.applied.push(...entries);
    this.appliedIndex += entries.length;
  }

  #persist({ hardState, log }: Effect<'persist'>): void {
    const { base, entries } = this.disk;
    const last = base.index + entries.length;
    if (log !== null) {
      const index = log.from + log.entries.length - 1;
      this.unsynced = { type: 'log.durable', index, term: log.entries.at(-1)?.term ?? 0 };
    }
    if (log !== null && (log.from > last + 1 || log.from <= base.index)) {
      throw new Error(`${this.id} writes from ${log.from} into what goes from ${base.index} to ${last}`);
    }
    this.disk = {
      ...this.disk,
      ...(hardState === null ? {} : { recovering: false, ...hardState }),
      entries: log === null ? entries : [...entries.slice(0, log.from - base.index - 1), ...log.entries],
    };
  }

  #compact({ through, term }: Effect<'compact'>): void {
    const { base, entries, checkpoint } = this.disk;
    if (through > (checkpoint?.index ?? 0)) throw new Error(`${this.id} compacts what it may need again`);
    this.disk = {
      ...this.disk,
      base: { index: through, term },
      entries: entries.slice(through - base.index),
    };
  }
}

/** Formats `{ leader: 'serving' }` as `leader.serving`. */
export function statePath(snapshot: { readonly value: unknown }): string {
  const { value } = snapshot;
  if (typeof value === 'string') return value;
  return Object.entries(value as { [name: string]: unknown })
    .map(([name, child]) => `${name}.${statePath({ value: child })}`)
    .join('+');
}

export function effectsOf<T extends RaftEffect['type']>(
  effects: readonly RaftEffect[],
  type: T,
): Effect<T>[] {
  return effects.filter((effect): effect is Effect<T> => effect.type === type);
}

/** The messages of one type among the effects. */
export function sent<T extends RaftMessage['type']>(effects: readonly RaftEffect[], type: T): Sent<T>[] {
  return effectsOf(effects, 'send').filter((effect): effect is Sent<T> => effect.message.type === type);
}

/** The position of the first matching effect, or -1. */
export function position(effects: readonly RaftEffect[], type: string, message?: string): number {
  return effects.findIndex(
    (effect) =>
      effect.type === type &&
      (message === undefined || (effect.type === 'send' && effect.message.type === message)),
  );
}

/** The restored state of a node that has not truncated its log. */
export function restored(
  term: number,
  entries: readonly Entry[],
  votedFor: string | null = null,
): RestoredState {
  return { term, votedFor, base: NO_BASE, entries, checkpoint: null, incoming: null };
}

/** A node that follows `leader` after a message from it. */
export function follower(
  leader: string,
  input: Partial<RaftInput> & { readonly term?: number } = {},
): RaftChart {
  const chart = new RaftChart(input);
  const { term = Math.max(1, chart.context.term) } = input;
  chart.hear(appendRequest({ from: leader, term }));
  return chart;
}

/** A node that asks for pre-votes. */
export function preCandidate(input: Partial<RaftInput> = {}): RaftChart {
  const chart = new RaftChart(input);
  chart.step({ type: 'election.timeout' });
  return chart;
}

/** A candidate in the term after its restored one. */
export function candidate(input: Partial<RaftInput> = {}): RaftChart {
  const chart = preCandidate(input);
  const { peers } = chart.context;
  for (const from of peers) {
    if (chart.state === 'candidate.preVote') chart.hear(preVoteResponse({ from, term: chart.context.term }));
  }
  return chart;
}

/** A node that has just won its election. Its turn has not ended. */
export function freshLeader(input: Partial<RaftInput> = {}): RaftChart {
  const chart = candidate(input);
  for (const from of chart.context.peers) {
    if (chart.state === 'candidate.vote') chart.hear(voteResponse({ from, term: chart.context.term }));
  }
  return chart;
}

/** A leader whose whole log every peer has acknowledged, so that it serves requests and pipelines entries. */
export function servingLeader(input: Partial<RaftInput> = {}): RaftChart {
  const chart = freshLeader(input);
  chart.endTurn();
  acknowledgeAll(chart);
  chart.endTurn();
  return chart;
}

/** The given peers, or all, acknowledge the leader's whole log and the latest round of reads. */
export function acknowledgeAll(chart: RaftChart, from = chart.context.peers): void {
  const { term, log, reads } = chart.context;
  for (const peer of from) {
    chart.hear(accepted({ from: peer, term, index: lastIndex(log), round: reads.round }));
  }
}
