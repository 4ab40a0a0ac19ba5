import type { Subject } from 'rxjs';
import { invariant } from '../../../machines/assert.ts';
import { canonical, type Json } from '../../../machines/json.ts';
import type { Operation, Outcome } from '../../../machines/operations.ts';
import { linearRegisterMachine } from '../../../machines/register/linear.machine.ts';
import {
  type ActorStep,
  emit,
  listen,
  VirtualActors,
  type VirtualEffect,
} from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import type { RegisterStore, RegisterType } from '../register-type.ts';

/**
 * Name prefixes in the replicated state: `STRING_KEYS` for string keys, which sort in UTF-8 byte order, and
 * `OTHER_KEYS` for all other JSON keys.
 */
export const STRING_KEYS = 'kv/';
export const OTHER_KEYS = 'key/';

/** Returns the name under which a client's key is stored in the replicated state. */
export function nameOfKey(key: Json): string {
  return typeof key === 'string' ? STRING_KEYS + sortable(key) : OTHER_KEYS + canonical(key);
}

/** The inverse of `nameOfKey` for string keys. Returns null if `name` does not belong to a string key. */
export function keyOf(name: string): string | null {
  return name.startsWith(STRING_KEYS) ? fromSortable(name.slice(STRING_KEYS.length)) : null;
}

const HIGH = /[\ud800-\uffff]/g;

/**
 * Remaps a string so that JavaScript's UTF-16 comparison orders it as UTF-8 bytes would be ordered. The two orders
 * differ only for surrogates (d800 to dfff), which must sort after all other code units.
 */
export function sortable(text: string): string {
  return text.replace(HIGH, (unit) => shifted(unit, unit < '\ue000' ? 0x2000 : -0x800));
}

export function fromSortable(text: string): string {
  return text.replace(HIGH, (unit) => shifted(unit, unit < '\uf800' ? 0x800 : -0x2000));
}

function shifted(unit: string, by: number): string {
  return String.fromCharCode(unit.charCodeAt(0) + by);
}

const stepper = createStepper(linearRegisterMachine);
const absent = stepper.start(undefined).snapshot;
const present = stepper.machine.resolveState({
  value: 'present',
  context: { value: null, written: 0, index: 1 },
});

/** An operation, together with the name of the register it targets and its log index. */
type KeyEnvelope = { readonly name: string; readonly index: number; readonly event: Operation };

/** The linearizable key-value store. Each key is a `linear-register` statechart, loaded for each operation. */
export class KeyRegisters implements RegisterType<Operation> {
  readonly operations = ['read', 'write', 'cas', 'delete'] as const;
  readonly actors: VirtualActors<typeof linearRegisterMachine, KeyEnvelope>;
  readonly #store: RegisterStore;
  /** The outcome of the operation in progress; null until the register emits it. */
  #outcome: Outcome | null = null;

  constructor(store: RegisterStore, steps?: Subject<ActorStep>) {
    this.#store = store;
    this.actors = new VirtualActors(
      stepper,
      { name: ({ event }) => `register ${canonical(event.key)}`, load: (envelope) => this.#load(envelope) },
      steps,
    );
    listen(this.actors.outlet, (answer) => this.#takeAnswer(answer));
  }

  perform(op: Operation, index: number): Outcome {
    emit(this.actors.inbox, { name: nameOfKey(op.key), index, event: op });
    const outcome = this.#outcome;
    this.#outcome = null;
    invariant(outcome !== null, 'a register answers every operation', () => op);
    return outcome;
  }

  #load({ name, index }: KeyEnvelope): typeof absent {
    const stored = this.#store.get(name);
    if (stored === undefined) return stepper.at(absent, { value: null, written: 0, index });
    return stepper.at(present, { value: stored.value, written: stored.written, index });
  }

  #takeAnswer({ cause, effect, snapshot }: VirtualEffect<typeof linearRegisterMachine, KeyEnvelope>): void {
    invariant(this.#outcome === null, 'a register answers an operation once', () => cause);
    this.#outcome = effect.outcome;
    if (cause.event.type === 'read' || effect.outcome.type === 'error') return;
    const { written, value } = snapshot.context;
    this.#store.set(cause.name, snapshot.value === 'present' ? { written, value } : undefined);
  }
}
