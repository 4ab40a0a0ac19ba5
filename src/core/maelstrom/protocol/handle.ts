import {
  type ActionFunction,
  type AnyEventObject,
  assertEvent,
  type EventObject,
  enqueueActions,
  type MachineContext,
  type ParameterizedObject,
} from 'xstate';
import { type Destination, requireSender, toReplyEvent, toSendEvents } from './actions.ts';
import { runHandler } from './dropped-action.ts';
import type { AnyReply, ReplyTo, SendEvent, Sender } from './messages.ts';

/**
 * The first argument of the function in `handle`.
 * @typeParam Current the event that the action gets, among all of the chart's events
 */
export type HandlerArgs<Context, Current, Event, Emitted> = {
  readonly context: Context;
  readonly event: Current;
  /** Sends a message to one name, or to each of a list. */
  send(dest: Destination, body: Emitted extends SendEvent<infer Body> ? Body : AnyEventObject): void;
  readonly reply: {
    /** Replies to the current message. */
    (body: ReplyTo<Current, AnyReply<Event>>): void;
    /** Replies to an earlier request. If that is null, it does nothing. */
    <Request extends Sender>(request: Request | null, body: ReplyTo<Request, AnyReply<Event>>): void;
  };
};

/**
 * The result of the function in `handle`: the fields of the context that change. Any other field must be `undefined`,
 * because TypeScript would otherwise accept a misspelt field in a function's result.
 */
export type ContextChanges<Context, Changes> = Changes extends object
  ? Changes & { readonly [Field in Exclude<keyof Changes, keyof Context>]: undefined }
  : Changes;

/** @inline */
type AnyParams = ParameterizedObject['params'] | undefined;
// biome-ignore lint/suspicious/noConfusingVoidType: a function without a `return` changes nothing.
type Nothing = void;
/**
 * Without `object`, TypeScript would not infer a result that has no field of the context, and would then check nothing.
 * @inline
 */
type AnyChanges<Context> = (Partial<Context> & object) | Nothing;

/**
 * An action that runs a function, which may send and reply, and returns the fields of the context that change. Leave
 * decisions to states and guards, so that the chart shows them.
 *
 * @example
 * add: {
 *   actions: handle(({ context, event, send, reply }) => {
 *     send(context.peers, { type: 'added', delta: event.delta });
 *     reply({ type: 'add_ok' });
 *     return { sum: context.sum + event.delta };
 *   }),
 * }
 */
export function handle<
  Context extends MachineContext,
  Current extends EventObject,
  Event extends EventObject,
  Params extends AnyParams,
  Emitted extends EventObject,
  Changes extends AnyChanges<Context>,
>(
  handler: (
    args: HandlerArgs<Context, Current, Event, Emitted>,
    params: Params,
  ) => ContextChanges<Context, Changes>,
): ActionFunction<Context, Current, Event, Params, never, never, never, never, Emitted>;
/**
 * An action like `handle(handler)` for one type of event, to which it narrows `event`. Use it in `setup`, where an
 * action is typed for all events of the chart. The action throws if it gets an event of another type.
 *
 * @example
 * setup({ actions: { vote: handle('ask', ({ event }) => ({ votedFor: event.src })) } })
 */
export function handle<
  Context extends MachineContext,
  Current extends EventObject,
  Event extends EventObject,
  Params extends AnyParams,
  Emitted extends EventObject,
  Type extends Current['type'],
  Changes extends AnyChanges<Context>,
>(
  type: Type,
  handler: (
    args: HandlerArgs<Context, Current & { type: Type }, Event, Emitted>,
    params: Params,
  ) => ContextChanges<Context, Changes>,
): ActionFunction<Context, Current, Event, Params, never, never, never, never, Emitted>;
export function handle(...handleArguments: unknown[]): unknown {
  const handler = handleArguments.at(-1);
  const [type] = handleArguments.slice(0, -1) as string[];
  if (typeof handler !== 'function')
    throw new TypeError(
      `handle() got ${typeof handler}; it takes a function such as ({ context, event }) => changes`,
    );
  const action = enqueueActions(({ context, event, enqueue }, params) => {
    if (type !== undefined) assertEvent(event, type);
    const send = (dest: Destination, body: unknown) => {
      for (const sent of toSendEvents(dest, body)) enqueue.emit(sent);
    };
    const reply = (...replyArguments: unknown[]) => {
      const request = (replyArguments.length === 1 ? event : replyArguments[0]) as Sender | null;
      if (request === null) return;
      requireSender(request, 'reply(context.request, body)');
      enqueue.emit(toReplyEvent(request, replyArguments.at(-1) as object));
    };
    const changes: unknown = runHandler(() => handler({ context, event, send, reply }, params));
    if (changes === undefined || changes === null) return;
    if (changes instanceof Promise) changes.catch(() => {});
    if (typeof changes !== 'object' || Array.isArray(changes) || changes instanceof Promise)
      throw new TypeError(
        'the function of handle() must return the fields that change, or nothing, and cannot be async',
      );
    enqueue.assign(() => changes);
  });
  // Diagrams take their label from the source of the function.
  return Object.assign(action, { handler });
}
