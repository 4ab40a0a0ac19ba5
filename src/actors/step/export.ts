import type { ActorRow } from '../../../machines/durable/changes.ts';
import type { JsonText } from '../../../machines/json.ts';
import { richText } from '../../protocol/rich-json.ts';
import { replaceObjects } from '../../util/containers.ts';
import type { TimerRecord } from '../model/record.ts';
import type { Actor } from '../model/xstate-internals.ts';
import * as xstate from '../model/xstate-internals.ts';
import type { LiveActor } from './live-actor.ts';
import { load } from './restore.ts';

/**
 * Returns a stored actor as the JSON of an `ExportedActor`, after its migrations. It uses up `live`. XState's own
 * `getPersistedSnapshot` would fail on a cycle, and would not mark the refs to other durable actors.
 * @throws Error if the current code cannot read the actor
 */
export function exportActor(live: LiveActor, row: ActorRow): JsonText {
  try {
    load(live, row);
    // XState does not list a child that another one with the same id has replaced, so its timers have no place.
    const isListed = (key: string | undefined) => findSlots(live.findActor(key)) !== null;
    const pending = live.timers.filter(
      ({ from, to }) => isListed(from) && (to?.[0] !== live.name || isListed(to[1])),
    );
    const timers = [...pending.map((timer) => persistTimer(live, timer)), ...listFired(live, live.root, [])];
    const exported = { snapshot: persist(live, live.root), timers };
    return richText(replaceObjects(exported, (one) => persistRef(live, one)));
  } finally {
    live.phase = 'discarded';
  }
}

function persist(live: LiveActor, actor: Actor): object {
  const snapshot = xstate.snapshotOf(actor);
  if (xstate.machineOf(actor.logic) === null)
    return omitUndefined({ ...actor.logic.getPersistedSnapshot(snapshot as never), $lost: undefined });
  // The copy lacks the fields that could not be stored, whose getters throw.
  const { status, value, context, output, error }: xstate.Snapshot = { ...snapshot };
  const history = Object.entries(xstate.saveHistory(snapshot) ?? {});
  const children = listChildren(actor).map(([slot, child]) => {
    const own = persist(live, child);
    const { systemId, isSynced } = xstate.linksOf(child);
    return [slot, omitUndefined({ snapshot: own, src: child.src, systemId, syncSnapshot: isSynced })];
  });
  return omitUndefined({
    status,
    value,
    context,
    output,
    error,
    historyValue: Object.fromEntries(history.map(([name, ids]) => [name, ids.map((id) => ({ id }))])),
    children: Object.fromEntries(children),
  });
}

function persistTimer(live: LiveActor, timer: TimerRecord): object {
  const { dueMs, id, from, to, isShadowed } = timer;
  const event = live.eventOf(timer);
  const isAfter = id === event.type && id.startsWith('xstate.after.');
  const child = findSlots(live.findActor(from)) ?? [];
  return omitUndefined({
    event: isAfter ? id : event,
    due: dueMs,
    id: isAfter || isShadowed ? undefined : id,
    child: child.length === 0 ? undefined : child,
    to: to && live.refOf(to),
  });
}

/** Lists the active `after`s without a timer. An import would otherwise start them again. */
function listFired(live: LiveActor, actor: Actor, child: readonly string[]): readonly object[] {
  const snapshot = xstate.snapshotOf(actor);
  if (snapshot.status !== 'active') return [];
  const key = live.keyOf(actor);
  const own = [...xstate.listAfters(snapshot)]
    .filter((event) => !live.timers.some(({ id, from }) => id === event && from === key))
    .map((event) => ({ event, due: null, ...(child.length > 0 && { child }) }));
  const inner = listChildren(actor).flatMap(([slot, one]) => listFired(live, one, [...child, slot]));
  return [...own, ...inner];
}

/** Replaces a ref with XState's marker, or with null if its actor is a child that the snapshot no longer lists. */
function persistRef(live: LiveActor, value: object): unknown {
  const address = live.addressOf(value);
  if (address === undefined) return value;
  const [name, child] = address;
  if (name !== live.name || child === undefined) return omitUndefined({ xstate$$type: 1, id: name, child });
  const id = findSlots(live.findActor(child))?.at(-1);
  return id === undefined ? null : { xstate$$type: 1, id };
}

/** Returns the keys of `children` that lead from the root to an actor, or null if none do. */
function findSlots(actor: Actor | undefined): readonly string[] | null {
  if (actor === undefined) return null;
  const parent = xstate.parentOf(actor);
  if (parent === undefined) return [];
  // XState lists the result of a `spawnChild` without an id as "undefined".
  const slot = [actor.id, 'undefined'].find((one) => xstate.childrenOf(parent)[one] === actor);
  const above = findSlots(parent);
  return slot === undefined || above === null ? null : [...above, slot];
}

function listChildren(actor: Actor): readonly (readonly [slot: string, Actor])[] {
  return Object.entries(xstate.childrenOf(actor)).flatMap(([slot, child]) =>
    child === undefined ? [] : [[slot, child] as const],
  );
}

function omitUndefined(fields: object): object {
  return Object.fromEntries(Object.entries(fields).filter(([, field]) => field !== undefined));
}
