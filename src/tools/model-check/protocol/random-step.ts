import type { Prng } from '../../../core/util/prng.ts';
import type { LocalTransition, ProtocolModel, ProtocolWorld } from './model.ts';

/** Takes one of the steps in which no chart fails. Null if there is none. */
export function takeRandomStep(
  model: ProtocolModel,
  world: ProtocolWorld,
  prng: Prng,
): { readonly transition: LocalTransition; readonly world: ProtocolWorld } | null {
  if (model.limits.constraint?.holdsIn(world.locals) === false) return null;
  const transitions = world.locals.flatMap((_, process) => model.listPossible(world, process));
  for (const transition of prng.shuffled(transitions)) {
    const next = transition.effect?.error ? null : model.apply(world, transition);
    if (next !== null) return { transition, world: next };
  }
  return null;
}
