import type { AnyEventObject, EventObject, MachineContext } from 'xstate';
import type { Json } from '../../../../machines/util/json.ts';
import type { RoleMembers } from './roles.ts';

/**
 * The input of a protocol's chart.
 * @typeParam Context the chart's context
 * @typeParam Role the names of the protocol's roles
 */
export type ProtocolInput<Context = { readonly [field: string]: Json }, Role extends string = string> = {
  /** The name of this node, or of this client. */
  readonly id: string;
  /** The names of all nodes, including this one, in the same order at every node. */
  readonly nodes: readonly string[];
  /** The names of the nodes of each role. Only a protocol with `roles` has this field. */
  readonly roles: RoleMembers<Role>;
  /** The durable fields as they were before a crash. Empty at the first start. */
  readonly stored: Partial<Context>;
};

/** The event that `send` and `reply` emit. `dest` is a node, a client or one of Maelstrom's services. */
export type SendEvent<Body = AnyEventObject> = {
  readonly type: 'send';
  readonly dest: string;
  readonly body: Body;
};

/** The sender of a message, and the id that a reply refers to. */
export type Sender = { src: string; msg_id?: number };

/**
 * An error reply, with one of Maelstrom's codes. The codes 0 (timeout) and 13 (crash) are indefinite: the operation may
 * still take effect.
 */
export type ErrorReply = { type: 'error'; code: number; text?: string };

/**
 * A request with these fields, whose reply has the type `TYPE_ok` and the fields of `Reply`.
 *
 * @example
 * type QueueRequest = RequestEvent<'push', { value: Json }> | RequestEvent<'pop', object, { value: Json }>;
 */
export type RequestEvent<Type extends string, Fields = object, Reply = object> = Fields & {
  type: Type;
  src: string;
  msg_id: number;
  /** Exists only as a type, for `reply`. */
  '~reply'?: ({ type: `${Type}_ok` } & Reply) | ErrorReply;
};

/** Like `Omit` for each member of a union, but TypeScript's errors show the remaining fields. */
export type WithoutFields<Event, Omitted> = Event extends unknown
  ? { [Field in keyof Event as Exclude<Field, Omitted>]: Event[Field] }
  : never;

/** The body of a request as a user writes it: the event without `src` and `msg_id`, which are added on sending. */
export type RequestBody<Event> = WithoutFields<Event, 'src' | 'msg_id' | '~reply'>;

/** The event with which a client chart gets its next operation. */
export type OperationEvent<Request = AnyEventObject, Reply = AnyEventObject> = {
  readonly type: 'operation';
  readonly request: Request;
  /** The node for which `requests` or the workload has issued the operation. The client may use any other node. */
  readonly node: string;
  /** Exists only as a type, for `complete`. */
  readonly '~completion'?: Reply;
};

/**
 * The type of the bodies that `complete` accepts in a client chart with these events. If the chart does not use
 * `clientTypes`, it accepts any body.
 */
export type CompletionOf<Event> = [Extract<Event, { type: 'operation' }>] extends [never]
  ? AnyEventObject
  : Extract<Event, { type: 'operation' }> extends { '~completion'?: infer Reply }
    ? Reply
    : AnyEventObject;

/**
 * A message from a node or a client chart, as its receiver sees it: the body with its sender. A reply to it must be one
 * of the declared messages, or an error.
 */
export type ReceivedMessage<Message> = Message &
  Sender & {
    /** Exists only as a type, for `reply`. */
    '~reply'?: Message | ErrorReply;
  };

/**
 * The type of the replies that a request declares.
 * @typeParam Otherwise those that fit if its type declares none, as with a stored `Sender`
 */
export type ReplyTo<Request, Otherwise = AnyEventObject> = Request extends unknown
  ? string extends keyof Request
    ? Otherwise
    : '~reply' extends keyof Request
      ? NonNullable<Request['~reply']>
      : Otherwise
  : never;

/** The union of all replies that these events declare. If they declare none, any body is accepted. */
export type AnyReply<Event> = [ReplyTo<Event, never>] extends [never]
  ? AnyEventObject
  : ReplyTo<Event, never>;

/** A micro-operation of `txn-list-append`. The value of a read is null in the request. */
export type ListOperation =
  [f: 'r', key: Json, value: readonly Json[] | null] | [f: 'append', key: Json, value: Json];

/** A micro-operation of `txn-rw-register`. The value of a read is null in the request. */
export type RegisterOperation = [f: 'r' | 'w', key: Json, value: Json];

/** The requests of `lin-kv`. `Extra` has further fields of each reply. */
export type RegisterRequest<Extra = object> =
  | RequestEvent<'read', { key: Json }, { value: Json } & Extra>
  | RequestEvent<'write', { key: Json; value: Json }, Extra>
  | RequestEvent<'cas', { key: Json; from: Json; to: Json; create_if_not_exists?: boolean }, Extra>;

/** A version vector: the number of writes of each client or node. */
export type VersionVector = Readonly<Record<string, number>>;

/**
 * The requests that the clients of each workload send, with the replies that they expect. See
 * docs/reference/workloads.md#workloads.
 */
export type Requests = {
  echo: RequestEvent<'echo', { echo: Json }, { echo: Json }>;
  'unique-ids': RequestEvent<'generate', object, { id: Json }>;
  broadcast:
    | RequestEvent<'topology', { topology: Record<string, string[]> }>
    | RequestEvent<'broadcast', { message: Json }>
    | RequestEvent<'read', object, { messages: readonly Json[] }>;
  'g-set': RequestEvent<'add', { element: Json }> | RequestEvent<'read', object, { value: readonly Json[] }>;
  'g-counter': RequestEvent<'add', { delta: number }> | RequestEvent<'read', object, { value: number }>;
  'pn-counter': Requests['g-counter'];
  kafka:
    | RequestEvent<'send', { key: string; msg: Json }, { offset: number }>
    | RequestEvent<
        'poll',
        { offsets: Record<string, number> },
        { msgs: Record<string, [offset: number, msg: Json][]> }
      >
    | RequestEvent<'commit_offsets', { offsets: Record<string, number> }>
    | RequestEvent<'list_committed_offsets', { keys: string[] }, { offsets: Record<string, number> }>;
  'txn-list-append': RequestEvent<'txn', { txn: ListOperation[] }, { txn: ListOperation[] }>;
  'txn-rw-register': RequestEvent<'txn', { txn: RegisterOperation[] }, { txn: RegisterOperation[] }>;
  'txn-read-committed': Requests['txn-rw-register'];
  'lin-kv': RegisterRequest;
  'ryw-kv':
    | RegisterRequest<{ commit_index: number }>
    | RequestEvent<
        'ryw_read',
        { key: Json; last_write_index: number; prefer_follower?: boolean },
        { value: Json; served_by: string } & (
          | { follower_applied_index: number; waited_ms: number }
          | { reason: 'leader_preferred' | 'follower_behind_redirected_to_leader'; commit_index?: number }
        )
      >;
  'lww-kv':
    | RequestEvent<'write', { key: Json; value: Json }, { ts: number }>
    | RequestEvent<'kv_read', { key: Json }, { key: Json; value: Json; ts: number }>
    | RequestEvent<'kv_delete', { key: Json }, { ts: number }>
    | RequestEvent<'kv_merge', { entries: Record<string, { value: Json; ts: number }> }, { updated: number }>
    | RequestEvent<'set_mode', { mode: 'lww' | 'vv' }>
    | RequestEvent<'vv_write', { key: Json; value: Json; context: VersionVector }, { vc: VersionVector }>
    | RequestEvent<
        'vv_read',
        { key: Json },
        { values: readonly { value: Json; vc: VersionVector }[]; conflict: boolean }
      >
    | RequestEvent<'vv_delete', { key: Json; context: VersionVector }, { vc: VersionVector }>;
};

/**
 * The requests of a workload. `Workload` is either the name of a built-in one, or itself a union of `RequestEvent`s.
 */
export type RequestsOf<Workload> = Workload extends keyof Requests
  ? Requests[Workload]
  : Workload & EventObject;

/**
 * The operations that a client chart gets in a workload. They have no `last_write_index`, because in `ryw-kv` the chart
 * must track the index of its last write itself.
 */
export type OperationOf<Workload> = WithoutFields<RequestBody<RequestsOf<Workload>>, 'last_write_index'>;

/**
 * Returns the `types` for XState's `setup`.
 *
 * @typeParam Workload the name of the workload whose requests the node gets, a union of `RequestEvent`s, or `never`
 * @typeParam Context the chart's context
 * @typeParam Message the bodies that nodes send to each other, also as replies. They arrive with `src`
 * @typeParam Internal events that do not come from the network, such as those of `raise` and `sendParent`
 * @typeParam Role the names of the protocol's roles, for `input.roles`
 * @example
 * setup({ types: nodeTypes<'broadcast', { seen: Json[] }, { type: 'gossip'; message: Json }>() })
 */
export function nodeTypes<
  Workload extends keyof Requests | EventObject,
  Context extends MachineContext = MachineContext,
  Message extends EventObject = never,
  Internal extends EventObject = never,
  Role extends string = string,
>() {
  return {} as {
    context: Context;
    input: ProtocolInput<Context, Role>;
    events: RequestsOf<Workload> | ReceivedMessage<Message> | Internal;
    emitted: SendEvent<Message>;
  };
}

/**
 * Returns the `types` for the `setup` of a client chart.
 *
 * @typeParam Workload the name of the workload whose operations the client gets, or a union of `RequestEvent`s
 * @typeParam Context the chart's context
 * @typeParam Message the bodies that the client and the nodes send to each other. They arrive with `src`
 * @typeParam Role the names of the protocol's roles, for `input.roles`
 * @example
 * setup({ types: clientTypes<'lin-kv', { attempts: number }, Message>() })
 */
export function clientTypes<
  Workload extends keyof Requests | EventObject,
  Context extends MachineContext = MachineContext,
  Message extends EventObject = never,
  Role extends string = string,
>() {
  return {} as {
    context: Context;
    input: Omit<ProtocolInput<object, Role>, 'stored'>;
    events: OperationEvent<OperationOf<Workload>, ReplyTo<RequestsOf<Workload>>> | ReceivedMessage<Message>;
    emitted: SendEvent<Message>;
  };
}

/**
 * Returns the `types` for the `setup` of a child machine that keeps its input in its context.
 *
 * @typeParam State the other fields of the context
 * @typeParam Event the events from its parent and its children
 * @typeParam Message the bodies that it sends to nodes
 * @example
 * setup({ types: childTypes<{ request: Requests['kafka'] }, { attempts: number }>() })
 */
export function childTypes<
  Input extends MachineContext,
  State extends object = object,
  Event extends EventObject = AnyEventObject,
  Message extends EventObject = never,
>() {
  return {} as { context: Input & State; input: Input; events: Event; emitted: SendEvent<Message> };
}
