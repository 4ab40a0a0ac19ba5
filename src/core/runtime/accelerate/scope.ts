import { type AnyActorScope, type AnyStateMachine, createActor, type EmittedFrom } from 'xstate';
import { withExecutor } from '../../xstate/actors.ts';

/**
 * A minimal implementation of XState's actor scope, which `machine.transition` needs, for stepping a machine without a
 * running actor. It executes actions immediately, and has no inspectors.
 */
export class DirectScope {
  readonly self: AnyActorScope['self'];
  readonly system: AnyActorScope['system'];
  readonly id: string;
  readonly sessionId: string;
  readonly emit: (event: never) => void;
  /** Emits all the events that one action has produced, in a single call. */
  readonly emitAll: (events: readonly never[]) => void;
  readonly logger = () => {};
  readonly stopChild = () => {};
  readonly defer = (task: () => void) => task();

  constructor(
    machine: AnyStateMachine,
    emit: (event: never) => void,
    emitAll: ((events: readonly never[]) => void) | undefined,
  ) {
    withExecutor(this, ({ exec, info, params }) => exec?.(info, params));
    this.self = createActor(machine);
    this.system = this.self.system;
    this.id = machine.id;
    this.sessionId = machine.id;
    this.emit = emit;
    this.emitAll =
      emitAll ??
      ((events) => {
        for (let i = 0; i < events.length; i++) emit(events[i] as never);
      });
  }
}

/**
 * Creates the scope for XState's `machine.transition(snapshot, event, scope)`. One scope can be used for all steps.
 * This is the fastest way to step a machine without an actor. Actions are executed at once, and emitted events are
 * passed to `emit`. An accelerated machine replays only steps with such a scope.
 *
 * @param machine the machine to step. Its actions get a `self` that was never started
 * @param emitAll called instead of `emit` with all events that a marked action has returned. It may keep the list,
 * but must not change it
 */
export function createScope<M extends AnyStateMachine>(
  machine: M,
  emit: (event: EmittedFrom<M>) => void,
  emitAll?: (events: readonly EmittedFrom<M>[]) => void,
): AnyActorScope {
  return new DirectScope(machine, emit as never, emitAll as never) as unknown as AnyActorScope;
}

/** Whether a scope was made by `createScope`. */
export function isDirect(scope: AnyActorScope): scope is AnyActorScope & DirectScope {
  return (scope as unknown) instanceof DirectScope;
}
