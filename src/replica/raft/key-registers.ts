import type { Subject } from 'rxjs';
import { invariant } from '../../../machines/assert.ts';
import { canonical, type Json } from '../../../machines/json.ts';
import {
  ABSENT,
  type Bytes,
  type Encoding,
  type KeyState,
  type KeyValue,
} from '../../../machines/keys/values.ts';
import type { Operation, Outcome } from '../../../machines/operations.ts';
import { linearRegisterMachine } from '../../../machines/register/linear.machine.ts';
import { bytesToText, isTextOfBytes, textToBytes } from '../../protocol/key-bytes.ts';
import {
  type ActorStep,
  emit,
  listen,
  VirtualActors,
  type VirtualEffect,
} from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import type { StateItems } from './state-items.ts';

/**
 * Name prefixes in the replicated state: `STRING_KEYS` before the bytes of a string key, and
 * `OTHER_KEYS` for all other JSON keys.
 */
export const STRING_KEYS = 'kv/';
export const OTHER_KEYS = 'key/';

/** Returns the name under which a client's key is stored in the replicated state. */
export function nameOfKey(key: Json): string {
  return typeof key === 'string' && isTextOfBytes(key)
    ? STRING_KEYS + textToBytes(key)
    : OTHER_KEYS + canonical(key);
}

/** The inverse of `nameOfKey`. */
export function keyOf(name: string): Json {
  if (name.startsWith(STRING_KEYS)) return bytesToText(name.slice(STRING_KEYS.length));
  return JSON.parse(name.slice(OTHER_KEYS.length)) as Json;
}

/** A `KeyState` in checkpoints and snapshots. */
export type KeyItem =
  | readonly [written: number, value: Json, created: number, version: number]
  | readonly [
      written: number,
      value: Json,
      created: number,
      version: number,
      lease: string | null,
      encoding: Encoding | null,
    ];

export function encodeKey({ written, value, created, version, lease, encoding }: KeyState): KeyItem {
  if (lease === null && encoding === null) return [written, value, created, version];
  return [written, value, created, version, lease, encoding];
}

export function decodeKey(key: Bytes, item: KeyItem): KeyValue {
  const [written, value, created, version, lease = null, encoding = null] = item;
  return { key, value, encoding, written, created, version, lease };
}

export function leaseOf(item: KeyItem | undefined): string | null {
  return item?.[4] ?? null;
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
const present = stepper.machine.resolveState({ value: 'present', context: absent.context });
const ABSENT_ITEM = encodeKey(ABSENT);

/** An operation with its log index, and the name and the stored item of its register. */
type KeyEnvelope = {
  readonly name: string;
  readonly item: KeyItem | undefined;
  readonly index: number;
  readonly event: Operation;
};

/** Stores a register after a write or a deletion. Undefined stands for an absent one. */
type StoreKey = (name: string, before: KeyItem | undefined, after: KeyItem | undefined) => void;

/** The linearizable key-value store. Each key is a `linear-register` statechart, loaded for each operation. */
export class KeyRegisters {
  readonly actors: VirtualActors<typeof linearRegisterMachine, KeyEnvelope>;
  readonly #items: StateItems;
  readonly #store: StoreKey;
  /** The outcome of the operation in progress; null until the register emits it. */
  #outcome: Outcome | null = null;

  constructor(items: StateItems, store: StoreKey, steps?: Subject<ActorStep>) {
    this.#items = items;
    this.#store = store;
    this.actors = new VirtualActors(
      stepper,
      { name: ({ event }) => `register ${canonical(event.key)}`, load: (envelope) => this.#load(envelope) },
      steps,
    );
    listen(this.actors.outlet, (answer) => this.#takeAnswer(answer));
  }

  perform(op: Operation, index: number): Outcome {
    const name = nameOfKey(op.key);
    emit(this.actors.inbox, { name, item: this.#items.get<KeyItem>(name), index, event: op });
    const outcome = this.#outcome;
    this.#outcome = null;
    invariant(outcome !== null, 'a register answers every operation', () => op);
    return outcome;
  }

  #load({ item, index }: KeyEnvelope): typeof absent {
    const [written, value, created, version, lease = null, encoding = null] = item ?? ABSENT_ITEM;
    return stepper.at(item === undefined ? absent : present, {
      value,
      encoding,
      written,
      created,
      version,
      lease,
      index,
    });
  }

  #takeAnswer({ cause, effect, snapshot }: VirtualEffect<typeof linearRegisterMachine, KeyEnvelope>): void {
    invariant(this.#outcome === null, 'a register answers an operation once', () => cause);
    this.#outcome = effect.outcome;
    if (cause.event.type === 'read' || effect.outcome.type === 'error') return;
    this.#store(
      cause.name,
      cause.item,
      snapshot.value === 'present' ? encodeKey(snapshot.context) : undefined,
    );
  }
}
