import type { SimulationOptions } from '../../simulator/options.ts';
import { FREE_PLAY_SECONDS, type PlaygroundLink } from './link.ts';
import { PlaySession } from './session.ts';
import { type Clip, clipsOf, judgeAnswer, type Story } from './stories/story.ts';

/** At the automatic speed, the slowest message with words takes this real time. Between such messages, time is faster. */
const READABLE_MS = 1100;
const MIN_SPEED = 0.01;
const QUIET_SPEED = 0.14;
/** The most events in one frame, so that the page stays responsive while it plays or seeks. */
const EVENTS_PER_FRAME = 1500;
/** The events that are simulated ahead in one frame while the run plays. More would make it stutter. */
const EVENTS_AHEAD = 150;
/** The most events before the first frame. */
const EVENTS_AT_OPENING = 200_000;
/** The most messages that are simulated ahead, because a session needs memory for each. */
const MESSAGES_AHEAD = 2_000_000;
/** A step that finds no event ends after this time. */
const LONGEST_STEP_MS = 1000;
const NEVER = Number.POSITIVE_INFINITY;

/** The place of the reader in a story. After the last scene comes the question. */
export type Reading = {
  readonly story: Story;
  readonly clips: readonly Clip[];
  readonly index: number;
  /** A question is `missed` if its hint no longer leads to a solution. */
  status: 'open' | 'missed' | 'solved';
};

/** The state of the page: a session, the passing of its time, and a story. It uses no DOM. */
export class Game {
  /** The run at the moment that is shown. */
  session: PlaySession;
  /** The same run at the latest moment that is known. */
  furthest: PlaySession;
  isPlaying: boolean;
  /** Virtual seconds in a real second; null for the automatic speed. */
  speed: number | null = null;
  reading: Reading | null = null;
  /** Increases with every change, so that the page knows when to draw. */
  version = 0;
  /** The time that the session has to reach as fast as it can; null if it is there. */
  soughtMs: number | null;
  /** The run on its way to an earlier time. Until it arrives, `session` stays as it was. */
  #replay: PlaySession | null = null;
  /** What the player has done during a seek. It happens when the session has arrived. */
  #waiting: (() => void)[] = [];
  #pausesMs = NEVER;
  readonly #link: Pick<PlaygroundLink, 'options' | 'failureMs'>;

  constructor({ options, atMs, failureMs }: Omit<PlaygroundLink, 'story' | 'scene'>) {
    this.#link = { options, failureMs };
    this.session = new PlaySession(options);
    this.furthest = this.session;
    this.soughtMs = atMs;
    this.isPlaying = atMs === null;
    this.#catchUp(EVENTS_AT_OPENING);
  }

  /** Whether moves have an effect now. They have none while the cluster recovers at the end. */
  get takesMoves(): boolean {
    const { run, nowMs, options } = this.session;
    return !run.isOver && nowMs < options.seconds * 1000;
  }

  /** The time of the next move, in milliseconds. */
  get shownMs(): number {
    return this.soughtMs === null || this.soughtMs === NEVER ? this.session.nowMs : this.soughtMs;
  }

  /** The time of the failure according to the link, until a move changes the run. */
  get announcedFailureMs(): number | undefined {
    return this.session.options === this.#link.options ? this.#link.failureMs : undefined;
  }

  /** Whether the end of the run is being simulated, or is too far away for that. Free play has no end to show. */
  get foresight(): 'none' | 'running' | 'too long' {
    const { run, options, arrivalsMs } = this.furthest;
    if (run.isOver || isFreePlay(options)) return 'none';
    return arrivalsMs.length * weightOf(options) < MESSAGES_AHEAD ? 'running' : 'too long';
  }

  /** Does the work of one frame. @param elapsedMs the real time since the last frame */
  tick(elapsedMs: number): void {
    if (this.soughtMs !== null) this.#catchUp(EVENTS_PER_FRAME);
    else if (this.isPlaying) this.#pass(elapsedMs);
    this.#lookAhead();
    if (this.soughtMs === null) this.#judge();
  }

  pause(): void {
    this.isPlaying = false;
    this.version += 1;
  }

  /** Plays or pauses. A run that is over begins again. */
  toggle(): void {
    if (this.isPlaying) return this.pause();
    if (this.soughtMs === null && this.session.run.isOver) this.seek(0);
    if (this.shownMs >= this.#pausesMs) this.#pausesMs = NEVER;
    if (this.speed === 0) this.speed = null;
    this.isPlaying = true;
  }

  /** Pauses at this virtual time in milliseconds. An earlier time is reached by replaying the run. */
  seek(ms: number): void {
    if (this.#waiting.length > 0) return void this.#waiting.push(() => this.seek(ms));
    if (ms >= this.session.nowMs) this.#replay = null;
    else if (this.#replay === null || ms < this.#replay.nowMs)
      this.#replay = new PlaySession(this.session.options);
    this.soughtMs = ms;
    this.pause();
    this.#catchUp(EVENTS_PER_FRAME);
  }

  /** Goes to the next or the previous note. A small step also stops where a message arrives. */
  step(direction: -1 | 1, isSmall: boolean): void {
    // A session knows its past, so a step back need not wait for a replay.
    const isKnown = direction < 0 && this.#replay !== null && this.#waiting.length === 0;
    if (!isKnown && this.#defer(() => this.step(direction, isSmall))) return;
    const { session, shownMs: nowMs } = this;
    const { notes } = session;
    const arrivals = isSmall ? session.arrivalsMs : [];
    if (direction < 0) {
      const noteMs = notes.findLast(({ atMs }) => atMs < nowMs)?.atMs ?? 0;
      return this.seek(arrivals.reduce((latest, ms) => (ms < nowMs && ms > latest ? ms : latest), noteMs));
    }
    const count = notes.length;
    session.advance(nowMs + LONGEST_STEP_MS, () => notes.length > count || arrivals.includes(session.nowMs));
    this.seek(session.nowMs);
  }

  /** Makes moves now, and plays the future that follows from them. @param moves as `PlaySession.play` takes them */
  play(...moves: readonly string[]): void {
    if (moves.length > 0) this.playChosen(() => moves);
  }

  /** Like `play`, for moves that depend on the state. During a seek, they are chosen when the session has arrived. */
  playChosen(choose: () => readonly string[]): void {
    if (this.#defer(() => this.playChosen(choose)) || !this.takesMoves) return;
    const moves = choose();
    if (moves.length === 0) return;
    this.#show(this.session.play(moves, unfinishedSeconds(this.session.options)));
    const waitsFor = this.#question?.waitsFor ?? '';
    if (this.speed !== 0) this.isPlaying ||= moves.some((move) => move.startsWith(waitsFor));
  }

  /** Ends load and faults after all that the player has done and seen, lets the cluster recover, and checks the run. */
  finish(): void {
    if (this.#defer(() => this.finish())) return;
    const { options, nowMs } = this.session;
    const endMs = Math.max(nowMs, this.furthest.nowMs, options.moves?.at(-1)?.atMs ?? 0);
    const seconds = isFreePlay(options) ? Math.ceil(endMs / 100 + 0.01) / 10 : options.seconds;
    this.open({ ...options, seconds: Math.min(options.seconds, seconds) }, NEVER);
  }

  /** Whether a broken invariant has ended the run before the end of load and faults. It cannot go on from there. */
  get isAborted(): boolean {
    const { run, nowMs, options } = this.session;
    return run.isOver && nowMs < options.seconds * 1000;
  }

  /** Undoes the end of load and faults, or the last moves of an aborted run, and plays on from there. */
  prolong(): void {
    const { options, nowMs } = this.session;
    const { moves = [] } = options;
    const seconds = unfinishedSeconds(options);
    if (this.isAborted) {
      const lastMs = moves.findLast(({ atMs }) => atMs <= nowMs)?.atMs ?? 0;
      this.open({ ...options, seconds, moves: moves.filter(({ atMs }) => atMs < lastMs) }, lastMs);
    } else this.open({ ...options, seconds: seconds + FREE_PLAY_SECONDS }, options.seconds * 1000);
    if (this.speed === 0) this.speed = null;
    this.isPlaying = true;
  }

  /** Shows another run, paused at this time. */
  open(options: SimulationOptions, atMs: number): void {
    this.#waiting = [];
    this.#show(new PlaySession(options));
    this.seek(atMs);
  }

  /** Plays a scene of a story, or sets up its question. What the reader has changed before is undone. */
  read(story: Story, index: number): void {
    const clips = this.reading?.story === story ? this.reading.clips : clipsOf(story);
    const { options, fromMs, toMs } = clips[index]!;
    this.reading = { story, clips, index, status: 'open' };
    this.open(options, fromMs);
    this.#pausesMs = toMs;
    this.isPlaying = this.#question === null && this.speed !== 0;
  }

  get #question(): Story['question'] | null {
    const { reading } = this;
    return reading !== null && reading.index === reading.story.scenes.length ? reading.story.question : null;
  }

  #judge(): void {
    const { reading, session } = this;
    const question = this.#question;
    if (reading === null || question === null || reading.status === 'solved') return;
    const status = judgeAnswer(question, reading.clips.at(-1)!, session);
    if (status === reading.status) return;
    reading.status = status;
    this.version += 1;
    if (status === 'solved') this.pause();
  }

  /**
   * Lets an act wait for the end of a seek. A seek to the end of the run stops instead, at the moment that is shown.
   * @returns whether it waits
   */
  #defer(act: () => void): boolean {
    if (this.soughtMs === NEVER && this.#waiting.length === 0) this.soughtMs = null;
    if (this.soughtMs !== null) this.#waiting.push(act);
    return this.soughtMs !== null;
  }

  #show(session: PlaySession): void {
    this.#replay = null;
    this.session = session;
    this.furthest = session;
    this.soughtMs = null;
    this.#pausesMs = NEVER;
    this.version += 1;
  }

  #pass(elapsedMs: number): void {
    const { session } = this;
    const hasWords = () => session.transits.some(({ text }) => text !== '');
    const readable = Math.max(MIN_SPEED, session.options.maxDelayMs / READABLE_MS);
    const speed = this.speed ?? (hasWords() ? readable : QUIET_SPEED);
    this.#advance(session, Math.min(this.#pausesMs, session.nowMs + elapsedMs * speed), EVENTS_PER_FRAME);
    if (session.run.isOver || session.nowMs >= this.#pausesMs) this.pause();
  }

  #catchUp(events: number): void {
    const session = this.#replay ?? this.session;
    if (this.soughtMs === null || !this.#advance(session, this.soughtMs, events)) return;
    this.session = session;
    this.#replay = null;
    this.soughtMs = null;
    for (const act of this.#waiting.splice(0)) act();
  }

  #lookAhead(): void {
    const { options } = this.session;
    if (this.foresight !== 'running' || this.soughtMs !== null) return;
    if (this.furthest === this.session) this.furthest = new PlaySession(options);
    this.#advance(this.furthest, NEVER, this.isPlaying ? EVENTS_AHEAD : EVENTS_PER_FRAME);
  }

  /** @returns whether so many events were enough */
  #advance(session: PlaySession, toMs: number, events: number): boolean {
    let left = Math.ceil(events / weightOf(session.options));
    session.advance(toMs, () => {
      left -= 1;
      return left === 0;
    });
    if (session.nowMs > this.furthest.nowMs && (session.run.isOver || isFreePlay(session.options))) {
      this.furthest = session;
    }
    this.version += 1;
    return left > 0;
  }
}

/** Free play lasts for whole periods, and `finish` ends it within one. So its link tells which of the two a run is. */
function isFreePlay({ opsPerSecond, seconds }: SimulationOptions): boolean {
  return opsPerSecond === 0 && seconds % FREE_PLAY_SECONDS === 0;
}

/** The length of a run after a move. One without clients of its own becomes free play again. */
function unfinishedSeconds({ opsPerSecond, seconds }: SimulationOptions): number {
  return opsPerSecond === 0 ? Math.ceil(seconds / FREE_PLAY_SECONDS) * FREE_PLAY_SECONDS : seconds;
}

/** Estimates how many usual events cost as much as one of this run. A link can ask for 25 nodes and values of 10 MB. */
function weightOf({ nodes, valueBytes, opsPerSecond }: SimulationOptions): number {
  return Math.max(1, nodes / 5) * Math.max(1, valueBytes / 10_000) * Math.max(1, opsPerSecond / 500);
}
