import type { Subject } from 'rxjs';
import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import { parseActor } from '../../../machines/register/lineage.ts';
import {
  type TokenVerdict,
  type TokenWaitEvent,
  tokenWaitMachine,
} from '../../../machines/session/token-wait.machine.ts';
import { type ActorStep, ChartActor, emit, listen } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import type { Gossip, GossipDependencies } from './gossip.ts';

const stepper = createStepper(tokenWaitMachine);
const initialSnapshot = stepper.start({ mayWait: true }).snapshot;

/** The number of missing events that a node remembers. Forgetting one only delays the verdict `lost`. */
const MAX_MISSED_EVENTS = 1000;

type TokenWaitsDependencies = Pick<GossipDependencies, 'timers' | 'nowMs' | 'endTurn'>;
type Wait = { readonly events: VersionVector; send(event: TokenWaitEvent): void };

/** The requests that wait until the node clock covers their session tokens. Each runs its own statechart. */
export class TokenWaits {
  readonly #gossip: Gossip;
  readonly #deps: TokenWaitsDependencies;
  readonly #steps: Subject<ActorStep>;
  readonly #waits = new Set<Wait>();
  /** When a request first needed each missing event. Syncing with all members may take longer than one request waits. */
  readonly #missedAtMs = new Map<string, number>();
  #checkedClock: VersionVector = [];
  #waitCount = 0;

  constructor(gossip: Gossip, deps: TokenWaitsDependencies, steps: Subject<ActorStep>) {
    this.#gossip = gossip;
    this.#deps = deps;
    this.#steps = steps;
  }

  /**
   * Calls `done` once: immediately if the clock covers these events, and otherwise when the chart ends.
   * @param hasTime whether the client can afford to wait
   */
  begin(events: VersionVector, hasTime: boolean, done: (verdict: TokenVerdict) => void): void {
    const missing = this.#findMissing(events);
    if (missing.length === 0) return done('covered');
    this.#waitCount += 1;
    const { timers, endTurn } = this.#deps;
    const actor = new ChartActor(`token-wait ${this.#waitCount}`, stepper, this.#steps);
    const wait: Wait = { events: missing, send: (event) => emit(actor.inbox, event) };
    const onTimeout = () => {
      const rest = this.#findMissing(missing);
      if (rest.length > 0) wait.send({ type: 'wait.timeout', isLost: this.#areLost(rest) });
      endTurn();
    };
    listen(actor.outlet, (effect) => {
      if (effect.type === 'sync') return this.#gossip.requestSync();
      if (effect.type === 'timer.set') return timers.set(actor.name, effect.ms, onTimeout);
      timers.clear(actor.name);
      this.#waits.delete(wait);
      done(effect.verdict);
    });
    const isCutOff = this.#gossip.progress.some(
      ({ name, contact }) =>
        contact === 'unreachable' && missing.some(([actor]) => parseActor(actor)?.node === name),
    );
    const mayWait = hasTime && !isCutOff;
    this.#waits.add(wait);
    actor.resume(stepper.at(initialSnapshot, { mayWait }));
    wait.send({ type: 'wait.began', isLost: !mayWait && this.#areLost(missing) });
  }

  /** Ends the waits whose tokens the clock now covers. */
  endTurn(): void {
    const { clock } = this.#gossip;
    if (clock.vector === this.#checkedClock) return;
    this.#checkedClock = clock.vector;
    for (const { events, send } of this.#waits)
      if (clock.covers(clock.vector, events)) send({ type: 'token.covered' });
  }

  #findMissing(events: VersionVector): VersionVector {
    const { clock } = this.#gossip;
    return events.filter((event) => !clock.covers(clock.vector, [event]));
  }

  /**
   * Remembers missing events, and returns whether the node has synced with every member since it first missed them. The
   * issuer of a token has its events on disk, so a later sync with it brings them unless that disk is gone.
   */
  #areLost(missing: VersionVector): boolean {
    if (this.#missedAtMs.size > MAX_MISSED_EVENTS) this.#missedAtMs.clear();
    const names = missing.map(String);
    for (const name of names) if (!this.#missedAtMs.has(name)) this.#missedAtMs.set(name, this.#deps.nowMs());
    const { syncedAtMs } = this.#gossip;
    return names.every((name) => this.#missedAtMs.get(name)! < syncedAtMs);
  }
}
