import { type ActorType, type ActorTypes, listStates } from '../../actors/actor-types.ts';
import { hash } from '../../util/hash.ts';

/**
 * The machines of a worker, as it publishes them to the other workers. A fingerprint is a hash of a machine's version,
 * states, event types and indexes. These determine which stored actors a worker can load, and which events it knows.
 */
export type Code = readonly (readonly [type: string, fingerprint: number])[];

export function describeCode(types: ActorTypes): Code {
  return types.all.map((type) => [type.name, computeFingerprint(type)]);
}

/** Reports whether one of the `others` has a different machine for this actor type. */
export function differsIn(type: string, own: Code, others: readonly Code[]): boolean {
  const [, fingerprint] = own.find(([one]) => one === type) ?? [];
  // A request for an unknown type comes from a worker that knows it, and may have joined too recently to be listed.
  if (fingerprint === undefined) return true;
  return others.some((code) => code.some(([one, other]) => one === type && other !== fingerprint));
}

function computeFingerprint({ version, machine, indexes }: ActorType): number {
  const states = listStates(machine.root).map(({ path, transitions }) => [path, ...transitions.keys()]);
  return hash(0, JSON.stringify([version, ...states, ...indexes.marks.values()]));
}
