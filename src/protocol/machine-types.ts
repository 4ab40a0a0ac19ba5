import type { ActorRef, AnyStateMachine, EventFromLogic, InputFrom, Snapshot, StateSchemaFrom } from 'xstate';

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

/** The `id` of a machine; any string if its type does not show one. */
export type IdOf<M extends AnyStateMachine> = M extends unknown
  ? StateSchemaFrom<M> extends { readonly id: infer Id extends string }
    ? Id
    : string
  : never;

/** The states of a machine, such as `paid` or `shipping.packed`; any string if its type does not show them. */
export type StatePath<M extends AnyStateMachine> =
  unknown extends StateSchemaFrom<M>
    ? string
    : [PathsIn<StateSchemaFrom<M>>] extends [never]
      ? string
      : PathsIn<StateSchemaFrom<M>>;

type PathsIn<Schema> = Schema extends { readonly states: infer States }
  ? {
      [Name in keyof States & (string | number)]: string extends Name
        ? string
        : `${Name}` | `${Name}.${PathsIn<States[Name]>}`;
    }[keyof States & (string | number)]
  : never;

/** The last argument of `create`. It needs an `input`, unless the default `{ id }` fits the machine. */
export type CreateArguments<M extends AnyStateMachine, Options> =
  true extends FitsDefault<InputFrom<M>>
    ? [options?: Options & { readonly input?: InputFrom<M> }]
    : [options: Options & { readonly input: InputFrom<M> }];

type FitsDefault<Input> = undefined extends Input
  ? true
  : { id: string } extends Input
    ? true
    : Record<never, never> extends Input
      ? true
      : false;

/**
 * The `system` of an action, with the events that each actor type takes.
 *
 * @example
 * sendTo(({ system }: { system: System<Actors> }) => system.get('stock/apples'), { type: 'TAKE', count: 2 })
 */
export type System<A> = {
  get<T extends keyof A & string>(
    name: `${T}/${string}`,
  ): ActorRef<Snapshot<unknown>, EventFromLogic<MachineOf<A, T>>>;
};
