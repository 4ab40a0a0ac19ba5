import type { AnyEventObject } from 'xstate';
import { createThrowingStub } from '../model/values.ts';
import type { Actor } from '../model/xstate.ts';
import type { Address } from './step-context.ts';

/** This file has the refs through which an in-memory actor reaches the actors that it does not hold itself. */

/** The number of new weak refs between two sweeps for those whose targets have been garbage-collected. */
const REF_SWEEP_INTERVAL = 1000;
export const ADDRESS = Symbol('address');

/** A ref to another durable actor. Like XState's own refs, it is an instance, so that immer and mutative make no draft of it. */
class RemoteRef {
  readonly [ADDRESS]: readonly string[];
  readonly id: string;
  readonly sessionId: string;
  readonly send: (event: AnyEventObject) => void;
  readonly toJSON = () => ({ xstate$$type: 1, id: this.id });
  readonly getSnapshot = createThrowingStub(
    () => new Error(`${this.id} is another durable actor, so its snapshot is not here; send it an event`),
  );

  constructor(address: readonly string[], sessionId: string, send: RemoteRef['send']) {
    this[ADDRESS] = address;
    this.id = sessionId;
    this.sessionId = sessionId;
    this.send = send;
  }
}

/** What the refs need of their in-memory actor. */
type Holder = {
  readonly name: string;
  readonly root: Actor;
  relay(source: undefined, target: Actor, event: AnyEventObject): void;
};

/** Gives an in-memory actor one ref for each address, because XState compares refs by identity. */
export class RemoteRefs {
  readonly #live: Holder;
  readonly #onChildRef: (child: Actor) => void;
  readonly #refs = new Map<string, object>();
  /** Refs to other actors that arrived after the step, by `sessionId`. Reusing them keeps `===` on refs working. */
  #lateRefs: Map<string, WeakRef<object>> | null = null;

  /** @param onChildRef gets each new ref to a child that another copy of the actor holds */
  constructor(live: Holder, onChildRef: (child: Actor) => void) {
    this.#live = live;
    this.#onChildRef = onChildRef;
  }

  refOf(address: readonly string[]): object {
    const [name = '', key] = address;
    const sessionId = key ?? name;
    const ref: object =
      this.#refs.get(sessionId) ??
      this.#lateRefs?.get(sessionId)?.deref() ??
      new RemoteRef(address, sessionId, (event) => this.#live.relay(undefined, ref as Actor, event));
    this.#refs.set(sessionId, ref);
    return ref;
  }

  /** Returns this copy's one ref with this `sessionId`. Refs are held weakly, because a callback may run for days. */
  intern(ref: Actor, [name]: Address): object {
    this.#lateRefs ??= new Map();
    // Without its row, a copy decodes refs to its own children as remote ones, which have no snapshot.
    const isChild = name === this.#live.name && !(ADDRESS in ref);
    const remote = isChild ? undefined : this.#refs.get(ref.sessionId);
    const existing = remote ?? this.#lateRefs.get(ref.sessionId)?.deref();
    if (existing !== undefined) return existing;
    const wrapped = this.#wrapForeignRef(ref, isChild);
    this.#lateRefs.set(ref.sessionId, new WeakRef(wrapped));
    if (this.#lateRefs.size % REF_SWEEP_INTERVAL === 0)
      for (const [sessionId, weak] of this.#lateRefs)
        if (weak.deref() === undefined) this.#lateRefs.delete(sessionId);
    return wrapped;
  }

  /** Wraps the ref of another copy, so that it sends through this one. */
  #wrapForeignRef(ref: Actor, isChild: boolean): Actor {
    const overrides = {
      send: (event: AnyEventObject) => this.#live.relay(undefined, ref, event),
      ...(isChild && { system: this.#live.root.system }),
    };
    const proxy = new Proxy(ref, {
      get: (_, name) => Reflect.get(Object.hasOwn(overrides, name) ? overrides : ref, name),
      set: (_, name, value) => Reflect.set(overrides, name, value),
    });
    if (isChild) this.#onChildRef(proxy);
    return proxy;
  }
}
