import type { Subject } from 'rxjs';
import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import { parseActor } from '../../../../machines/register/lineage.ts';
import {
  type TokenVerdict,
  type TokenWaitEvent,
  tokenWaitMachine,
} from '../../../../machines/session/token-wait.machine.ts';
import { type ActorStep, ChartActor, emit, listen } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import type { GossipDependencies } from './dependencies.ts';
import type { Gossip } from './gossip.ts';

const stepper = createStepper(tokenWaitMachine);
const initialSnapshot = stepper.start({ mayWait: true }).snapshot;

/**
 * The maximum number of missing writes for which a node remembers when a session first asked for them. Forgetting one
 * is safe: it only delays the verdict that the write is `lost`.
 */
const MAX_MISSED_EVENTS = 1000;

type TokenWaitsDependencies = Pick<GossipDependencies, 'timers' | 'nowMs' | 'endTurn'>;
type Wait = { readonly events: VersionVector; send(event: TokenWaitEvent): void };

/**
 * Holds back a session's requests until this node has all the writes that the session's token names. Each waiting
 * request runs its own `token-wait` statechart.
 */
export class TokenWaits {
  readonly #gossip: Gossip;
  readonly #deps: TokenWaitsDependencies;
  readonly #steps: Subject<ActorStep>;
  readonly #waits = new Set<Wait>();
  /**
   * Maps each missing write event to the time at which a request first needed it. The time outlives that request,
   * because proving that a write is lost takes a sync with all members, which may be longer than one request waits.
   */
  readonly #missedAtMs = new Map<string, number>();
  #checkedClock: VersionVector = [];
  #waitCount = 0;

  constructor(gossip: Gossip, deps: TokenWaitsDependencies, steps: Subject<ActorStep>) {
    this.#gossip = gossip;
    this.#deps = deps;
    this.#steps = steps;
  }

  /**
   * Waits until this node has the writes of a session token, and calls `done` once with the verdict. If it already has
   * them, `done` is called immediately.
   * @param events the write events that the token names
   * @param hasTime whether the client's deadline leaves time to wait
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
      if (effect.type === 'sync') return this.#gossip.rounds.requestSync();
      if (effect.type === 'timer.set') return timers.set(actor.name, effect.ms, onTimeout);
      timers.clear(actor.name);
      this.#waits.delete(wait);
      done(effect.verdict);
    });
    const isCutOff = this.#gossip.rounds.progress.some(
      ({ name, contact }) =>
        contact === 'unreachable' && missing.some(([actor]) => parseActor(actor)?.node === name),
    );
    const mayWait = hasTime && !isCutOff;
    this.#waits.add(wait);
    actor.resume(stepper.at(initialSnapshot, { mayWait }));
    wait.send({ type: 'wait.began', isLost: !mayWait && this.#areLost(missing) });
  }

  /** Ends the wait of each request whose session's writes have all arrived by now. */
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
   * Returns whether these missing writes are lost for good: the node has synced with every member since it first missed
   * them, and still lacks them. The node that issued a token had its writes on disk, so a later sync with it would have
   * delivered them, unless that disk is gone. The first call for a write records when it was missed.
   */
  #areLost(missing: VersionVector): boolean {
    if (this.#missedAtMs.size > MAX_MISSED_EVENTS) this.#missedAtMs.clear();
    const names = missing.map(String);
    for (const name of names) if (!this.#missedAtMs.has(name)) this.#missedAtMs.set(name, this.#deps.nowMs());
    const { syncedAtMs } = this.#gossip.rounds;
    return names.every((name) => this.#missedAtMs.get(name)! < syncedAtMs);
  }
}
