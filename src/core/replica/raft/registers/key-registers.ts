import type { Subject } from 'rxjs';
import type { ErrorOutcome, RegisterOperation, RegisterOutcome } from '../../../../../machines/operations.ts';
import { linearRegisterMachine } from '../../../../../machines/register/linear.machine.ts';
import { ABSENT, type KeyState } from '../../../../../machines/register/values.ts';
import { invariant } from '../../../../../machines/util/assert.ts';
import { canonical, type Json } from '../../../../../machines/util/json.ts';
import { fromJson } from '../../../../../machines/util/parse-json.ts';
import {
  type ActorStep,
  emit,
  listen,
  VirtualActors,
  type VirtualEffect,
} from '../../../runtime/chart-actor.ts';
import { createStepper } from '../../../runtime/step.ts';
import { bytesToText, isTextOfBytes, textToBytes } from '../../../wire/key-bytes.ts';
import { decodeKey, inlineValueOf, type KeyItem } from '../../../wire/key-item.ts';
import { REGISTER_OPERATIONS } from '../../../wire/register-operations.ts';
import type { StateItems } from '../state-items.ts';
import { JSON_KEY_PREFIX, loadValue, STRING_KEY_PREFIX } from './key-items.ts';

/** Returns the name of the register for a client's key. */
export function nameOfKey(key: Json): string {
  return typeof key === 'string' && isTextOfBytes(key)
    ? STRING_KEY_PREFIX + textToBytes(key)
    : JSON_KEY_PREFIX + canonical(key);
}

/** Returns the client's key for the name of a register. This is the inverse of `nameOfKey`. */
export function keyOfName(name: string): Json {
  if (name.startsWith(STRING_KEY_PREFIX)) return bytesToText(name.slice(STRING_KEY_PREFIX.length));
  return fromJson(name.slice(JSON_KEY_PREFIX.length)) as Json;
}

const stepper = createStepper(linearRegisterMachine);
const absentSnapshot = stepper.start(undefined).snapshot;
const presentSnapshot = stepper.machine.resolveState({ value: 'present', context: absentSnapshot.context });

/** An operation for one key's register, with its log index and the register's stored state (undefined if absent). */
type KeyEnvelope = {
  readonly item: KeyItem | undefined;
  /** The register's current value. Null instead of a large value that the operation only overwrites, to save a read. */
  readonly value: Json;
  readonly index: number;
  readonly event: RegisterOperation;
};

/** The outcome of an operation, and the register's state after it. The state is null if the key does not exist. */
type RegisterResponse = { readonly outcome: RegisterOutcome | ErrorOutcome; readonly state: KeyState | null };

/** The linearizable key-value store. Each key is a `linear-register` statechart, loaded for each operation. */
export class KeyRegisters {
  readonly actors: VirtualActors<typeof linearRegisterMachine, KeyEnvelope>;
  readonly #items: StateItems;
  /** The response to the operation in progress; null until the register emits it. */
  #pendingResponse: RegisterResponse | null = null;

  constructor(items: StateItems, steps?: Subject<ActorStep>) {
    this.#items = items;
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

  /** Runs an operation on a key's register, whose stored state is `item`. The caller must store the returned state. */
  perform(op: RegisterOperation, index: number, item: KeyItem | undefined): RegisterResponse {
    const needsValue = item !== undefined && op.type !== 'delete' && REGISTER_OPERATIONS[op.type].readsValue;
    const value = needsValue ? loadValue(this.#items, item) : (inlineValueOf(item) ?? null);
    emit(this.actors.inbox, { item, value, index, event: op });
    const response = this.#pendingResponse;
    this.#pendingResponse = null;
    invariant(response !== null, 'a register responds to every operation', () => op);
    return response;
  }

  #loadSnapshot({ item, value, index }: KeyEnvelope): typeof absentSnapshot {
    const { written, created, version, lease, encoding } = item === undefined ? ABSENT : decodeKey(item);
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
    invariant(this.#pendingResponse === null, 'a register responds to an operation once', () => cause);
    const state = snapshot.value === 'present' ? snapshot.context : null;
    this.#pendingResponse = { outcome: effect.outcome, state };
  }
}
