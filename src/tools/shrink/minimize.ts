import { group } from 'd3-array';
import type { AnyMachineSnapshot } from 'xstate';
import { isClient } from '../../core/maelstrom/protocol/node-actor.ts';
import { isEqual } from '../steps/values.ts';
import { isResult } from '../workloads/requests.ts';
import type { LogEvent } from './recorded-run.ts';
import type { Entry, Script } from './script.ts';

/** The shortest failing script so far. */
export type Search = {
  readonly script: Script;
  readonly isExhausted: boolean;
  /** The time between two entries, where it does not matter. */
  readonly tickMs: number;
  /** Whether this is the call of an operation that the checker has named. */
  isDisputed(entry: Entry): boolean;
  /** Replays a script, and keeps its run if that fails in the same way and is shorter. */
  attempt(script: Script, mayBeAsLong?: boolean): boolean;
};

/** How far apart two entries may be that are removed together. */
const PAIR_DISTANCE = 8;

/** Entries of one kind are often needless together: all reads, all duplicates, all crashes. */
const KINDS: readonly ((entry: Entry) => string | false)[] = [
  (entry) => entry.type === 'call' && `${entry.ofWorkload?.call.request.type}`,
  (entry) =>
    entry.type === 'deliver' ? entry.isCopy && 'copy' : entry.type === 'timer' ? entry.name : entry.type,
  (entry) => entry.type !== 'call' && entry.actor,
];

export function sizeOf(script: Script): number {
  return script.filter(isRemovable).length;
}

/** Removes entries until each one is needed, or the search is exhausted. It knows nothing about the protocol. */
export class Minimizer {
  readonly #search: Search;

  constructor(search: Search) {
    this.#search = search;
  }

  /** A replay costs as much as its steps, so the guesses that remove the most come first. */
  run(): void {
    const remove = (entries: readonly Entry[]) => this.#remove(entries);
    this.#keepEnd();
    for (let parts = 2; !this.#search.isExhausted; parts *= 2) {
      const size = this.#size;
      this.#removeUndisputed();
      if (!remove(listRoutine(this.#search.script))) remove(this.#list(isIdle));
      this.#shortenWaits(parts);
      this.#inChunks(parts, (entry) => entry.type === 'call' && !this.#search.isDisputed(entry), remove);
      this.#inChunks(parts, isRemovable, remove);
      if (parts === 4 || parts === 32) this.#removeKinds();
      if (parts < size || this.#size < size) continue;
      this.#removeRanges();
      if (this.#size === size) this.#removePairs();
      if (this.#size === size) return;
    }
  }

  /** Most failures need only the last rounds of a protocol, which can also start from its initial state. */
  #keepEnd(): void {
    const entries = this.#list(isRemovable);
    for (let kept = 16; kept < entries.length; kept = Math.ceil(kept * 1.6))
      if (
        this.#remove(
          entries.slice(0, -kept).filter((entry) => entry.type !== 'call' || entry.ofWorkload !== null),
        )
      )
        return;
  }

  /** Removes all calls that the checker has not named, or else those on other keys, and those before the first one. */
  #removeUndisputed(): void {
    const search = this.#search;
    const findFirst = () => search.script.find((entry) => search.isDisputed(entry));
    const listOthers = () =>
      this.#list((entry) => entry.type === 'call' && entry.ofWorkload !== null && !search.isDisputed(entry));
    if (this.#remove(listOthers())) return;
    const key = keyOf(findFirst());
    if (key !== undefined) this.#remove(listOthers().filter((entry) => keyOf(entry) !== key));
    const { id = 0 } = findFirst() ?? {};
    this.#remove(listOthers().filter((entry) => entry.id < id));
  }

  get #size(): number {
    return sizeOf(this.#search.script);
  }

  #list(isMeant: (entry: Entry) => boolean): Entry[] {
    return this.#search.isExhausted ? [] : this.#search.script.filter(isMeant);
  }

  #remove(entries: readonly Entry[]): boolean {
    if (entries.length === 0) return false;
    const removed = new Set(entries);
    const { script } = this.#search;
    const rest = script.filter((entry) => !removed.has(entry));
    // A timer whose entry is gone would still fire when it is due.
    const [before, after] = [findFiring(script), findFiring(rest)];
    return this.#search.attempt(
      rest.map((entry) => (before.has(entry) === after.has(entry) ? entry : tune(entry, after))),
    );
  }

  /** One round of delta debugging (Zeller and Hildebrandt, TSE 2002). It goes backwards, so the positions stay valid. */
  #inChunks(parts: number, isMeant: (entry: Entry) => boolean, change: (chunk: Entry[]) => void): void {
    const { length } = this.#list(isMeant);
    const size = Math.ceil(length / parts);
    for (let end = length; end > 0; end -= size)
      change(this.#list(isMeant).slice(Math.max(0, end - size), end));
  }

  #removeKinds(): void {
    for (const kindOf of KINDS)
      for (const kind of group(this.#list(isRemovable), kindOf).keys())
        if (kind) this.#remove(this.#list((entry) => isRemovable(entry) && kindOf(entry) === kind));
  }

  /** A round of a protocol, such as an election, lies between two entries that no message has caused. */
  #removeRanges(): void {
    const listBounds = () =>
      this.#list(isRemovable).flatMap(({ type }, index) => (type === 'deliver' ? [] : index));
    for (let first = 0; first < listBounds().length; first += 1) {
      const [start, ...ends] = listBounds().slice(first);
      ends.reverse().some((end) => this.#remove(this.#list(isRemovable).slice(first === 0 ? 0 : start, end)));
    }
  }

  #removePairs(): void {
    for (let distance = 1; distance <= PAIR_DISTANCE; distance += 1)
      for (let last = this.#size - 1; last >= distance; last -= 1)
        this.#remove(
          this.#list(isRemovable).filter((_, index) => index === last || index === last - distance),
        );
  }

  /** The less time passes, the fewer timers must fire. */
  #shortenWaits(parts: number): void {
    const search = this.#search;
    const isSlow = ({ waitMs }: Entry) => waitMs > 2 * search.tickMs;
    const hasten = (entries: readonly Entry[]) => {
      if (entries.length === 0) return;
      const slow = new Set(entries);
      const [first, last] =
        entries.length === this.#list(isSlow).length
          ? [0, search.script.length]
          : [entries[0]!.id, entries.at(-1)!.id];
      const script = search.script.map((entry) =>
        slow.has(entry) ? { ...entry, waitMs: entry.type === 'timer' ? 0 : search.tickMs } : entry,
      );
      const firing = findFiring(script);
      const tuned = script.map((entry, index) =>
        index >= first && index <= last ? tune(entry, firing) : entry,
      );
      if (!(script.some(drawsDelay) && search.attempt(tuned, true))) search.attempt(script, true);
    };
    hasten(this.#list(isSlow));
    if (parts >= 8) this.#inChunks(parts / 4, isSlow, hasten);
  }
}

function isRemovable({ type }: Entry): boolean {
  return type !== 'start' && type !== 'reply';
}

function keyOf(entry: Entry | undefined): unknown {
  return entry?.type === 'call' ? entry.ofWorkload?.call.operation.key : undefined;
}

/** The entries that change nothing, and lead to no message that does, such as most heartbeats. */
function listRoutine(script: Script): Entry[] {
  const origins = new Set<number>();
  return script.toReversed().filter((entry) => {
    if (entry.type !== 'deliver' && entry.type !== 'timer' && entry.type !== 'call') return false;
    const isNeeded = origins.has(entry.id) || entry.events.some(hasEffect);
    if (isNeeded && entry.type === 'deliver') origins.add(entry.message.origin);
    return !isNeeded;
  });
}

function hasEffect(event: LogEvent): boolean {
  if (event.type !== 'step') return event.type === 'service';
  const { step, sent } = event;
  if (step === null || step.completion !== null) return true;
  // The messages of an event lack those to clients without a chart.
  const hasServed =
    sent.length < step.sent.length && step.sent.some(({ dest, body }) => isClient(dest) && isResult(body));
  return (
    hasServed ||
    step.transitions.some((transition) => {
      const [before, after] = [transition.before, transition.snapshot] as (AnyMachineSnapshot | null)[];
      if (!before || !after || !isEqual(before.value, after.value)) return true;
      return Object.keys(after.context ?? {}).some(
        (field) => !isEqual(before.context[field], after.context[field]),
      );
    })
  );
}

/** Whether it has delivered a message that has had no effect. */
function isIdle({ type, events }: Entry): boolean {
  return type === 'deliver' && events.every((one) => one.type === 'step' && one.step?.taken.length === 0);
}

/** Whether it has started a timer, and drawn a random number, which probably was for the delay. */
function drawsDelay({ readings, events }: Entry): boolean {
  return (
    readings.some((value) => value < 1) &&
    events.some((one) => one.type === 'step' && [...(one.step?.timers.values() ?? [])].some(Boolean))
  );
}

/** The entries with a random delay after which a timer of their node fires, before it draws another one. */
function findFiring(script: Script): Set<Entry> {
  const firing = new Set<Entry>();
  const latest = new Map<string, Entry>();
  for (const entry of script) {
    if (entry.type === 'timer' && latest.has(entry.actor)) firing.add(latest.get(entry.actor)!);
    if (drawsDelay(entry)) latest.set(entry.actor, entry);
  }
  return firing;
}

/** Makes a random delay short if its timer fires, and else long. A number keeps its other digits, since it may be an id. */
function tune(entry: Entry, firing: ReadonlySet<Entry>): Entry {
  if (!drawsDelay(entry)) return entry;
  const base = firing.has(entry) ? 0 : 0.99;
  return { ...entry, readings: entry.readings.map((value) => (value < 1 ? base + (value % 0.01) : value)) };
}
