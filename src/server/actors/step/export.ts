import { fromJson, type JsonText } from '../../../../machines/util/index.ts';
import { richText } from '../../../client/wire/rich-json.ts';
import { isAfter } from '../../../core/xstate/events.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import type { TimerRecord } from '../model/record.ts';
import type { Refs } from '../model/values.ts';
import type { Actor } from '../model/xstate.ts';
import * as xstate from '../model/xstate.ts';
import { listExactValues } from './exact-values.ts';
import type { LiveActor } from './live-actor.ts';
import { load } from './restore.ts';

type Fields = { [name: string]: unknown };
/** A key of a parent's `children`, or a position among the children that it does not list. */
type ChildSlot = string | number;
type ChildLists = { readonly listed: [slot: string, Actor][]; readonly unlisted: Actor[] };

/** The version of the exports that this release writes. Every later release imports them (docs/storage.md#formats). */
export const EXPORT_VERSION = 1;

/** The maximum size of an import. */
export const MAX_IMPORT_BYTES = 128 * 1024 * 1024;
/** An import may add the field `promises` to an export. */
const MAX_EXPORT_BYTES = MAX_IMPORT_BYTES - 1024;

/**
 * Returns a stored actor as the JSON of an `ExportedActor`, after its migrations. `live` cannot be used afterwards.
 * Data for which XState's format has no place goes into fields named `actorum`, which XState ignores.
 * @throws Error if the current code cannot read the actor, or if the export would be too large to import
 */
export function exportActor(live: LiveActor, row: ActorRow): JsonText {
  try {
    load(live, row);
    const text = new Exporter(live).write();
    // A UTF-16 code unit takes at most three bytes, so most exports need no count.
    if (3 * text.length <= MAX_EXPORT_BYTES || new TextEncoder().encode(text).length <= MAX_EXPORT_BYTES)
      return text;
    throw new Error(`it has more than ${MAX_EXPORT_BYTES} bytes as JSON; move it with a backup`);
  } finally {
    live.phase = 'discarded';
  }
}

class Exporter {
  readonly #live: LiveActor;
  /** The path from the root to each actor. */
  readonly #paths = new Map<Actor | undefined, readonly ChildSlot[]>();
  readonly #childLists = new Map<Actor | undefined, ChildLists>();

  constructor(live: LiveActor) {
    this.#live = live;
    this.#addActor(live.root, []);
    const stored = live.stored?.index.all.map(({ key }) => key) ?? [];
    for (const key of new Set([...stored, ...live.children.keys()])) {
      const child = live.loadChild(key)?.actor as Actor;
      const parent = xstate.parentOf(child)!;
      const { listed, unlisted } = this.#childLists.get(parent)!;
      // XState lists the result of a `spawnChild` without an id as "undefined".
      const slot = [child.id, 'undefined'].find(
        (candidate) => xstate.childrenOf(parent)[candidate] === child,
      );
      this.#addActor(child, [...(this.#paths.get(parent) ?? []), slot ?? unlisted.length]);
      if (slot === undefined) unlisted.push(child);
      else listed.push([slot, child]);
    }
  }

  write(): JsonText {
    const live = this.#live;
    const snapshot = this.#persist(live.root);
    const timers = [
      ...live.timers.pending.map((timer) => this.#persistTimer(timer)),
      ...this.#listFiredTimers(),
    ];
    const values = listExactValues(live.types.codec, { snapshot, timers }, this.#refs);
    snapshot.actorum = omitUndefined({
      exportVersion: EXPORT_VERSION,
      ...(snapshot.actorum as Fields),
      values,
    });
    return richText({ snapshot, timers });
  }

  /**
   * Gives each ref that the codec finds a `toJSON` that returns XState's marker for a ref. The codec's traversal is
   * used because it also reaches the refs within class instances.
   */
  readonly #refs: Refs = {
    refOf: () => ({}),
    addressOf: (value) => {
      const address = this.#live.addressOf(value);
      if (address === undefined) return undefined;
      const marker = JSON.stringify({ xstate$$type: 1, ...this.#describeRef(address) });
      Object.assign(value, { toJSON: () => fromJson(marker) });
      return [marker];
    },
  };

  #addActor(actor: Actor, path: readonly ChildSlot[]): void {
    this.#paths.set(actor, path);
    this.#childLists.set(actor, { listed: [], unlisted: [] });
  }

  /**
   * Returns the fields of a ref's marker. XState reads only `id`, and looks it up among the children of the ref's
   * holder. The other fields let an import find any actor.
   */
  #describeRef([name, child]: readonly string[]): Fields {
    const live = this.#live;
    if (name !== live.name) return { id: name, child, isDurable: true };
    const path = this.#paths.get(live.findActor(child)) ?? null;
    const slot = path?.at(-1);
    return { id: typeof slot === 'string' ? slot : '', path };
  }

  #persist(actor: Actor): Fields {
    const live = this.#live;
    const snapshot = xstate.snapshotOf(actor);
    const machine = xstate.machineOf(actor.logic);
    const unread = live.children.get(actor.sessionId)?.unread;
    if (machine === null && unread === undefined)
      return omitUndefined({ ...actor.logic.getPersistedSnapshot(snapshot as never), $lost: undefined });
    // The copy lacks the fields that could not be stored, whose getters throw.
    const { status, value, context, output, error }: xstate.Snapshot = { ...snapshot };
    const { listed, unlisted } = this.#childLists.get(actor)!;
    const history = Object.entries(xstate.saveHistory(snapshot) ?? {});
    const invokes = xstate.isRunning(actor) ? xstate.activeInvocations(snapshot) : [];
    const extraFields = omitUndefined({
      // An empty version is written too. Without one, an import assumes that the snapshot fits the current code.
      version: machine === null ? unread?.version : live.versionOf(actor, machine),
      order: xstate.saveOrder(snapshot),
      unlisted: unlessEmpty(unlisted.map((child) => this.#persistChild(child))),
      stopped: unlessEmpty(invokes.map(({ id }) => id).filter((id) => !xstate.childrenOf(actor)[id])),
    });
    return omitUndefined({
      status,
      // Actors in the same state share this object.
      value: structuredClone(value),
      context,
      output,
      error,
      historyValue: Object.fromEntries(history.map(([name, ids]) => [name, ids.map((id) => ({ id }))])),
      children: Object.fromEntries(listed.map(([slot, child]) => [slot, this.#persistChild(child, slot)])),
      actorum: unlessEmpty(extraFields),
    });
  }

  #persistChild(child: Actor, slot?: string): Fields {
    const snapshot = this.#persist(child);
    const { systemId, isSynced } = xstate.linksOf(child);
    const isRunning = xstate.isRunning(child);
    const isImplied =
      snapshot.status !== 'active' || (isRunning && xstate.isRunning(xstate.parentOf(child)!));
    const extraFields = omitUndefined({
      id: child.id === slot ? undefined : child.id,
      isRunning: isImplied ? undefined : isRunning,
      isUnread: this.#live.children.get(child.sessionId)?.unread && true,
      lost: xstate.snapshotOf(child).$lost,
    });
    return omitUndefined({
      snapshot,
      src: child.src,
      systemId,
      syncSnapshot: isSynced,
      actorum: unlessEmpty(extraFields),
    });
  }

  #persistTimer(timer: TimerRecord): Fields {
    const live = this.#live;
    const { dueMs, id, from, to, isShadowed } = timer;
    const event = live.eventOf(timer);
    const isDeclared = id === event.type && isAfter(id);
    return omitUndefined({
      event: isDeclared ? id : event,
      due: dueMs,
      id: isDeclared ? undefined : id,
      child: unlessEmpty([...(this.#paths.get(live.findActor(from)) ?? [])]),
      to: to && live.refOf(to),
      isShadowed,
    });
  }

  /** Lists the active `after`s without a timer. An import would otherwise start them again. */
  #listFiredTimers(actor = this.#live.root): readonly Fields[] {
    const live = this.#live;
    const key = live.keyOf(actor);
    const { listed, unlisted } = this.#childLists.get(actor)!;
    const afters = xstate.isRunning(actor) ? [...xstate.listAfters(xstate.snapshotOf(actor))] : [];
    const firedTimers = afters
      .filter((event) => !live.timers.pending.some(({ id, from }) => id === event && from === key))
      .map((event) =>
        omitUndefined({ event, due: null, child: unlessEmpty([...(this.#paths.get(actor) ?? [])]) }),
      );
    const children = [...listed.map(([, child]) => child), ...unlisted];
    return [...firedTimers, ...children.flatMap((child) => this.#listFiredTimers(child))];
  }
}

function omitUndefined(fields: object): Fields {
  return Object.fromEntries(Object.entries(fields).filter(([, field]) => field !== undefined));
}

function unlessEmpty<T extends object>(container: T): T | undefined {
  return Object.keys(container).length === 0 ? undefined : container;
}
