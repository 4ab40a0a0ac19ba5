import { canonical, type Json } from '../../../../machines/util/index.ts';
import { hash } from '../../../core/util/index.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import type { ActorView } from '../../wire/operations.ts';
import { MAX_SHARED, shareData } from '../model/child-data.ts';
import { describeSpawns, describeState } from '../model/declarations.ts';
import type { Indexed } from '../model/indexes.ts';
import {
  buildRow,
  type ChildRecord,
  type Declaration,
  type DelayedEvents,
  type Details,
  encodeView,
  type TimerRecord,
} from '../model/record.ts';
import type { Fields } from '../model/value-forms.ts';
import { isLongerThan, type Refs, TooLong, Unstorable } from '../model/values.ts';
import type { Actor } from '../model/xstate.ts';
import * as xstate from '../model/xstate.ts';
import { type LiveActor, type LiveChild, MAX_PARTS, TOO_MANY_PARTS } from './live-actor.ts';

/**
 * This file converts an in-memory actor to a row; `restore.ts` does the reverse. XState's persisted snapshots are not
 * sufficient: they omit timers, lose all refs except those to direct children, and drop children whose logic is missing.
 */

/**
 * The maximum size of an actor's row, in characters. Saving a larger actor fails, because a row must fit in one message
 * between nodes, even after JSON escaping.
 */
export const MAX_ROW_LENGTH = 4_000_000;

/**
 * Serializes an in-memory actor to a row. A child that the step has not loaded keeps its stored record.
 * @param indexed the actor's indexed fields. Required if the row will be committed
 * @throws Unstorable if a value cannot be serialized or the actor is too large
 */
export function save(live: LiveActor, indexed?: Indexed): ActorRow {
  try {
    const row = live.runAs('runtime', () => new Saver(live).save(indexed));
    if (row.view.length + row.details.length <= MAX_ROW_LENGTH) return row;
  } catch (error) {
    if (!(error instanceof TooLong)) throw error;
  }
  throw new Unstorable(`its state has more than ${MAX_ROW_LENGTH} characters; split it into several actors`);
}

/** A finished child that no chain of `snapshot.children` reaches. It is stored only while something refers to it. */
type UnlistedChild = {
  readonly position: number;
  readonly stored: ChildRecord | undefined;
  /** The keys of the finished children that it lists itself. */
  readonly listed: string[];
};

class Saver {
  readonly #live: LiveActor;
  readonly #isActive: boolean;
  readonly #timers: readonly TimerRecord[];
  #timerKeys: ReadonlySet<string> | undefined;
  /** The declarations of the child machines that were serialized, by their hashes. */
  #declarations: Map<number, readonly Declaration[]> | undefined;

  constructor(live: LiveActor) {
    this.#live = live;
    this.#isActive = xstate.snapshotOf(live.root).status === 'active';
    this.#timers = live.timers.pending.filter(({ to, from }) => {
      if (to === undefined) return this.#isRunning(from);
      return this.#isRunning(to[0] === live.name ? to[1] : undefined);
    });
  }

  save(indexed: Indexed | undefined): ActorRow {
    const { root, types, type, name, spawned, spelling } = this.#live;
    const snapshot = xstate.snapshotOf(root);
    const timers = this.#timers;
    const referenced: string[] = [];
    const delayed = this.#listDelayedEvents(root);
    const pathOf = (path: string) => describePath(path, delayed);
    const { view, events } = encodeView(
      types.codec,
      snapshot,
      delayed,
      pathOf,
      this.#collectRefs(referenced),
      this.#live.contextCache,
    );
    const children = shareData(this.#saveChildren(referenced), view, this.#live.stored?.source ?? null);
    const parts = timers.length + children.length;
    if (parts > MAX_PARTS) throw new Unstorable(TOO_MANY_PARTS);
    const details: Details = {
      version: type.version || undefined,
      code: parts === 0 ? undefined : types.fingerprint,
      history: xstate.saveHistory(snapshot),
      order: xstate.saveOrder(snapshot),
      declared: parts === 0 ? undefined : listDeclarations(root),
      declarations: this.#selectDeclarations(children),
      children: children.length === 0 ? undefined : children,
      timers: timers.length === 0 ? undefined : timers,
      spawned: spawned || undefined,
      events,
      spelling: this.#isActive ? spelling : undefined,
    };
    const status = snapshot.status as ActorView['status'];
    return buildRow({ view, value: canonical(snapshot.value as Json), status, ...indexed }, details, name);
  }

  /** Reports whether the child with this key, or the root, still runs. It loads no child. */
  #isRunning(key: string | undefined): boolean {
    if (!this.#isActive) return false;
    const { root, children, stored } = this.#live;
    if (key === undefined) return xstate.isRunning(root);
    const child = children.get(key);
    return child === undefined ? stored?.index.get(key)?.hasEnded === false : xstate.isRunning(child.actor);
  }

  /** @param referenced the keys of the children that the root's data refers to */
  #saveChildren(referenced: readonly string[]): readonly ChildRecord[] {
    const { stored, children } = this.#live;
    if (children.size === 0 && !stored?.index.all.length) return [];
    const records: (ChildRecord | undefined)[] = [];
    const unlisted = new Map<string, UnlistedChild>();
    const add = (
      place: Pick<ChildRecord, 'key' | 'parent' | 'slot' | 'hasEnded'>,
      unchanged?: ChildRecord,
    ) => {
      const { key, parent, slot, hasEnded } = place;
      const unlistedParent = parent === undefined ? undefined : unlisted.get(parent);
      if (!hasEnded || (slot !== undefined && unlistedParent === undefined)) {
        records.push(unchanged ?? this.#saveChild(key));
        return;
      }
      if (slot !== undefined) unlistedParent?.listed.push(key);
      unlisted.set(key, { position: records.length, stored: unchanged, listed: [] });
      records.push(undefined);
    };
    const addChanged = (key: string) => {
      const parent = this.#live.keyOf(xstate.parentOf(this.#live.findActor(key)!));
      add({ key, parent, slot: this.#findSlot(key), hasEnded: !this.#isRunning(key) });
    };
    const rootSlots = this.#listSlots(undefined);
    for (const record of stored?.index.all ?? []) {
      const { key, parent, slot } = record;
      const slots = parent === undefined ? rootSlots : this.#listSlots(parent);
      const keepsSlot = slot === undefined || slots === 'unchanged' || slots[slot]?.sessionId === key;
      if (this.#isActive && keepsSlot && !children.has(key)) add(record, record);
      else addChanged(key);
    }
    for (const [key, { record }] of children) if (record === undefined) addChanged(key);
    if (unlisted.size === 0) return records as ChildRecord[];
    this.#addReferenced(records, unlisted, referenced);
    return records.filter((record) => record !== undefined);
  }

  /** Fills in the records of the unlisted children that a ref, a timer or a stored child of theirs still needs. */
  #addReferenced(
    records: (ChildRecord | undefined)[],
    unlisted: Map<string, UnlistedChild>,
    referenced: readonly string[],
  ): void {
    const kept = records.filter((record) => record !== undefined);
    const keep = (key: string | undefined) => {
      const child = key === undefined ? undefined : unlisted.get(key);
      if (key === undefined || child === undefined) return;
      unlisted.delete(key);
      const record = child.stored ?? this.#saveChild(key);
      records[child.position] = record;
      kept.push(record);
      child.listed.forEach(keep);
    };
    referenced.forEach(keep);
    for (const { from } of this.#timers) keep(from);
    for (const { parent, refs } of kept) {
      keep(parent);
      refs?.forEach(keep);
    }
  }

  /** Returns the `snapshot.children` of a parent, unless the step has left them as they were stored. */
  #listSlots(parent: string | undefined): xstate.Slots | 'unchanged' {
    if (!this.#isActive) return {};
    const { root, children, stored } = this.#live;
    const actor = parent === undefined ? root : children.get(parent)?.actor;
    if (actor === undefined) return 'unchanged';
    const slots = xstate.childrenOf(actor);
    return stored?.isUnchanged(slots) ? 'unchanged' : slots;
  }

  #findSlot(key: string): string | undefined {
    const live = this.#live;
    const child = live.findActor(key)!;
    const slots = this.#listSlots(live.keyOf(xstate.parentOf(child)));
    if (slots === 'unchanged') return live.loadChild(key)?.record?.slot;
    // XState lists a child of `spawnChild` that has no id under the name "undefined".
    return [child.id, 'undefined'].find((slot) => slots[slot] === child);
  }

  #saveChild(key: string): ChildRecord {
    const live = this.#live;
    const child = live.loadChild(key)!;
    const { actor, logic, invocation, unread } = child;
    const isRunning = this.#isRunning(key);
    const parent = xstate.parentOf(actor)!;
    const snapshot = xstate.snapshotOf(actor);
    const src =
      typeof actor.src === 'string' ? actor.src : live.types.findSrc(live.machineAbove(actor), logic);
    if (src === undefined && isRunning) {
      const advice = 'add its logic to setup({ actors }), so that another node can find it';
      throw new Unstorable(`its child "${actor.id}" cannot be stored: ${advice}`);
    }
    const slot = this.#findSlot(key);
    const machine = xstate.machineOf(logic);
    const { systemId, isSynced } = xstate.linksOf(actor);
    const referenced: string[] = [];
    return {
      key,
      id: actor.id,
      src: src ?? '',
      data: this.#encodeData(child, isRunning, this.#collectRefs(referenced)),
      parent: live.keyOf(parent),
      slot,
      systemId: isRunning ? systemId : undefined,
      isInvoked: xstate.activeInvocations(xstate.snapshotOf(parent)).some(({ id }) => id === slot),
      isSynced,
      hasEnded: !isRunning,
      value: snapshot.value as Json | undefined,
      version: (machine && live.types.findVersions(machine).version) || undefined,
      history: xstate.saveHistory(snapshot),
      order: xstate.saveOrder(snapshot),
      ...unread,
      declared: machine && isRunning ? this.#addDeclarations(actor) : undefined,
      invocation: isRunning ? invocation : undefined,
      refs: referenced.length === 0 ? undefined : [...new Set(referenced)],
    };
  }

  /** Encodes the `ChildData` of a child. */
  #encodeData({ actor, logic, invocation }: LiveChild, isRunning: boolean, refs: Refs): string {
    const { codec } = this.#live.types;
    const snapshot = xstate.snapshotOf(actor);
    const all =
      xstate.machineOf(logic) === null ? logic.getPersistedSnapshot(snapshot as never) : selectData(snapshot);
    const data: Fields = {};
    for (const [name, field] of Object.entries(all ?? {}))
      if (field !== undefined && name !== '$lost') data[name] = field;
    const events = this.#listDelayedEvents(actor);
    if (events !== undefined) data.$events = events;
    const lost = Object.entries(snapshot.$lost ?? {}).filter(([name]) => data[name] === undefined);
    const encode = () => {
      if (lost.length > 0) data.$lost = Object.fromEntries(lost);
      const pathOf = (path: string) => `${describePath(path, events)} of its child "${actor.id}"`;
      return codec.encode(data, pathOf, refs, MAX_SHARED.characters);
    };
    // The parent has already received the child's results in events, and rarely reads these fields from the child.
    // So if one cannot be stored, drop it instead of failing the step. Reading a dropped field throws an error.
    const optionalFields = [
      ...(isRunning ? [] : ['output', 'error', 'input']),
      ...(invocation ? ['context'] : []),
    ];
    // Allow a margin, because the estimate measures the JSON that a value shows, which can be longer than what the
    // codec stores.
    const oversizedFields = optionalFields.filter((name) => isLongerThan(data[name], 1.5 * MAX_ROW_LENGTH));
    try {
      const text = oversizedFields.length === 0 ? encode() : null;
      if (text !== null && text.length <= MAX_ROW_LENGTH) return text;
    } catch (fault) {
      if (!(fault instanceof Unstorable)) throw fault;
    }
    for (const name of optionalFields) {
      const pathOf = (path: string) => `${name}${path} of the child "${actor.id}"`;
      try {
        if (
          oversizedFields.includes(name) ||
          codec.encode(data[name], pathOf, this.#live).length > MAX_ROW_LENGTH
        )
          throw new TooLong();
      } catch (fault) {
        if (!(fault instanceof Unstorable)) throw fault;
        const tooLong = `${pathOf('')} cannot be stored: it has more than ${MAX_ROW_LENGTH} characters`;
        lost.push([name, fault instanceof TooLong ? tooLong : fault.message]);
        delete data[name];
      }
    }
    return encode();
  }

  /** Returns the events of an actor's pending timers, except those that consist of a type. */
  #listDelayedEvents(sender: Actor): DelayedEvents | undefined {
    const events = this.#live.timers.findEvents(sender);
    if (events === undefined) return undefined;
    this.#timerKeys ??= new Set(this.#timers.map(({ key }) => key));
    const pending = Object.entries(events).filter(([key]) => this.#timerKeys?.has(key));
    return pending.length === 0 ? undefined : Object.fromEntries(pending);
  }

  /** Returns `Refs` that add the key of each child that a value refers to. */
  #collectRefs(keys: string[]): Refs {
    const live = this.#live;
    return {
      labels: live.labels,
      refOf: (address) => live.refOf(address),
      addressOf(value) {
        const address = live.addressOf(value);
        if (address?.[1] !== undefined && address[0] === live.name) keys.push(address[1]);
        return address;
      },
    };
  }

  /** Notes the declarations of a child machine, and returns their key in `Details.declarations`. */
  #addDeclarations(child: Actor): number | undefined {
    const declared = listDeclarations(child);
    if (declared === undefined) return undefined;
    const key = hash(0, JSON.stringify(declared)) | 0;
    this.#declarations ??= new Map();
    this.#declarations.set(key, declared);
    return key;
  }

  #selectDeclarations(children: readonly ChildRecord[]): Details['declarations'] {
    const stored = this.#live.stored?.details.declarations;
    if (stored === undefined && this.#declarations === undefined) return undefined;
    const used = new Set<number>();
    for (const { declared } of children) if (declared !== undefined) used.add(declared);
    const allDeclarations = [...new Map([...(stored ?? []), ...(this.#declarations ?? [])])];
    return used.size === 0
      ? undefined
      : allDeclarations.filter(([key]) => used.has(key)).sort(([a], [b]) => a - b);
  }
}

/** Returns the application data in a machine's snapshot. A field that was dropped is not enumerable, and is not read. */
function selectData(snapshot: xstate.Snapshot): Fields {
  const { status, context, output, error } = snapshot.$lost === undefined ? snapshot : { ...snapshot };
  return { status, context, output, error };
}

/** Turns a property path within the data of the root or a child into a description for error messages. */
function describePath(path: string, events: DelayedEvents | undefined): string {
  const [, key, rest = ''] = /^\.\$events\["(.*?)"\]\.?(.*)$/s.exec(path) ?? [];
  return key === undefined ? path.slice(1) : `${rest} of its delayed event ${events?.[key]?.type}`;
}

/** Lists the declarations of a machine that can have running work. They are matched to the new code after a deploy. */
function listDeclarations(actor: Actor): readonly Declaration[] | undefined {
  const declared = xstate.activeStates(xstate.snapshotOf(actor)).flatMap(describeState);
  declared.push(...describeSpawns(xstate.machineOf(actor.logic)!));
  return declared.length === 0 ? undefined : declared;
}
