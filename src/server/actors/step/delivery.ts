import type { AnyEventObject } from 'xstate';
import { END_EVENT_TYPES, FAILURE_EVENT_TYPES, STAND_INS } from '../../../core/xstate/events.ts';
import type { OutboxMessage } from '../../wire/actor-changes.ts';
import { knowsEvent } from '../model/actor-types.ts';
import { MAX_EVENT_PARTS } from '../model/capture.ts';
import { describeError } from '../model/values.ts';
import { isRunning, machineOf } from '../model/xstate.ts';
import { type Cause, eventTextOf } from './cause.ts';
import type { LiveActor } from './live-actor.ts';
import { MAX_REASON_LENGTH } from './refusals.ts';

/** This file turns the cause of a step into the event that the machine gets. */

/** An event for the machine. `run` delivers it, and reports whether it had an effect. */
type Delivery = { readonly event: AnyEventObject; run(): boolean };
/** The reason why the current code cannot handle a message, which then becomes a dead letter. */
type UnknownMessage = { readonly unknown: string };

/** Returns the event that `cause` should deliver, or null if there is none. */
export function prepareDelivery(live: LiveActor, cause: Cause): Delivery | UnknownMessage | null {
  const { codec, environment } = live.types;
  if (cause.type === 'timer') {
    const timer = live.timers.pending.find(({ key }) => key === cause.key);
    // The timer is missing if a deploy removed its `after` transition. In that case, just save the actor without it.
    if (timer === undefined) return { event: { type: STAND_INS.after }, run: () => true };
    return { event: live.eventOf(timer), run: () => live.fire(timer) };
  }
  if (cause.type === 'fire') {
    const timer = live.timers.pending.find(({ key }) => key === (cause.timer ?? key));
    return timer === undefined ? null : { event: live.eventOf(timer), run: () => live.fire(timer) };
  }
  if (cause.type === 'invocation') {
    const { from, to } = cause;
    const source = live.findActor(from ?? undefined);
    if (source === undefined || !isRunning(source)) return null;
    const event = live.withOwnRefs(cause.event, MAX_EVENT_PARTS);
    // An invocation ends once. Its other events are not stored, and each attempt may send different ones.
    if (to[1] === from && END_EVENT_TYPES.includes(event?.type))
      live.deriveKeysFrom(event.type, source.sessionId);
    if (FAILURE_EVENT_TYPES.includes(event?.type)) codec.noteRejection(event.data, live);
    return { event, run: () => live.deliver(to, event) };
  }
  if (cause.type === 'message') return prepareMessage(live, { ...cause.message, event: eventTextOf(cause) });
  if (cause.type !== 'send') return null;
  const event = codec.decode(cause.event, live) as AnyEventObject;
  return { event, run: () => !environment.refusesEvent(event.type) && live.deliver([live.name], event) };
}

export function prepareMessage(
  live: LiveActor,
  { id, event: text, child, invocation }: OutboxMessage,
): Delivery | UnknownMessage {
  if (live.types.environment.lacksMessages) return { unknown: 'this build knows no events of other actors' };
  let event: AnyEventObject;
  try {
    event = live.types.codec.decode(text, live) as AnyEventObject;
  } catch (error) {
    // Decoding can fail if the sender ran different code and used a class that is not registered here.
    return { unknown: describeError(error).slice(0, MAX_REASON_LENGTH) };
  }
  const receiver = live.findActor(child);
  const machine = machineOf(receiver?.logic);
  const sender = live.findActor(invocation);
  if (invocation !== undefined && (sender === undefined || !isRunning(sender)))
    return { event, run: () => false };
  if (machine !== null && !knowsEvent(machine, event.type))
    return { unknown: `the machine ${machine.id} does not know ${event.type}` };
  live.deriveKeysFrom('message', id);
  return { event, run: () => receiver !== undefined && live.offer(receiver, event) };
}
