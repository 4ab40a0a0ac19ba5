import type { Subject } from 'rxjs';
import { invariant } from '../../../../machines/assert.ts';
import { canonical, type Json } from '../../../../machines/json.ts';
import { ABSENT } from '../../../../machines/keys/values.ts';
import type { Operation, Outcome } from '../../../../machines/operations.ts';
import { linearRegisterMachine } from '../../../../machines/register/linear.machine.ts';
import {
  type ActorStep,
  emit,
  listen,
  VirtualActors,
  type VirtualEffect,
} from '../../../runtime/chart-actor.ts';
import { createStepper } from '../../../runtime/step.ts';
import { bytesToText, isTextOfBytes, textToBytes } from '../../../wire/key-bytes.ts';
import type { StateItems } from '../state-items.ts';
import { encodeKey, JSON_KEY_PREFIX, type KeyItem, loadValue, STRING_KEY_PREFIX } from './key-items.ts';

/** Returns the name under which a client's key is stored in the replicated state. */
export function nameOfKey(key: Json): string {
  return typeof key === 'string' && isTextOfBytes(key)
    ? STRING_KEY_PREFIX + textToBytes(key)
    : JSON_KEY_PREFIX + canonical(key);
}

/** The inverse of `nameOfKey`. */
export function keyOfName(name: string): Json {
  if (name.startsWith(STRING_KEY_PREFIX)) return bytesToText(name.slice(STRING_KEY_PREFIX.length));
  return JSON.parse(name.slice(JSON_KEY_PREFIX.length)) as Json;
}

const HIGH_CODE_UNITS = /[\ud800-\uffff]/g;

/**
 * Remaps a string so that JavaScript's UTF-16 comparison orders it as UTF-8 bytes would be ordered. The two orders
 * differ only for surrogates (d800 to dfff), which must sort after all other code units.
 */
export function toSortable(text: string): string {
  return text.replace(HIGH_CODE_UNITS, (unit) => shiftCodeUnit(unit, unit < '\ue000' ? 0x2000 : -0x800));
}

export function fromSortable(text: string): string {
  return text.replace(HIGH_CODE_UNITS, (unit) => shiftCodeUnit(unit, unit < '\uf800' ? 0x800 : -0x2000));
}

function shiftCodeUnit(unit: string, offset: number): string {
  return String.fromCharCode(unit.charCodeAt(0) + offset);
}

const stepper = createStepper(linearRegisterMachine);
const absentSnapshot = stepper.start(undefined).snapshot;
const presentSnapshot = stepper.machine.resolveState({ value: 'present', context: absentSnapshot.context });
const ABSENT_ITEM = encodeKey(ABSENT);

/** An operation with its log index, and the name and the stored item of its register. */
type KeyEnvelope = {
  readonly name: string;
  readonly item: KeyItem | undefined;
  /** Null in place of a large value that the operation only replaces. */
  readonly value: Json;
  readonly index: number;
  readonly event: Operation;
};

/** Stores a register after a write or a deletion. Undefined stands for an absent one. */
type StoreKey = (name: string, before: KeyItem | undefined, after: KeyItem | undefined) => void;

/** The linearizable key-value store. Each key is a `linear-register` statechart, loaded for each operation. */
export class KeyRegisters {
  readonly actors: VirtualActors<typeof linearRegisterMachine, KeyEnvelope>;
  readonly #items: StateItems;
  readonly #storeKey: StoreKey;
  /** The outcome of the operation in progress; null until the register emits it. */
  #pendingOutcome: Outcome | null = null;

  constructor(items: StateItems, storeKey: StoreKey, steps?: Subject<ActorStep>) {
    this.#items = items;
    this.#storeKey = storeKey;
    this.actors = new VirtualActors(
      stepper,
      {
        name: ({ event }) => `register ${canonical(event.key)}`,
        load: (envelope) => this.#loadSnapshot(envelope),
      },
      steps,
    );
    listen(this.actors.outlet, (response) => this.#handleResponse(response));
  }

  /** @param knownItem the stored item of the key, if the caller has just read it */
  perform(op: Operation, index: number, knownItem?: KeyItem): Outcome {
    const name = nameOfKey(op.key);
    const item = knownItem ?? this.#items.get<KeyItem>(name);
    const needsValue = item !== undefined && (op.type === 'read' || op.type === 'cas');
    const value = needsValue ? loadValue(this.#items, item) : (item?.[1] ?? null);
    emit(this.actors.inbox, { name, item, value, index, event: op });
    const outcome = this.#pendingOutcome;
    this.#pendingOutcome = null;
    invariant(outcome !== null, 'a register responds to every operation', () => op);
    return outcome;
  }

  #loadSnapshot({ item, value, index }: KeyEnvelope): typeof absentSnapshot {
    const [written, , created, version, lease = null, encoding = null] = item ?? ABSENT_ITEM;
    return stepper.at(item === undefined ? absentSnapshot : presentSnapshot, {
      value,
      encoding,
      written,
      created,
      version,
      lease,
      index,
    });
  }

  #handleResponse({
    cause,
    effect,
    snapshot,
  }: VirtualEffect<typeof linearRegisterMachine, KeyEnvelope>): void {
    invariant(this.#pendingOutcome === null, 'a register responds to an operation once', () => cause);
    this.#pendingOutcome = effect.outcome;
    if (cause.event.type === 'read' || effect.outcome.type === 'error') return;
    this.#storeKey(
      cause.name,
      cause.item,
      snapshot.value === 'present' ? encodeKey(snapshot.context) : undefined,
    );
  }
}
