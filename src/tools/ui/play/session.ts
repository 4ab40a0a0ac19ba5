import type { RaftContext } from '../../../../machines/raft/context.ts';
import type { RaftEffect } from '../../../../machines/raft/events.ts';
import { lastIndex } from '../../../../machines/raft/log.ts';
import type { ActorStep } from '../../../core/runtime/chart-actor.ts';
import type { HistoryEvent } from '../../histories/history.ts';
import { messageText } from '../../html/messages.ts';
import type { SimulatedHost } from '../../simulator/host.ts';
import { readMoves } from '../../simulator/moves.ts';
import type { Transit } from '../../simulator/network.ts';
import type { SimulationOptions } from '../../simulator/options.ts';
import type { RunResult, SimulatedRun } from '../../simulator/run.ts';
import { createRun } from '../../simulator/task.ts';
import { historyText } from './labels.ts';
import { type Rule, reasonsOf } from './reasons.ts';

/** Something that has happened, in one sentence: a transition, a fault, or a request or reply of a client. */
export type PlayNote = {
  readonly atMs: number;
  readonly text: string;
  readonly kind: 'step' | 'fault' | 'client';
  /** Only for a client. */
  readonly event?: HistoryEvent;
  /** Only for a transition. */
  readonly node?: string;
  readonly rule?: Rule;
  /** The main numbers of its node afterwards. */
  readonly fields?: { readonly [name: string]: number };
};

/** What was seen of the raft chart of a node since the node started. */
export type Seen = {
  /** When each running timer was set, and when it expires. */
  readonly timers: Map<string, { readonly setMs: number; readonly dueMs: number }>;
  /** The latest step that changed the state, and its reason. */
  change: ActorStep & { readonly note?: PlayNote };
  /** The latest transition, routine included. */
  latest: (() => PlayNote) | null;
  /** Its last commit index, which pictures still show while the node is down. */
  commitIndex: number;
};

/** A message, and what it says in a few words; empty for routine. */
type Worded = Transit & { readonly text: string };

/** Messages that have arrived are forgotten each time after this many were sent. */
const SWEEP = 64;

/** A simulated run that a player watches and changes. It only goes forwards: to go back, replay its options. */
export class PlaySession {
  /** The options that replay it, with all moves. */
  options: SimulationOptions;
  readonly run: SimulatedRun<object>;
  /** Everything but routine, oldest first. */
  readonly notes: PlayNote[] = [];
  readonly seen = new Map<string, Seen>();
  /** Each change of the leader; `node` is null while there is none. */
  readonly leaderTerms: { readonly fromMs: number; readonly node: string | null }[] = [];
  /** When each message has arrived or will arrive, in the order of sending. */
  readonly arrivalsMs: number[] = [];
  #transits: Worded[] = [];
  /** The last index that each node has acknowledged. */
  readonly #acknowledged = new Map<string, unknown>();
  #notedEvents = 0;
  #notedFaults = 0;
  #result: RunResult | null = null;

  constructor(options: SimulationOptions, atMs = 0) {
    this.options = options;
    this.run = createRun(options);
    this.run.onWatch = ({ name }, step) => {
      if (step.actor === 'raft') this.#noteStep(name, step);
    };
    this.run.network.onTransit = (transit) => {
      if (transit.number % SWEEP === 0) this.#transits = this.transits;
      this.#transits.push({ ...transit, text: this.#textOf(transit) });
      this.arrivalsMs.push(transit.dueMs);
    };
    this.advance(atMs);
  }

  get nowMs(): number {
    return this.run.schedule.nowMs;
  }

  /** The machines that run or have run. */
  get hosts(): SimulatedHost[] {
    return this.run.cluster.hosts.filter(({ hasRun }) => hasRun);
  }

  /** The leader with the latest term. */
  get leader(): SimulatedHost | undefined {
    const termOf = ({ raft }: SimulatedHost) => raft?.context.term ?? 0;
    return this.hosts.filter(({ leads }) => leads).sort((a, b) => termOf(b) - termOf(a))[0];
  }

  /** The messages on their way. */
  get transits(): Worded[] {
    return this.#transits.filter(({ dueMs }) => dueMs > this.nowMs);
  }

  /** The verdict; null until the run is over. */
  get result(): RunResult | null {
    if (this.run.isOver) this.#result ??= this.run.run();
    return this.#result;
  }

  /** Goes on to this virtual time in milliseconds, or until `pauses` holds after an event. */
  advance(toMs: number, pauses: () => boolean = () => false): void {
    this.run.advance(toMs, () => {
      this.#noteHistory();
      return pauses();
    });
    this.#noteHistory();
  }

  /**
   * Makes moves at the next tenth of a millisecond, which keeps links short. They replace all later moves.
   * @param moves as in `--moves`, without their times: `kill:n1`
   * @param seconds the length of the run from now on
   * @returns the session that goes on: this one, or a new one if its future had other moves or another end
   */
  play(moves: readonly string[], seconds = this.options.seconds): PlaySession {
    const tenths = Math.round(this.nowMs * 10);
    const atMs = (tenths / 10 < this.nowMs ? tenths + 1 : tenths) / 10;
    const known = this.options.moves ?? [];
    const past = known.filter((move) => move.atMs <= atMs);
    const added = readMoves(moves.map((move) => `${atMs}:${move}`).join());
    const options = { ...this.options, seconds, moves: [...past, ...added] };
    if (past.length < known.length || seconds !== this.options.seconds) return new PlaySession(options, atMs);
    this.options = options;
    for (const move of added) this.run.add(move);
    this.advance(atMs);
    return this;
  }

  /** The responses to new entries and to heartbeats are the same message. Only its index shows the difference. */
  #textOf({ src, body: sent }: Transit): string {
    // With this bug, no read waits for a round, so its messages are only heartbeats.
    const body: Transit['body'] = this.options.bug === 'stale-read' ? { ...sent, round: 0 } : sent;
    if (body.type !== 'append.response' || body.success !== true) return messageText(body);
    const isNew = this.#acknowledged.get(src) !== body.index;
    this.#acknowledged.set(src, body.index);
    return isNew ? 'stored' : body.round === 0 ? '' : 'you do';
  }

  #noteStep(node: string, step: ActorStep): void {
    const atMs = this.nowMs;
    if (step.before === null)
      this.seen.set(node, { timers: new Map(), change: step, latest: null, commitIndex: 0 });
    const seen = this.seen.get(node)!;
    const { term, log, commitIndex } = (step.snapshot as { readonly context: RaftContext }).context;
    seen.commitIndex = commitIndex;
    for (const effect of step.effects as readonly RaftEffect[]) {
      if (effect.type === 'timer.set')
        seen.timers.set(effect.timer, { setMs: atMs, dueMs: atMs + effect.ms });
      if (effect.type === 'timer.clear') seen.timers.delete(effect.timer);
    }
    // Half of all steps are ends of turns, and most of those do nothing.
    if (step.event.type === 'turn.ended' && step.effects.length === 0) return;
    const fields = { term, lastIndex: lastIndex(log), commitIndex };
    for (const { rule, text, isRoutine } of reasonsOf(node, step)) {
      if (isRoutine && rule.event === 'turn.ended') continue;
      seen.latest = () => ({ atMs, text: text(), kind: 'step', node, rule, fields });
      if (isRoutine) continue;
      this.notes.push(seen.latest());
      if (stateOf(step.before) !== stateOf(step.snapshot)) seen.change = { ...step, note: seen.latest() };
      this.#noteLeader();
    }
  }

  #noteHistory(): void {
    const { clients, cluster } = this.run;
    for (const event of clients.recorder.events.slice(this.#notedEvents)) {
      const isFault = event.process === 'nemesis';
      const band = cluster.faults.bands[this.#notedFaults];
      const begins = isFault && band?.fault === event.f;
      const text = historyText(event, begins ? band.text : '');
      const atMs = event.timeMs;
      this.notes.push(isFault ? { atMs, text, kind: 'fault' } : { atMs, text, kind: 'client', event });
      if (begins) this.#notedFaults += 1;
      if (isFault) this.#noteLeader();
    }
    this.#notedEvents = clients.recorder.events.length;
  }

  #noteLeader(): void {
    const node = this.leader?.name ?? null;
    if (node !== this.leaderTerms.at(-1)?.node) this.leaderTerms.push({ fromMs: this.nowMs, node });
  }
}

function stateOf(snapshot: unknown): string {
  return JSON.stringify((snapshot as { readonly value: unknown }).value);
}

/** The moves that cut every link between two groups of nodes. */
export function cutsBetween(these: readonly string[], those: readonly string[]): string[] {
  return these.flatMap((a) => those.map((b) => `cut:${a}:${b}`));
}
