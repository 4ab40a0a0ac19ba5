import { Actor, type AnyActorLogic, createActor } from 'xstate';
import { fieldsOf, identify, RUNNING, scopeOf } from './actors.ts';

const PLACEHOLDER_SNAPSHOT = { status: 'active' };
/** The logic of an actor whose real logic is set later. */
export const PLACEHOLDER_LOGIC = {
  getInitialSnapshot: () => PLACEHOLDER_SNAPSHOT,
} as unknown as AnyActorLogic;

/** Whether a value is an actor or a lazy child. It does not load the child. */
export const hasParentField = (value: object) => Object.hasOwn(value, '_parent');

/**
 * A ref to a stored child that has not been loaded. It has only the child's identity, and costs far less than an actor.
 * The first use of any other field calls `load`, which must pass the ref to `completeChild`.
 */
class LazyChild {
  readonly id: string;
  readonly sessionId: string;
  readonly system: object;
  readonly _parent: object;
  readonly #load: (child: never) => void;

  constructor(parent: object, id: string, sessionId: string, load: (child: never) => void) {
    this.id = id;
    this.sessionId = sessionId;
    this.system = fieldsOf(parent).system;
    this._parent = parent;
    this.#load = load;
  }

  static {
    const loaded = (child: LazyChild) => {
      child.#load(child as never);
      return child;
    };
    Object.setPrototypeOf(LazyChild.prototype, Actor.prototype);
    for (const field of Object.keys(createActor(PLACEHOLDER_LOGIC))) {
      if (['id', 'sessionId', 'system', '_parent'].includes(field)) continue;
      Object.defineProperty(LazyChild.prototype, field, {
        get() {
          return Reflect.get(loaded(this), field);
        },
        set(value) {
          Reflect.set(loaded(this), field, value);
        },
      });
    }
  }
}

export function createLazyChild<A extends object>(
  parent: A,
  id: string,
  sessionId: string,
  load: (child: A) => void,
): A {
  return new LazyChild(parent, id, sessionId, load) as A;
}

/**
 * Turns a lazy child into an actor with a placeholder logic. It remains the same object, because XState compares refs
 * by identity. A constructor cannot run on an existing object, so the child takes over the fields of a new actor.
 */
export function completeChild(lazy: object): void {
  const child = fieldsOf(lazy);
  const { id, sessionId } = child;
  const donor = createActor(PLACEHOLDER_LOGIC, { parent: child._parent as never });
  const { stopChild } = scopeOf(donor);
  donor.ref = child as never;
  Object.setPrototypeOf(child, Actor.prototype);
  Object.assign(child, donor, { send: Actor.prototype.send.bind(child as never) });
  identify(child, id, sessionId);
  child.mailbox._process = child._process.bind(child);
  Object.assign(child._actorScope, {
    self: child,
    stopChild: (one: never) => (fieldsOf(one)._parent === child ? fieldsOf(one)._stop() : stopChild(one)),
  });
  // The functions of the scope still read the donor's status, to decide whether an action runs now or after the start.
  fieldsOf(donor)._processingStatus = RUNNING;
}

/** Makes the first read of an actor's snapshot call `load`, which must pass the actor to `setLogic`. */
export function deferSnapshot(actor: object, load: () => void): void {
  const set = (value: object) => Object.defineProperty(actor, '_snapshot', { value, writable: true });
  const get = () => {
    set(PLACEHOLDER_SNAPSHOT);
    load();
    return fieldsOf(actor)._snapshot;
  };
  Object.defineProperty(actor, '_snapshot', { get, set });
}
