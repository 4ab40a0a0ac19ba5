import type { NetworkFault } from '../../steps/faults.ts';
import { matches, type PathWithWorlds, tallyMessages, toStep, toTakenStep } from './counterexample.ts';
import type { LocalTransition, ProtocolModel, ProtocolWorld } from './model.ts';
import type { InternedMessage } from './processes.ts';
import { replaceDuplicates } from './retries.ts';

/**
 * Finds the faults of the network that a counterexample needs. A fault counts only if the run cannot do without it. A
 * retry may take the place of a duplicate. And a run lacks every needless delivery, which looks like a loss or a
 * reordering, so it may fail as well when those messages arrive.
 */

/** The most messages that are added at one point of a run. Replies may cause each other for ever. */
const MAX_ADDED_DELIVERIES = 200;

/** What a repaired run rules out. */
type Guarantee = 'ordered' | 'lossless';

/**
 * @param fails whether another run fails in the same way
 * @param endsFaults whether a run without faults follows, before which all messages in flight may be lost
 */
export function listNeededFaults(
  model: ProtocolModel,
  run: PathWithWorlds,
  fails: (run: PathWithWorlds) => boolean,
  endsFaults: boolean,
): NetworkFault[] {
  if (model.limits.stage !== null) return [];
  const { network } = model.reactions.cluster.protocol;
  const listNeeded = (guarantee: Guarantee): readonly InternedMessage[] => {
    const repair = new Repair(model, run, guarantee, endsFaults);
    return repair.added.length === 0 || (repair.isComplete && fails(repair.run)) ? [] : repair.added;
  };
  const { duplicates, undelivered } = tallyMessages(model, run);
  const faults: NetworkFault[] = [];
  if (duplicates.length > 0)
    faults.push(replaceDuplicates(model, run, fails) === null ? 'duplicate' : 'retry');
  const hasLossStep = run.transitions.some(({ cause }) => cause.type === 'loss' && cause.by === 'network');
  if (hasLossStep || (network.lossy && model.isLossy && listNeeded('lossless').length > 0))
    faults.push('loss');
  const overtaken = network.ordered ? [] : listNeeded('ordered');
  if (overtaken.length > 0)
    faults.push(network.lossy && overtaken.every((one) => undelivered.includes(one)) ? 'gap' : 'reordering');
  return faults;
}

/** Takes the steps of a run again, and delivers each message at the last moment that a guarantee allows. */
class Repair {
  /** The messages that the original run delivers later, or never. */
  readonly added: InternedMessage[] = [];
  /** False if messages were still in flight after the most deliveries. */
  isComplete = true;
  readonly run: PathWithWorlds;
  readonly #model: ProtocolModel;
  readonly #transitions: LocalTransition[] = [];
  readonly #worlds: ProtocolWorld[];
  /** In the order of sending. */
  readonly #inFlight: InternedMessage[] = [];

  constructor(model: ProtocolModel, original: PathWithWorlds, guarantee: Guarantee, endsFaults: boolean) {
    const { beginning } = original;
    this.#model = model;
    this.#worlds = [beginning.world];
    this.run = { beginning, transitions: this.#transitions, worlds: this.#worlds };
    for (const start of beginning.starts) this.#noteSends(start);
    const { duplicates } = tallyMessages(model, original);
    for (const [index, transition] of original.transitions.entries()) {
      const { cause } = transition;
      if (cause.type === 'elapse' && guarantee === 'lossless') this.#deliverAll();
      if (cause.type === 'message' && model.isBetweenCharts(cause) && !duplicates.includes(index)) {
        // It has arrived earlier in this run, or was not sent.
        if (!this.#inFlight.includes(cause)) continue;
        if (guarantee === 'ordered' || model.isOrdered(cause)) this.#deliverBefore(cause);
      }
      const step = toStep(model, toTakenStep(transition));
      this.#take(step.actor, (one) => matches(model, one, step));
      if (cause.type === 'message' && !duplicates.includes(index)) this.#remove(cause);
      if (cause.type === 'loss') this.#remove(cause.message);
    }
    if (endsFaults && guarantee === 'lossless') this.#deliverAll();
  }

  #deliverBefore(message: InternedMessage): void {
    const earlier = this.#inFlight.slice(0, this.#inFlight.indexOf(message));
    for (const one of earlier) if (one.src === message.src && one.dest === message.dest) this.#deliver(one);
  }

  #deliverAll(): void {
    for (let left = MAX_ADDED_DELIVERIES; left > 0 && this.#inFlight.length > 0; left -= 1)
      this.#deliver(this.#inFlight[0]!);
    this.isComplete &&= this.#inFlight.length === 0;
  }

  /** A message has no transition if its receiver is down, or ignores it. */
  #deliver(message: InternedMessage): void {
    this.#remove(message);
    this.added.push(message);
    this.#take(message.dest, ({ cause }) => cause === message);
  }

  #take(actor: string, isMeant: (transition: LocalTransition) => boolean): void {
    const world = this.#worlds.at(-1)!;
    const hasLeft = this.#model.limits.constraint?.holdsIn(world.locals) === false;
    if (hasLeft || this.#transitions.at(-1)?.effect?.error) return;
    const transition = this.#model.listPossible(world, this.#model.indexOf(actor)).find(isMeant);
    const next = transition && this.#model.apply(world, transition);
    if (!next) return;
    this.#transitions.push(transition);
    this.#worlds.push(next);
    this.#noteSends(transition);
  }

  #noteSends({ reaction }: LocalTransition): void {
    this.#inFlight.push(...(reaction?.sent ?? []).filter((one) => this.#model.isBetweenCharts(one)));
  }

  #remove(message: InternedMessage): void {
    const position = this.#inFlight.indexOf(message);
    if (position >= 0) this.#inFlight.splice(position, 1);
  }
}
