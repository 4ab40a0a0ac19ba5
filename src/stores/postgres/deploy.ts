import type { AnyStateMachine, AnyStateNode } from 'xstate';
import type { OutboxMessage } from '../../../machines/durable/changes.ts';
import { type ActorType, type ActorTypes, familyOf, statesOf } from '../../actors/actor-types.ts';
import type { Deploy, OwnerHost, Receiver } from '../../actors/ports.ts';
import { partsOf } from '../../actors/record.ts';
import { titleOf } from '../../actors/step.ts';
import { nodesOf } from '../../actors/xstate-internals.ts';
import { hash } from '../../util/hash.ts';

/**
 * The types of a worker, as its session publishes them. The fingerprint covers the version and the states, which decide
 * what it can read. Each hash stands for an event and a place that has a transition for it.
 */
export type Code = readonly (readonly [type: string, fingerprint: number, transitions: readonly number[]])[];

/** The different codes of the workers that run, and of those that have left within ten minutes. */
export type Codes = {
  readonly codes: readonly Code[];
  readonly departed: readonly (readonly [code: Code, secondsAgo: number])[];
};

/** By type, the transitions that other workers have, and this one lacks. */
type Lacks = ReadonlyMap<string, ReadonlySet<number>>;

/** A client can repeat its request. A message has one chance, so it waits so long for a worker that may only restart. */
const RESTART_SECONDS = 60;

/** Compares the machines of this worker with those of the others. They differ during a rolling deploy. */
export class RollingDeploy implements Deploy {
  readonly code: Code;
  readonly #types: ActorTypes;
  #others: Codes = { codes: [], departed: [] };
  /** Beside the workers that run, also beside those that may only restart, and beside all that are known. */
  #lacks: { readonly [workers in 'running' | 'recent' | 'all']: Lacks };
  /** The types for which the log says that messages wait. */
  readonly #reported = new Set<string>();

  constructor(types: ActorTypes) {
    this.#types = types;
    this.code = types.all.map((type) => [type.name, fingerprintOf(type), transitionsOf(type.machine)]);
    this.#lacks = this.#compare();
  }

  /** @returns whether a message that was held may no longer need to wait */
  follow(others: Codes): boolean {
    const before = this.#lacks.recent;
    this.#others = others;
    this.#lacks = this.#compare();
    const { recent } = this.#lacks;
    const hasEnded = [...before].some(([type, some]) => [...some].some((one) => !recent.get(type)?.has(one)));
    if (hasEnded) this.#reported.clear();
    return hasEnded;
  }

  awaitsCode(name: string): boolean {
    const [type] = partsOf(name);
    const [, own] = this.code.find(([one]) => one === type) ?? [];
    // Only a worker that has the type forwards a request for it, and it may have joined since the latest renewal.
    return (
      own === undefined ||
      this.#others.codes.some((code) => code.some(([one, other]) => one === type && other !== own))
    );
  }

  awaitsEvent(type: string, event: string, receiver: Receiver): boolean {
    return this.#isAmong(this.#lacks.running, type, event, receiver);
  }

  holdsMessage(
    { from, to }: OutboxMessage,
    event: string,
    receiver: Receiver,
    notify: OwnerHost['notify'],
  ): boolean {
    const [type] = partsOf(to);
    if (!this.#isAmong(this.#lacks.all, type, event, receiver)) return false;
    const what = `${titleOf(to)} does not take ${event} from ${titleOf(from)}`;
    if (!this.#isAmong(this.#lacks.recent, type, event, receiver)) {
      const text = `${what}, so the event is dropped. The workers that would take it have left`;
      notify({ kind: 'failed actor', actor: to, text });
      return false;
    }
    if (!this.#reported.has(type)) {
      const text = `${what}, and the code of another worker does. Such events, and all behind them, wait until the deploy has ended; the view waiting_events lists them`;
      notify({ kind: 'held event', actor: to, text });
      this.#reported.add(type);
    }
    return true;
  }

  #isAmong(lacks: Lacks, type: string, event: string, receiver: Receiver): boolean {
    const [transitions, machine] = [lacks.get(type), this.#types.get(type)?.machine];
    if (!transitions?.size || machine === undefined) return false;
    return placesOf(machine, receiver).some((place) =>
      descriptorsOf(event).some((one) => transitions.has(hash(0, `${place} ${one}`))),
    );
  }

  #compare() {
    return {
      running: this.#lacksOf(null),
      recent: this.#lacksOf(RESTART_SECONDS),
      all: this.#lacksOf(Number.POSITIVE_INFINITY),
    };
  }

  /** @param seconds workers that have left within this time count, too */
  #lacksOf(seconds: number | null): Lacks {
    const { codes, departed } = this.#others;
    const left = departed.flatMap(([code, ago]) => (seconds !== null && ago < seconds ? code : []));
    const others = [...codes.flat(), ...left];
    return new Map(
      this.code.map(([type, , own]) => {
        const lacking = new Set(others.flatMap(([one, , transitions]) => (one === type ? transitions : [])));
        for (const one of own) lacking.delete(one);
        return [type, lacking];
      }),
    );
  }
}

function fingerprintOf({ version, machine }: ActorType): number {
  return hash(0, JSON.stringify([version, ...statesOf(machine.root).map(({ path }) => path)]));
}

function transitionsOf(root: AnyStateMachine): readonly number[] {
  const texts = familyOf(root).flatMap((machine) =>
    statesOf(machine.root).flatMap((node) =>
      (node.ownEvents as string[])
        .filter((event) => !event.startsWith('xstate.'))
        .flatMap((event) =>
          (machine === root ? ['machine', placeOf(node)] : ['child', childPlaceOf(node)]).map(
            (place) => `${place} ${event}`,
          ),
        ),
    ),
  );
  return [...new Set(texts.map((text) => hash(0, text)))];
}

const placeOf = ({ path }: AnyStateNode) => JSON.stringify(path);
const childPlaceOf = ({ machine, path }: AnyStateNode) => JSON.stringify([machine.id, path]);

function placesOf(machine: AnyStateMachine, receiver: Receiver): readonly string[] {
  if (receiver === 'machine') return [receiver];
  if ('childStates' in receiver) return ['child', ...receiver.childStates.map(childPlaceOf)];
  return ['machine', ...(nodesOf(machine, receiver.value) ?? []).map(placeOf)];
}

/** The keys of `on` that match an event: `a.b`, `a.*`, `a.b.*` and `*`. Only the first parts of a long type count. */
function descriptorsOf(event: string): readonly string[] {
  const parts = event.split('.', 16);
  return [event, '*', ...parts.map((_, last) => `${parts.slice(0, last + 1).join('.')}.*`)];
}
