import type { Subject } from 'rxjs';
import type { LinKvCommand, NodeOutcome, Opaque, ReadOperation } from '../../../../../machines/operations.ts';
import type { OperationKind } from '../../../../../machines/requests/events.ts';
import { lengthOf } from '../../../../../machines/util/json.ts';
import type { ActorStep } from '../../../runtime/chart-actor.ts';
import { StorageError } from '../../../storage/storage-error.ts';
import type { Sliced } from '../../../util/sliced.ts';
import { encodeKey } from '../../../wire/key-item.ts';
import { isPlainCommand, registerOperations } from '../../../wire/register-operations.ts';
import { findItemShape, REGISTER_ITEMS } from '../../../wire/state-items.ts';
import { applyRecovery, type RecoveryOperation } from '../disaster-recovery.ts';
import { readRestoreStatus } from '../restore-status.ts';
import { type ItemReader, StateItems, takeExisting, walkItems } from '../state-items.ts';
import type { CheckableStateMachine, CommandResult } from '../state-machine.ts';
import { BOUNDS_ITEM, type BoundsItem, STRING_KEY_PREFIX } from './key-items.ts';
import { KeyRegisters, nameOfKey } from './key-registers.ts';
import { KEY_TABLE_PREFIXES, KeyTable } from './key-table.ts';

/**
 * The state machine of `lin-kv` and `ryw-kv`: one linearizable register for each key. A register is kept as plain data,
 * and its statechart runs only for the duration of an operation.
 */
export class RegisterStore implements CheckableStateMachine {
  readonly items = new StateItems();
  readonly keyTable = new KeyTable(this.items);
  readonly hashedPrefixes = KEY_TABLE_PREFIXES;
  revision = 0;
  readonly #registers: KeyRegisters;
  /**
   * The amount that is added to a log index to get the revision that clients see. It is 0 until a disaster recovery.
   */
  #revisionOffset = 0;
  /**
   * The pending value of `BOUNDS_ITEM`, which the next `flush` stores; null if there is none. This store keeps no key
   * history, and the item says so to an `actorum serve` that later opens the same data.
   */
  #unflushedBounds: BoundsItem | null = null;

  /** @param steps receives every statechart transition, for tracing */
  constructor(steps?: Subject<ActorStep>) {
    this.#registers = new KeyRegisters(this.items, steps);
  }

  get changedBytes(): number {
    return this.keyTable.changedBytes;
  }

  kindOf(op: Opaque): OperationKind | undefined {
    return registerOperations.kindOf(op);
  }

  // biome-ignore lint/correctness/useYield: a command changes one key, so it needs no pause.
  *apply(command: Opaque | null, index: number): Sliced<CommandResult | null> {
    this.revision = index + this.#revisionOffset;
    if (command === null) return null;
    if (isPlainCommand(command)) return { index: this.revision, outcome: this.#write(command) };
    if (command.type !== 'recovery' || (command.action !== 'skip' && command.action !== 'renumberKey'))
      throw this.#refuseServerData(`log entry ${index}`);
    applyRecovery(this.items, this.keyTable, command as RecoveryOperation, this.revision);
    this.#revisionOffset = readRestoreStatus(this.items).offset;
    this.revision = index + this.#revisionOffset;
    this.#unflushedBounds = [this.revision, this.revision - 1, -1, 0];
    return null;
  }

  read(query: ReadOperation): NodeOutcome {
    return this.#registers.perform(query, this.revision, this.keyTable.find(nameOfKey(query.key))).outcome;
  }

  flush(): void {
    this.keyTable.flush();
    if (this.#unflushedBounds !== null) this.items.set(BOUNDS_ITEM, this.#unflushedBounds);
    this.#unflushedBounds = null;
  }

  *load(checkpoint: ItemReader, index: number): Sliced<() => void> {
    const switchKeyTable = yield* this.keyTable.load(checkpoint);
    const { offset, phase } = readRestoreStatus(checkpoint);
    const foreignItem = yield* findForeignItem(checkpoint);
    if (foreignItem !== null || phase !== 'over') throw this.#refuseServerData('the checkpoint');
    return () => {
      switchKeyTable();
      this.#revisionOffset = offset;
      this.revision = index + offset;
      this.#unflushedBounds = null;
    };
  }

  sizeOf(outcome: NodeOutcome): number {
    return 'value' in outcome ? lengthOf(outcome.value) : 0;
  }

  listValues() {
    return this.keyTable.listValues();
  }

  validate(): void {
    this.keyTable.validate();
  }

  /** Runs a command on its key's register, and stores the new state. It cannot delete a key. */
  #write(op: LinKvCommand): NodeOutcome {
    const name = nameOfKey(op.key);
    const before = this.keyTable.find(name);
    const { outcome, state } = this.#registers.perform(op, this.revision, before);
    if (outcome.type === 'error' || state === null) return outcome;
    this.keyTable.put(name, encodeKey(state), before === undefined);
    this.keyTable.releaseValue(before);
    if (name.startsWith(STRING_KEY_PREFIX)) this.#unflushedBounds = [this.revision, this.revision, -1, 0];
    return outcome;
  }

  /**
   * Stops the node because it has found data that only `actorum serve` understands, and returns the error to throw. If
   * the node skipped that data, its next checkpoint would lose it for good.
   */
  #refuseServerData(place: string): unknown {
    const fault = `${place} has data that only "actorum serve" can apply`;
    const advice = 'start "actorum serve" with this data directory, or give this node its own';
    return this.items.reportCorruption(new StorageError('identity', fault, advice));
  }
}

/**
 * Searches a checkpoint for an item that a `RegisterStore` never writes, and returns its name, or null. It skips over
 * each known prefix, so it reads only a few items.
 */
function* findForeignItem(checkpoint: ItemReader): Sliced<string | null> {
  for (let from = ''; ;) {
    const [[name] = []] = yield* takeExisting(walkItems(checkpoint, '', from), 1);
    if (name === undefined) return null;
    const [prefix] = findItemShape(name, REGISTER_ITEMS) ?? [];
    if (prefix === undefined) return name;
    // Continue at the first possible name after all names with this prefix.
    from = prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
  }
}
