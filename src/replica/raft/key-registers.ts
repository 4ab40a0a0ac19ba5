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

/** The prefixes of registers in the state. The names of string keys have the order of their UTF-8 bytes. */
export const STRING_KEYS = 'kv/';
export const OTHER_KEYS = 'key/';

/** The name of a key's register in the state. */
export function nameOfKey(key: Json): string {
  return typeof key === 'string' ? STRING_KEYS + sortable(key) : OTHER_KEYS + canonical(key);
}

/** The key with this name in the state; null if it is no string, or no key. */
export function keyOf(name: string): string | null {
  return name.startsWith(STRING_KEYS) ? fromSortable(name.slice(STRING_KEYS.length)) : null;
}

const HIGH = /[\ud800-\uffff]/g;

/**
 * A text that sorts by code units as the given one sorts by its UTF-8 bytes. The two orders differ only for characters
 * outside the basic plane: their code units (d800 to dfff) must come after all others.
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

/** An operation for the register with this name, at this index of the log. */
type KeyEnvelope = { readonly name: string; readonly index: number; readonly event: Operation };

/** The key-value store: one virtual actor of the chart `linear-register` for each key. */
export class KeyRegisters implements RegisterType<Operation> {
  readonly operations = ['read', 'write', 'cas', 'delete'] as const;
  readonly actors: VirtualActors<typeof linearRegisterMachine, KeyEnvelope>;
  readonly #store: RegisterStore;
  /** The answer to the current operation; null until the register has emitted it. */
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
