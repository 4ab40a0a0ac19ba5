import type {
  ActorRef,
  AnyEventObject,
  AnyStateMachine,
  EventFromLogic,
  InputFrom,
  Snapshot,
  StateSchemaFrom,
} from 'xstate';

/**
 * Derives the types of calls from one type of all machines. Declare it member by member, so that machines can refer to it.
 *
 * @example
 * export type Actors = { order: typeof order; stock: typeof stock };
 */

/** Maps each actor type to its machine, or to a list of its versions. */
export type Machines = { readonly [type: string]: AnyStateMachine | readonly AnyStateMachine[] };

/** The machine of actor type `T`; a union if the type has several versions. */
export type MachineOf<A, T extends keyof A> = Extract<
  A[T] extends readonly (infer M)[] ? M : A[T],
  AnyStateMachine
>;

/** The `id` of a machine, or `string` if it cannot be inferred. */
export type IdOf<M extends AnyStateMachine> = M extends unknown
  ? StateSchemaFrom<M> extends { readonly id: infer Id extends string }
    ? Id
    : string
  : never;

/** The state paths of a machine, such as `paid` or `shipping.packed`, or `string` if they cannot be inferred. */
export type StatePath<M extends AnyStateMachine> =
  unknown extends StateSchemaFrom<M>
    ? string
    : [SchemaPaths<StateSchemaFrom<M>>] extends [never]
      ? string
      : SchemaPaths<StateSchemaFrom<M>>;

/** The dotted paths of all states in an XState state schema. */
export type SchemaPaths<Schema> = Schema extends { readonly states: infer States }
  ? {
      [Name in keyof States & (string | number)]: string extends Name
        ? string
        : EscapedKey<`${Name}`> | `${EscapedKey<`${Name}`>}.${SchemaPaths<States[Name]>}`;
    }[keyof States & (string | number)]
  : never;

/** The key of a state as a part of a path, with a backslash before each dot and each backslash. */
export type EscapedKey<Key extends string> = Key extends `${infer Head}\\${infer Rest}`
  ? `${EscapedKey<Head>}\\\\${EscapedKey<Rest>}`
  : Key extends `${infer Head}.${infer Rest}`
    ? `${Head}\\.${EscapedKey<Rest>}`
    : Key;

/** The last argument of `create`. `input` is required unless the machine accepts the default, `{ id }`. */
export type CreateArguments<M extends AnyStateMachine, Options> =
  true extends AcceptsDefaultInput<InputFrom<M>>
    ? [options?: Options & ({ readonly input?: InputFrom<M> } | ImportedActor)]
    : [options: Options & ({ readonly input: InputFrom<M> } | ImportedActor)];

/** Whether a machine with this input type can be created without an explicit input. */
export type AcceptsDefaultInput<Input> = undefined extends Input
  ? true
  : { id: string } extends Input
    ? true
    : Record<never, never> extends Input
      ? true
      : false;

/**
 * A type for an action's `system` that knows which events each actor type accepts.
 *
 * @example
 * sendTo(({ system }: { system: System<Actors> }) => system.get('stock/apples'), { type: 'TAKE', count: 2 })
 */
export type System<A> = {
  get<T extends keyof A & string>(
    name: `${T}/${string}`,
  ): ActorRef<Snapshot<unknown>, EventFromLogic<MachineOf<A, T>>>;
};

/** A pending timer. XState's persisted snapshots do not include timers. */
export type PersistedTimer = {
  /** The event of an `after`, such as `xstate.after.5000.order.unpaid`, or that of a delayed `raise` or `sendTo`. */
  readonly event: string | AnyEventObject;
  /** In Unix milliseconds. An overdue timer fires at once. Null marks an `after` that has already fired. */
  readonly due: number | null;
  /** The id by which the machine cancels the timer. */
  readonly id?: string;
  /** The path of ids from the root actor to the child that set the timer. A number stands for an unlisted child. */
  readonly child?: readonly (string | number)[];
  /** Set if a later timer has reused the `id`, so that this one can no longer be cancelled. */
  readonly isShadowed?: true;
  /** The receiver of a delayed `sendTo`, as a persisted ref. */
  readonly to?: {
    readonly xstate$$type: 1;
    readonly id: string;
    readonly path?: readonly (string | number)[] | null;
  };
};

/** An actor exported in XState's format. `createActor(machine, { snapshot })` restores it without its timers. */
export type ExportedActor = {
  readonly snapshot: Snapshot<unknown>;
  readonly timers: readonly PersistedTimer[];
};

/** The state from which `create` imports an actor that was running elsewhere. Entry actions do not run. */
export type ImportedActor = {
  /** The result of XState's `getPersistedSnapshot()`. */
  readonly snapshot: object;
  /** The pending timers. An active `after` that is not listed restarts with its full delay. */
  readonly timers?: readonly PersistedTimer[] | undefined;
  /** Whether open promises run again, or are rejected with an `ImportError`. Required if the snapshot has any. */
  readonly promises?: 'restart' | 'fail' | undefined;
  readonly input?: never;
};

/** The options of `create` that form the body of its request. */
const CREATE_FIELDS = ['input', 'snapshot', 'timers', 'promises'] as const;
export type CreateFields = { readonly [field in (typeof CREATE_FIELDS)[number]]?: unknown };

/** Selects those options. */
export function buildCreateBody(options: CreateFields): CreateFields {
  const given = CREATE_FIELDS.filter((field) => options[field] !== undefined).map((field) => [
    field,
    options[field],
  ]);
  return Object.fromEntries(given);
}
