import * as v from 'valibot';
import type { AnyActorLogic, AnyStateMachine, AnyStateNode } from 'xstate';
import { fromJson, type JsonText } from '../../../../machines/util/index.ts';
import { define, isPrimitive, replaceObjects } from '../../../core/util/index.ts';
import { isInlineSrc, isInternal, REJECTED } from '../../../core/xstate/events.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import { knowsEvent } from '../model/actor-types.ts';
import { type MachineRecord, splitName } from '../model/record.ts';
import type { Issue } from '../model/schemas.ts';
import { describeError, Unstorable } from '../model/values.ts';
import type { Actor, ChartInvocation, Snapshot } from '../model/xstate.ts';
import * as xstate from '../model/xstate.ts';
import { EXACT_VALUES_SCHEMA, restoreNonJsonValues } from './exact-values.ts';
import { EXPORT_VERSION } from './export.ts';
import type { LiveActor } from './live-actor.ts';
import { checkValue, markLost, restore, startStateWork } from './restore.ts';
import { save } from './save.ts';

/**
 * This file builds an actor from XState's persisted snapshot (see `ImportedActor`). XState's own restore is too lenient
 * for that: it silently drops the children, refs and history states that it cannot find.
 */

type Path = Issue['path'];

const OBJECT_SCHEMA = v.custom<{ readonly [name: string]: unknown }>(
  (value) => typeof value === 'object' && value !== null && !Array.isArray(value),
  'it must be an object',
);
/** A path from the root: keys of `children`, and positions in `actorum.unlisted`. */
const ACTOR_PATH_SCHEMA = v.array(v.union([v.string(), v.number()]));
const TIMER_SCHEMA = v.strictObject({
  event: v.union([v.string(), v.looseObject({ type: v.string() })]),
  due: v.nullable(v.pipe(v.number('it must be a time in Unix milliseconds'), v.minValue(0), v.finite())),
  id: v.optional(v.string()),
  child: v.optional(ACTOR_PATH_SCHEMA, []),
  isShadowed: v.optional(v.literal(true)),
  to: v.optional(v.unknown()),
});
export const IMPORT_SCHEMA = v.strictObject(
  {
    snapshot: OBJECT_SCHEMA,
    timers: v.optional(v.array(TIMER_SCHEMA), []),
    promises: v.optional(v.picklist(['restart', 'fail'])),
  },
  'the fields are snapshot, timers and promises',
);
/** XState's own snapshots have no version. */
const VERSIONED_SCHEMA = v.object({
  snapshot: v.object({
    actorum: v.object({ exportVersion: v.optional(v.unknown()), values: v.optional(OBJECT_SCHEMA) }),
  }),
});
const STATUS_SCHEMA = v.object({ status: v.picklist(['active', 'done', 'error', 'stopped']) });
const CHILDREN_SCHEMA = v.object({
  children: v.optional(OBJECT_SCHEMA, {}),
  actorum: v.optional(
    v.object({
      version: v.optional(v.string()),
      order: v.optional(v.array(v.string())),
      unlisted: v.optional(v.array(OBJECT_SCHEMA), []),
      /** The ids of the active `invoke`s that have no child. */
      stopped: v.optional(v.array(v.string()), []),
      values: v.optional(EXACT_VALUES_SCHEMA),
    }),
    {},
  ),
});
const MACHINE_SCHEMA = v.object({
  value: v.union([v.string(), OBJECT_SCHEMA]),
  context: OBJECT_SCHEMA,
  historyValue: v.nullish(v.record(v.string(), v.array(v.object({ id: v.string() }))), {}),
});
const CHILD_SCHEMA = v.object({
  snapshot: OBJECT_SCHEMA,
  src: v.string('it must be a name from setup({ actors })'),
  systemId: v.nullish(v.string()),
  syncSnapshot: v.nullish(v.boolean()),
  actorum: v.optional(
    v.partial(
      v.object({
        id: v.string(),
        isRunning: v.boolean(),
        isUnread: v.boolean(),
        /** The fields of the snapshot that could not be stored, each with the reason. */
        lost: v.record(v.picklist(['output', 'error', 'input', 'context']), v.string()),
      }),
    ),
    {},
  ),
});
const REF_SCHEMA = v.object({
  xstate$$type: v.literal(1),
  id: v.string(),
  /** Null for a child that no longer exists. */
  path: v.nullish(ACTOR_PATH_SCHEMA),
  /** Whether `id` names another durable actor, and `child` one of its children. */
  isDurable: v.optional(v.boolean()),
  child: v.optional(v.string()),
});
const GENERATED_ID = /^x:(\d{1,15})$/;

/** Thrown if a part of an imported snapshot does not fit the machine. */
export class SnapshotMismatch extends Unstorable {
  readonly issue: Issue;

  constructor(path: Path, message: string) {
    super(`${path.join('.')}: ${message}`);
    this.issue = { path, message };
  }
}

/** Begins the `state` of an import that `packImport` has converted. No text of the codec begins with it. */
const PACKED_PREFIX = 'row\n';

export function isPacked(state: string): boolean {
  return state.startsWith(PACKED_PREFIX);
}

/**
 * Gives a new in-memory actor an imported state. No action runs, unless the caller lets open promises fail.
 * @param state an encoded `ImportedActor`, or the result of `packImport`
 */
export function importActor(live: LiveActor, state: string): void {
  const failing = live.runAs('runtime', () =>
    isPacked(state) ? unpackImport(live, state) : new Importer(live).build(live.types.codec.decode(state)),
  );
  for (const promise of failing) {
    const error = new Error(`the promise "${promise.id}" was open when its actor was imported`);
    const event = { type: REJECTED, data: Object.assign(error, { name: 'ImportError' }) };
    if (xstate.isRunning(promise)) live.deliver([live.name, promise.sessionId], event);
  }
}

/**
 * Checks an `ImportedActor`. It runs no action, and `live` cannot be used afterwards.
 * @throws SnapshotMismatch for the first part that does not fit the machine
 */
export function checkImport(live: LiveActor, body: unknown): void {
  try {
    new Importer(live).build(body);
  } finally {
    live.phase = 'discarded';
  }
}

/**
 * Like `checkImport`, but returns the actor as a row. A snapshot can be many times as long as its row, and only the row
 * is sure to fit in a message between nodes. The keys of timers and children come from the token of `live`.
 * @throws Unstorable if the actor is too large
 */
export function packImport(live: LiveActor, body: unknown): string {
  try {
    const failing = new Importer(live).build(body).map(({ sessionId }) => sessionId);
    const { view, details, ...rest } = save(live);
    // Keep the two long texts outside the JSON, where they would be escaped a second time.
    return PACKED_PREFIX + [JSON.stringify({ failing, rest }), view, details].join('\n');
  } finally {
    live.phase = 'discarded';
  }
}

/** Loads the result of `packImport`, and returns the open promises that must fail. */
function unpackImport(live: LiveActor, state: string): readonly Actor[] {
  const [head = '', view, ...details] = state.slice(PACKED_PREFIX.length).split('\n') as [
    head: string,
    view: JsonText,
    ...details: string[],
  ];
  const { failing, rest } = fromJson(head) as {
    readonly failing: readonly string[];
    readonly rest: Omit<ActorRow, 'view' | 'details'>;
  };
  if (restore(live, { ...rest, view, details: details.join('\n') }).hasChanged)
    throw new Unstorable('the node that has read the snapshot runs other code; import it after the deploy');
  live.restartInvocations(0);
  return failing.map((key) => live.findActor(key)!);
}

/** The root or a descendant, with its persisted snapshot and the path of that in the request. */
type ImportNode = {
  readonly actor: Actor;
  /** Null for a finished child that the exporting code could not read. */
  readonly logic: AnyActorLogic | null;
  readonly persisted: Snapshot;
  readonly path: Path;
  readonly parent: ImportNode | null;
  readonly children: Map<string | number, ImportNode>;
  readonly isRunning: boolean;
  /** The events of its active `after`s that the request has not listed. */
  readonly unsetAfters: Set<string>;
};

class Importer {
  readonly #live: LiveActor;
  /** Parents precede their children. */
  readonly #nodes: ImportNode[] = [];
  readonly #systemIds: Set<string | undefined>;
  /** The objects within the exact values of an export. None of them stands for a ref. */
  readonly #exactObjects = new Set<object>();
  /** The fields that the original of a child could not store, and that the request has not filled in. */
  readonly #lostFields = new Map<Actor, { readonly [field: string]: string }>();
  /** The id that the root had in its former process, once a ref has shown it. */
  #rootId: string | undefined;

  constructor(live: LiveActor) {
    this.#live = live;
    this.#systemIds = new Set([live.type.systemId]);
  }

  /** Returns the open promises that must fail. */
  build(body: unknown): readonly Actor[] {
    const live = this.#live;
    checkExportVersion(body);
    const { snapshot, promises } = parse(IMPORT_SCHEMA, body, []);
    if (snapshot.status !== 'active' && snapshot.status !== 'done')
      throw new SnapshotMismatch(
        ['snapshot', 'status'],
        `it is ${JSON.stringify(snapshot.status)}; it must be "active" or "done"`,
      );
    // A ref can point to any actor, so all of them must exist before the first one gets its data.
    const root = this.#addNode(live.root, live.type.machine, snapshot, ['snapshot'], null, true);
    this.#restoreValues(root, body);
    live.phase = 'loading';
    for (const imported of this.#nodes) this.#fillSnapshot(imported);
    for (const [child, lost] of this.#lostFields) markLost(child, lost);
    const running = this.#nodes.filter(({ isRunning }) => isRunning);
    for (const { actor } of running) actor.start();
    // XState would start the finished children of an actor again, so it gets them only now.
    for (const { actor, children } of this.#nodes) {
      for (const [slot, child] of children)
        if (typeof slot === 'string') define(xstate.childrenOf(actor), slot, child.actor);
    }
    live.phase = 'stepping';

    const { timers } = parse(IMPORT_SCHEMA, body, []);
    for (const [position, timer] of timers.entries()) this.#setTimer(timer, ['timers', position]);
    for (const { actor, unsetAfters } of running)
      for (const node of xstate.activeStates(xstate.snapshotOf(actor)))
        startStateWork(live, actor, node, [...unsetAfters]);

    const openPromises = running.filter(
      ({ logic }) => logic && xstate.detectInvocationKind(logic) === 'promise',
    );
    if (openPromises[0] !== undefined && promises === undefined)
      throw new SnapshotMismatch(
        openPromises[0].path.slice(0, -1),
        'this promise is open, and may have done its work; set "promises" to "restart" to run it again, or to "fail" to reject it',
      );
    return promises === 'fail' ? openPromises.map(({ actor }) => actor) : [];
  }

  #addNode(
    actor: Actor,
    logic: ImportNode['logic'],
    given: object,
    path: Path,
    parent: ImportNode | null,
    mayRun: boolean,
  ): ImportNode {
    const isRunning = parse(STATUS_SCHEMA, given, path).status === 'active' && mayRun;
    const imported: ImportNode = {
      actor,
      logic,
      persisted: given as Snapshot,
      path,
      parent,
      children: new Map(),
      unsetAfters: new Set(),
      isRunning,
    };
    this.#nodes.push(imported);
    if (!isRunning) xstate.markEnded(actor);
    const machine = xstate.machineOf(logic);
    if (logic !== null && machine === null) {
      if ('historyValue' in given)
        throw new SnapshotMismatch(path, `it belongs to a machine, and "${actor.src}" is none`);
      return imported;
    }
    const { children, actorum: extraFields } = parse(CHILDREN_SCHEMA, given, path);
    if (machine === null) this.#live.adoptUnread(actor, { status: 'stopped' }, extraFields);
    else this.#setState(imported, machine, extraFields);
    const invokes = isRunning ? xstate.activeInvocations(xstate.snapshotOf(actor)) : [];
    for (const [id, child] of Object.entries(children))
      this.#addChild(
        imported,
        id,
        child,
        invokes.find((invoke) => invoke.id === id),
      );
    for (const [position, child] of extraFields.unlisted.entries())
      this.#addChild(imported, position, child, undefined);
    const awaited = invokes.find(
      ({ id, config }) =>
        config.onDone !== undefined && !imported.children.has(id) && !extraFields.stopped.includes(id),
    );
    if (awaited !== undefined)
      throw new SnapshotMismatch(
        [...path, 'children', awaited.id],
        `the state waits for this child; add it, such as {"src": "${awaited.src}", "snapshot": {"status": "active", "input": …}}`,
      );
    return imported;
  }

  #setState(imported: ImportNode, machine: AnyStateMachine, { version, order }: MachineRecord): void {
    const { actor, logic, persisted, path } = imported;
    const currentVersion = this.#live.versionOf(actor, machine);
    if (version !== undefined && version !== currentVersion)
      throw new SnapshotMismatch(
        [...path, 'actorum', 'version'],
        `it is "${version}", but this code has "${currentVersion}", and an import runs no migration; export the actor with this code`,
      );
    const { value, historyValue } = parse(MACHINE_SCHEMA, persisted, path);
    const resolved = resolveState(machine, value, imported);
    xstate.setLogic(actor, logic!, {
      ...resolved,
      ...xstate.restoreOrder(resolved, order),
      historyValue: resolveHistory(machine, historyValue, path),
    });
    for (const event of xstate.listAfters(resolved)) imported.unsetAfters.add(event);
  }

  #addChild(
    parent: ImportNode,
    place: string | number,
    given: unknown,
    invoke: ChartInvocation | undefined,
  ): void {
    const live = this.#live;
    const path = [
      ...parent.path,
      ...(typeof place === 'string' ? ['children'] : ['actorum', 'unlisted']),
      place,
    ];
    const { snapshot, src, systemId, syncSnapshot, actorum: extraFields } = parse(CHILD_SCHEMA, given, path);
    const { id = String(place) } = extraFields;
    const isRunning = parent.isRunning && extraFields.isRunning !== false;
    const parentMachine = xstate.machineOf(parent.logic);
    const logic =
      parentMachine === null || extraFields.isUnread ? null : live.types.findLogic(parentMachine, src);
    if (logic === undefined) throw new SnapshotMismatch([...path, 'src'], `setup({ actors }) lacks "${src}"`);
    if (invoke !== undefined && invoke.src !== src)
      throw new SnapshotMismatch(
        [...path, 'src'],
        `it is "${src}", but the state invokes "${invoke.src}" under this id`,
      );
    const actor = xstate.createChild(parent.actor, undefined, { id, src });
    if (logic !== null) live.adopt(actor, logic);
    live.spawned = Math.max(live.spawned, parseGeneratedId(id) ?? 0);
    const imported = this.#addNode(
      actor,
      logic,
      snapshot,
      [...path, 'snapshot'],
      parent,
      isRunning && logic !== null,
    );
    parent.children.set(place, imported);
    const lost = Object.entries(extraFields.lost ?? {}).filter(([field]) => snapshot[field] === undefined);
    if (lost.length > 0) this.#lostFields.set(actor, Object.fromEntries(lost));
    if (extraFields.isRunning === undefined && !isRunning && snapshot.status === 'active')
      Object.assign(snapshot, { status: 'stopped' });
    if (!imported.isRunning) return;
    if (invoke === undefined && parent.isRunning && typeof place === 'string' && isInlineSrc(src))
      throw new SnapshotMismatch(
        path,
        'no active state invokes this child; remove it, or correct the state value',
      );
    const registered = invoke === undefined ? (systemId ?? undefined) : invoke.config.systemId;
    if (registered !== undefined && this.#systemIds.has(registered))
      throw new SnapshotMismatch([...path, 'systemId'], `another actor has the systemId "${registered}"`);
    this.#systemIds.add(registered);
    xstate.link(
      actor,
      registered,
      invoke === undefined ? syncSnapshot === true : invoke.config.onSnapshot !== undefined,
    );
  }

  #fillSnapshot(imported: ImportNode): void {
    const { actor, logic, persisted, path } = imported;
    if (logic !== null && xstate.machineOf(logic) === null) {
      const data = this.#reviveRefs(imported, persisted, path);
      return xstate.setLogic(actor, actor.logic, xstate.restoreSnapshot(actor, logic, data));
    }
    const { status, value, context, output, error } = persisted;
    const data = this.#reviveRefs(imported, { context, output, error }, path);
    xstate.setLogic(actor, actor.logic, {
      value,
      ...xstate.snapshotOf(actor),
      ...data,
      status,
      children: {},
    });
  }

  #restoreValues(root: ImportNode, body: unknown): void {
    const { values } = parse(CHILDREN_SCHEMA, root.persisted, root.path).actorum;
    if (values === undefined) return;
    const path = [...root.path, 'actorum', 'values'];
    try {
      const restored = restoreNonJsonValues(this.#live.types.codec, body as object, values, {
        addressOf: () => undefined,
        refOf: ([marker = '']) => this.#reviveRefs(root, fromJson(marker), path),
      });
      replaceObjects(restored, (object) => {
        this.#exactObjects.add(object);
        return object;
      });
    } catch (error) {
      throw error instanceof SnapshotMismatch ? error : new SnapshotMismatch(path, describeError(error));
    }
  }

  #reviveRefs<T>(holder: ImportNode, value: T, path: Path): T {
    return replaceObjects(value, (object) => {
      if (!('xstate$$type' in object) || this.#exactObjects.has(object) || !v.is(REF_SCHEMA, object))
        return object;
      const ref = this.#findRef(holder, object);
      if (ref !== undefined) return ref;
      throw new SnapshotMismatch(
        [...path, ...findPath(value, object)],
        object.path === undefined
          ? `no single actor of the snapshot has the id "${object.id}"; give this ref a path, replace it with null, or set its id to the TYPE/ID of a durable actor`
          : `the snapshot has no actor at the path ${JSON.stringify(object.path)}`,
      );
    });
  }

  #findNode(places: v.InferOutput<typeof ACTOR_PATH_SCHEMA>): ImportNode | undefined {
    return places.reduce((imported, place) => imported?.children.get(place), this.#nodes[0]);
  }

  #findRef(holder: ImportNode, ref: v.InferOutput<typeof REF_SCHEMA>): object | undefined {
    const live = this.#live;
    if (ref.path === null) return live.refOf([live.name, 'ended']);
    if (ref.path !== undefined) return this.#findNode(ref.path)?.actor;
    return ref.isDurable ? this.#findDurable(ref) : this.#findById(holder, ref);
  }

  #findDurable({ id, child }: v.InferOutput<typeof REF_SCHEMA>): object | undefined {
    const name = this.#live.types.resolveAddress(id);
    if (name === null) return undefined;
    return this.#live.refOf(child === undefined ? [name] : [name, child]);
  }

  /** XState writes only the id of a ref, which means a child of its holder. Any other id must be unique. */
  #findById(holder: ImportNode, ref: v.InferOutput<typeof REF_SCHEMA>): object | undefined {
    const live = this.#live;
    const { id } = ref;
    if (holder.children.has(id)) return holder.children.get(id)?.actor;
    if (id === this.#rootId) return live.root;
    const [first, second] = this.#nodes.filter(({ actor }) => actor.id === id);
    if (first !== undefined) return second === undefined ? first.actor : undefined;
    const durable = this.#findDurable(ref);
    if (durable !== undefined) return durable;
    if (holder.parent === null || this.#rootId !== undefined || !this.#mayBeRoot(id)) return undefined;
    this.#rootId = id;
    return live.root;
  }

  /**
   * Reports whether an unknown id may be that of the root, which a snapshot does not record. If XState has generated
   * the root's id, its number is lower than those of all children.
   */
  #mayBeRoot(id: string): boolean {
    const number = parseGeneratedId(id);
    if (number === undefined) return splitName(this.#live.name).includes(id);
    return this.#nodes.every(
      ({ actor }) => number < (parseGeneratedId(actor.id) ?? Number.POSITIVE_INFINITY),
    );
  }

  #setTimer(timer: v.InferOutput<typeof TIMER_SCHEMA>, path: Path): void {
    const live = this.#live;
    const sender = this.#findNode(timer.child);
    if (sender === undefined || !(sender.isRunning || timer.isShadowed))
      throw new SnapshotMismatch([...path, 'child'], `no actor runs at ${JSON.stringify(timer.child)}`);
    const { actor } = sender;
    const given = this.#reviveRefs(sender, { event: timer.event, to: timer.to }, path);
    const event = typeof given.event === 'string' ? { type: given.event } : given.event;
    const target = (given.to ?? actor) as Actor;
    if (timer.to !== undefined) parse(REF_SCHEMA, timer.to, [...path, 'to']);
    const isDeclared = isInternal(event.type);
    const machine = xstate.machineOf(target.logic);
    if (isDeclared) {
      if (target !== actor || !sender.unsetAfters.delete(event.type))
        throw new SnapshotMismatch(
          [...path, 'event'],
          `it is "${event.type}"; the active timers without a deadline are ${JSON.stringify([...sender.unsetAfters])}`,
        );
    } else if (typeof timer.event === 'string' && machine !== null && !knowsEvent(machine, event.type))
      throw new SnapshotMismatch([...path, 'event'], `the machine ${machine.id} does not know ${event.type}`);
    const { due: dueMs, isShadowed } = timer;
    const id = isDeclared ? event.type : timer.id;
    if (dueMs !== null)
      live.scheduleAt(actor, target, event, { dueMs, id, ...(isShadowed && { isShadowed }) });
  }
}

/** This precedes all other checks, which could only name some field that another version lacks. */
function checkExportVersion(body: unknown): void {
  if (!v.is(VERSIONED_SCHEMA, body)) return;
  const { exportVersion = EXPORT_VERSION, values } = body.snapshot.actorum;
  if (exportVersion !== EXPORT_VERSION)
    throw new SnapshotMismatch(
      ['snapshot', 'actorum', 'exportVersion'],
      `it is ${JSON.stringify(exportVersion)}, and this release reads up to ${EXPORT_VERSION}; upgrade actorum on the nodes`,
    );
  if (values !== undefined && 'text' in values)
    throw new SnapshotMismatch(
      ['snapshot', 'actorum', 'values'],
      'it is older than version 1 of exports; delete this field, and import the rest, with the values that the snapshot shows (docs/reference/upgrades.md#backups-and-exports)',
    );
}

function parse<Schema extends v.GenericSchema>(
  schema: Schema,
  value: unknown,
  path: Path,
): v.InferOutput<Schema> {
  const result = v.safeParse(schema, value, { abortEarly: true });
  if (result.success) return result.output;
  const [{ path: inner = [], message, input }] = result.issues;
  throw new SnapshotMismatch(
    [...path, ...inner.map(({ key }) => key as string)],
    input === undefined ? 'it is missing' : message,
  );
}

function resolveState(machine: AnyStateMachine, value: unknown, { path, persisted }: ImportNode): Snapshot {
  let resolved: Snapshot;
  try {
    const checked = checkValue(xstate.outlineOf(machine).root, value);
    resolved = xstate.resolveValue(machine, checked) as unknown as Snapshot;
  } catch (error) {
    throw new SnapshotMismatch([...path, 'value'], describeError(error));
  }
  if (['active', 'done'].includes(persisted.status) && persisted.status !== resolved.status)
    throw new SnapshotMismatch(
      [...path, 'status'],
      `it is "${persisted.status}", but in this state the machine is "${resolved.status}"`,
    );
  return resolved;
}

function resolveHistory(
  machine: AnyStateMachine,
  given: v.InferOutput<typeof MACHINE_SCHEMA>['historyValue'],
  parentPath: Path,
): object {
  const entries = Object.entries(given).map(([id, states]) => {
    const path = [...parentPath, 'historyValue', id];
    const history = xstate.nodesById(machine).get(id);
    if (history?.type !== 'history')
      throw new SnapshotMismatch(path, `the machine ${machine.id} has no such history state`);
    const isWithin = (node?: AnyStateNode): boolean =>
      node !== undefined && (node.parent === history.parent || isWithin(node.parent));
    const nodes = states.map((state, position) => {
      const node = xstate.nodesById(machine).get(state.id);
      if (isWithin(node) && node?.type !== 'history') return node;
      throw new SnapshotMismatch([...path, position], `${history.parent?.id} has no state "${state.id}"`);
    });
    return [id, nodes];
  });
  return Object.fromEntries(entries);
}

function parseGeneratedId(id: string): number | undefined {
  const digits = GENERATED_ID.exec(id)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/** Returns the field names that lead from `root` to `target`. The path is empty if only a map or a set leads there. */
function findPath(root: unknown, target: object): Path {
  const paths = new Map<unknown, Path>([[root, []]]);
  for (const [value, path] of paths) {
    if (value === target) return path;
    for (const [name, field] of Object.entries(value as object))
      if (!isPrimitive(field) && !paths.has(field)) paths.set(field, [...path, name]);
  }
  return [];
}
