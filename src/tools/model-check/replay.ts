import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { isUsageError } from '../../core/util/usage.ts';
import { hasSameHash } from '../search/digest.ts';
import type { EventOutcome, Model, Sent, World } from './model.ts';
import { type ProtocolBounds, ProtocolCheck } from './protocol/check.ts';
import type { ProtocolStep } from './protocol/counterexample.ts';

/** A step of a trace: an actor gets an event. */
export type ReplayStep = { readonly actor: string; readonly event: unknown };

/**
 * Replays a trace that `check` found, for use as a regression test.
 *
 * @param bounds for a protocol, those of the check
 * @returns the violated property, or the error that an actor threw; null if all properties hold, or if the system can
 * no longer take these steps
 */
export function replay<L, E, S>(
  model: Model<L, E, S> | ProtocolDefinition,
  steps: readonly ReplayStep[],
  bounds: ProtocolBounds = {},
): string | null {
  if ('network' in model) return new ProtocolCheck(model, bounds).replay(steps as readonly ProtocolStep[]);
  const always = model.properties.filter(({ kind }) => kind === 'always');
  let states = [firstState(model)];
  for (const { actor, event } of steps) {
    try {
      states = states.flatMap((state) => statesAfter(model, state, actor, event));
    } catch (error) {
      if (error instanceof Error && !isUsageError(error)) return error.message;
      throw error;
    }
    const violated = states.flatMap((state) => always.filter(({ holds }) => !holds(state)))[0];
    if (violated !== undefined) return violated.name;
  }
  return null;
}

function firstState<L, E, S>(model: Model<L, E, S>): World<L, S, E> {
  let state: World<L, S, E> = { actors: {}, shared: model.shared, messages: [] };
  for (const actor of model.actors)
    state = withOutcome(model, state, actor, model.start(actor), state.messages);
  return state;
}

function statesAfter<L, E, S>(
  model: Model<L, E, S>,
  state: World<L, S, E>,
  actor: string,
  event: unknown,
): World<L, S, E>[] {
  const local = state.actors[actor]!;
  const isRequestedStep = (one: Sent<E>) => one.to === actor && hasSameHash(one.event, event);
  const applyEvent = (found: E, from: World<L, S, E>, messages = from.messages) =>
    model.step(actor, local, found).map((outcome) => withOutcome(model, from, actor, outcome, messages));
  const message = state.messages.find(isRequestedStep);
  if (message !== undefined) {
    const isKept = model.isRepeatable(message.event);
    return applyEvent(
      message.event,
      state,
      isKept ? state.messages : state.messages.filter((one) => one !== message),
    );
  }
  const timeout = model.timeouts(actor, local).find((one) => hasSameHash(one, event));
  if (timeout !== undefined) return applyEvent(timeout, state);
  const external = model.externalEvents(state.shared).find(isRequestedStep);
  return external === undefined ? [] : applyEvent(external.event, { ...state, shared: external.shared });
}

function withOutcome<L, E, S>(
  model: Model<L, E, S>,
  { actors, shared }: World<L, S, E>,
  actor: string,
  { local, sent, note }: EventOutcome<L, E>,
  messages: readonly Sent<E>[],
): World<L, S, E> {
  return {
    actors: { ...actors, [actor]: local },
    shared: note === null ? shared : model.record(shared, actor, note),
    messages: [...messages, ...sent],
  };
}
