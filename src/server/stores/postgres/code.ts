import { hash } from '../../../core/util/index.ts';
import { statesOf } from '../../../core/xstate/index.ts';
import type { ActorType, ActorTypes } from '../../actors/model/actor-types.ts';

/**
 * The fingerprint of each actor type that a worker runs. Workers compare these to detect a rolling deploy. A
 * fingerprint is a hash of the machine's version, states, event types and indexes.
 */
export type CodeFingerprints = readonly (readonly [type: string, fingerprint: number])[];

export function describeCode(types: ActorTypes): CodeFingerprints {
  return types.all.map((type) => [type.name, computeFingerprint(type)]);
}

/** Reports whether any other worker runs a different machine for this actor type. */
export function differsIn(type: string, own: CodeFingerprints, others: readonly CodeFingerprints[]): boolean {
  const [, fingerprint] = own.find(([one]) => one === type) ?? [];
  // Treat an unknown type as different. The requesting worker knows it, but may be too new to appear in `others`.
  if (fingerprint === undefined) return true;
  return others.some((code) => code.some(([one, other]) => one === type && other !== fingerprint));
}

function computeFingerprint({ version, machine, indexes }: ActorType): number {
  const states = statesOf(machine).map(({ path, on }) => [path, ...on.keys()]);
  return hash(0, JSON.stringify([version, ...states, ...indexes.marks.values()]));
}
