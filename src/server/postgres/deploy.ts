import type { AnyStateMachine, AnyStateNode } from 'xstate';
import { type ActorType, type ActorTypes, familyOf, statesOf } from '../../actors/actor-types.ts';
import type { Deploy, Receiver } from '../../actors/ports.ts';
import { partsOf } from '../../actors/record.ts';
import { nodesOf } from '../../actors/xstate-internals.ts';
import { hash } from '../../util/hash.ts';

/**
 * The types of a worker, as its session publishes them. The fingerprint covers the version and the states, which decide
 * what it can read. Each hash stands for an event and a place that has a transition for it.
 */
export type Code = readonly (readonly [type: string, fingerprint: number, transitions: readonly number[]])[];

/** The different codes of the workers that run, and of those that have joined after its start and left within a minute. */
export type Codes = { readonly codes: readonly Code[]; readonly departed: readonly Code[] };

/** Compares the machines of this worker with those of the others. They differ during a rolling deploy. */
export class RollingDeploy implements Deploy {
  readonly code: Code;
  readonly #types: ActorTypes;
  #codes: Codes['codes'] = [];
  /** By type, the transitions that this worker lacks: of the workers that run, and also of those that have left. */
  #lacking = { now: new Map<string, Set<number>>(), lately: new Map<string, Set<number>>() };

  constructor(types: ActorTypes) {
    this.#types = types;
    this.code = types.all.map((type) => [type.name, fingerprintOf(type), transitionsOf(type.machine)]);
  }

  /** @returns whether a message that was held may no longer need to wait */
  follow({ codes, departed }: Codes): boolean {
    const before = this.#lacking.lately;
    this.#codes = codes;
    this.#lacking = { now: this.#lacks(codes), lately: this.#lacks([...codes, ...departed]) };
    return [...before].some(([type, some]) =>
      [...some].some((one) => !this.#lacking.lately.get(type)?.has(one)),
    );
  }

  awaitsCode(name: string): boolean {
    const [type] = partsOf(name);
    const [, own] = this.code.find(([one]) => one === type) ?? [];
    // Only a worker that has the type forwards a request for it, and it may have joined since the latest renewal.
    return (
      own === undefined ||
      this.#codes.some((code) => code.some(([one, other]) => one === type && other !== own))
    );
  }

  awaitsEvent(type: string, event: string, receiver: Receiver, isMessage = false): boolean {
    // A client can repeat its request. A message has one chance, so it also waits for a worker that restarts.
    const lacking = this.#lacking[isMessage ? 'lately' : 'now'].get(type);
    const machine = this.#types.get(type)?.machine;
    if (lacking === undefined || lacking.size === 0 || machine === undefined) return false;
    return placesOf(machine, receiver).some((place) =>
      descriptorsOf(event).some((one) => lacking.has(hash(0, `${place} ${one}`))),
    );
  }

  #lacks(codes: readonly Code[]): Map<string, Set<number>> {
    return new Map(
      this.code.map(([type, , own]) => {
        const all = new Set(codes.flat().flatMap(([one, , others]) => (one === type ? others : [])));
        for (const one of own) all.delete(one);
        return [type, all];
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
