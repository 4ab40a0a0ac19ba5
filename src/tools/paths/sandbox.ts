import {
  type AnyActor,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  createActor,
  fromTransition,
} from 'xstate';
import { asObject } from '../../core/util/containers.ts';
import { formatNumber, messageOf } from '../../core/util/format.ts';
import { parentOf, type ResolvedAction, scopeOf, setLogic, snapshotOf } from '../../core/xstate/actors.ts';
import { ACTIONS, decodeEvent, endedChildOf, STAND_INS } from '../../core/xstate/events.ts';
import { Host, type HostPolicy } from '../../core/xstate/host.ts';
import { detectInvocationKind } from '../../core/xstate/invocation-kind.ts';
import { resume } from '../../core/xstate/layout.ts';
import { activeInvocations, type ChartTransition, setupOf } from '../../core/xstate/outline.ts';
import {
  END,
  isActive,
  isStub,
  listActors,
  listAwaited,
  listChildren,
  listDescendants,
  toChild,
  toControlled,
} from './children.ts';
import { withFixedReadings } from './clock.ts';
import { MAX_MICROSTEPS } from './config.ts';
import {
  describeChildState,
  describeFieldsOf,
  describeUnprovided,
  noteMissing,
  watchFields,
} from './missing.ts';
import {
  createStepRecord,
  type NamedAction,
  type Pending,
  pendingOf,
  Scheduler,
  withPending,
} from './pending.ts';
import { findFreeSeed, recordSeed } from './seeds.ts';

export type OnMicrostep = (taken: readonly ChartTransition[], snapshot: AnyMachineSnapshot) => void;

/** What all runs of one machine share. */
export type Subject = {
  readonly machine: AnyStateMachine;
  readonly onMicrostep?: OnMicrostep | undefined;
  /** What any run has shown about the children: which events they get, which are read, and which end by themselves. */
  readonly seen: Set<string>;
  /** What the search has asked for before any run had shown it. */
  readonly doubted: Set<string>;
};

const { raise, sendTo, cancel, spawnChild, stopChild, emit } = ACTIONS;
/** The built-in actions that affect only the actors of the system. No other action is executed. */
const INTERNAL_ACTIONS = new Set<string>([raise, sendTo, cancel, spawnChild, stopChild, emit]);
/** The fields of a snapshot that show an actor's state. */
const STATE_FIELDS = new Set<unknown>(['value', 'context', 'matches', 'hasTag', 'can', 'tags', 'getMeta']);

const isUnimplemented = ({ type, params }: NamedAction) => type === spawnChild && !asObject(params).actorRef;

type Shown = [AnyActor, object][];

function show(children: Shown): void {
  for (const [child, snapshot] of children) setLogic(child, child.logic, snapshot);
}

function createStep(before: Pending, event?: AnyEventObject, input?: unknown) {
  return {
    scheduler: new Scheduler(before, event, input),
    record: createStepRecord(),
    ended: new Set(before.ended),
    /** The result with which the test ends a child. */
    result: undefined as AnyEventObject | undefined,
    /** Each snapshot of the machine, with those of its descendants. */
    snapshots: [] as { snapshot: AnyMachineSnapshot; children: Shown }[],
    counts: { own: 0, events: 0, microsteps: 0 },
    /** Whether the machine is in the status `error` only because it ignores a failure that the test has caused. */
    isUnhandled: false,
    hasChildThrown: false,
    endless: undefined as Error | undefined,
    absentId: undefined as string | undefined,
  };
}

/**
 * A started actor without side effects. Its child machines and reducers run, all other children are stubs, and no custom
 * action is executed. A step begins with a rewind to its snapshot, so all paths from one start share the actors.
 */
export class Sandbox {
  readonly #subject: Subject;
  readonly #host = new Host(this.#createPolicy());
  /** Never started. It lets the machine use `sendParent`, and keeps XState from throwing the machine's error later. */
  readonly #parent: AnyActor;
  #root!: AnyActor;
  #step = createStep(pendingOf(undefined));
  #isStepping = false;
  #hasChildren = false;
  /** The function that has restored the present state of the actors. */
  #current: unknown;
  /** The true snapshots of the children, while they show those from the middle of a step. */
  #hidden: Shown = [];

  constructor(subject: Subject) {
    this.#subject = subject;
    this.#parent = this.#host.createRoot(
      createActor,
      fromTransition(() => null, null),
    );
    const { system } = this.#parent;
    const { get, getAll } = system;
    const watch = (actor: unknown) => actor && subject.seen.add(`read ${toChild(actor as AnyActor).name}`);
    system.get = (systemId) => {
      if (!watch(get(systemId))) this.#step.absentId = String(systemId);
      return get(systemId);
    };
    system.getAll = () => {
      Object.values(getAll()).forEach(watch);
      return getAll();
    };
  }

  /** @param from the actor starts in this snapshot, with the timers and invocations of its states */
  start(input: unknown, from?: AnyMachineSnapshot, enter = resume): AnyMachineSnapshot {
    const { machine } = this.#subject;
    this.#step = createStep(pendingOf(undefined), undefined, input);
    const event = watchFields(
      { type: STAND_INS.resume },
      describeFieldsOf('the event before it', 'fromState'),
    );
    const logic: AnyStateMachine = Object.create(machine);
    if (from) logic.getInitialSnapshot = (scope) => enter(machine, from, event, scope);
    // XState's own start throws if an invocation has no implementation.
    logic.start = (snapshot) => {
      for (const child of listActors(snapshot)) if (isActive(child)) child.start();
    };
    return this.#run(undefined, () =>
      createActor(logic, { id: machine.id, input, parent: this.#parent }).start(),
    );
  }

  send(before: AnyMachineSnapshot, event: AnyEventObject): AnyMachineSnapshot {
    pendingOf(before).rewind?.();
    setLogic(this.#root, this.#root.logic, { ...before });
    const step = createStep(pendingOf(before), event);
    this.#step = step;
    const { fired } = step.scheduler;
    const id = fired ? undefined : endedChildOf(event.type);
    const child = id && listActors(before).find((one) => one.id === id && isActive(one));
    if (id !== undefined && !child) step.ended.add(id);
    return this.#run(before, () => {
      if (!child) return (fired?.target ?? this.#root).send(fired?.event ?? event);
      step.result = event;
      child.send({
        type: END,
        status: decodeEvent(event.type).kind === 'done' ? 'done' : 'error',
        result: event,
      } as AnyEventObject);
    });
  }

  /** Describes what a running child waits for, and has not got in any run. */
  listUndelivered(child: AnyActor): string[] {
    const all = listAwaited(child).map((type) => describeChildState(toChild(child).name, type));
    return all.filter((one) => !this.hasSeen(one));
  }

  /** Whether any run has shown a fact, such as `read NAME` of a child that the machine looks at, or `end NAME`. */
  hasSeen(fact: string): boolean {
    if (!this.#subject.seen.has(fact)) this.#subject.doubted.add(fact);
    return this.#subject.seen.has(fact);
  }

  /** Whether a run has shown something that the search had ruled out before. */
  get hasLearned(): boolean {
    return [...this.#subject.doubted].some((one) => this.#subject.seen.has(one));
  }

  #run(before: AnyMachineSnapshot | undefined, act: () => void): AnyMachineSnapshot {
    const step = this.#step;
    const { stamps } = pendingOf(before);
    let { seeded } = pendingOf(before);
    let seed: number | undefined;
    [this.#isStepping, this.#current] = [true, undefined];
    try {
      withFixedReadings(
        act,
        () => step.scheduler.readClock(),
        () => (seed ??= step.scheduler.seed ?? findFreeSeed(seeded, before)),
        step.record.draws,
      );
    } finally {
      this.#isStepping = false;
    }
    const after = snapshotOf(this.#root) as unknown as AnyMachineSnapshot;
    if (step.endless) throw step.endless;
    // In an application, the machine may be part of a larger system.
    if (after.status === 'error' && step.absentId !== undefined)
      noteMissing(`the actor with the systemId "${step.absentId}" (invoke it in the machine)`);
    if (after.status === 'error' && (!step.isUnhandled || step.hasChildThrown)) throw after.error;
    const restore = this.#host.checkpoint();
    const rewind = this.#toRewind(restore);
    this.#current = rewind;
    if (seed !== undefined && step.scheduler.seed === undefined)
      seeded = recordSeed(seeded, seed, before, after);
    const { timers, scheduled } = step.scheduler.finish(step.record);
    const ended = [...step.ended].filter(
      (id) =>
        !after.children[id] &&
        (id in after.children || activeInvocations(after).some((one) => one.id === id)),
    );
    const shared = {
      timers,
      scheduled,
      ended,
      seeded,
      stamps,
      sandbox: this,
      hasChildren: this.#hasChildren,
      last: step.record,
    };
    step.record.passed = step.snapshots.slice(0, -1).map(({ snapshot, children }) => {
      const showChildren = () => {
        restore();
        this.#hidden = children.map(([child]) => [child, snapshotOf(child)]);
        show(children);
      };
      return withPending(snapshot, { ...shared, rewind: this.#toRewind(showChildren) });
    });
    return withPending(after, { ...shared, rewind });
  }

  #toRewind(restore: () => void): () => void {
    const rewind = () => {
      if (this.#isStepping || this.#current === rewind) return;
      show(this.#hidden.splice(0));
      restore();
      this.#current = rewind;
    };
    return rewind;
  }

  #createPolicy(): HostPolicy {
    return {
      onCreate: (actor) => {
        if (parentOf(actor) === undefined) return;
        if (parentOf(actor) === this.#parent) this.#root = actor;
        else this.#control(actor);
      },
      onStart: (actor) => {
        if (parentOf(actor) !== this.#root) return;
        const { id, name } = toChild(actor);
        const isReplaced = (asObject(snapshotOf(this.#root).children)[id] ?? actor) !== actor;
        this.#step.record.children.push({ id, name, input: actor.options.input, isReplaced });
      },
      onEvent: (target, event) => this.#admit(target, event),
      onMicrostep: (actor, taken, snapshot) => {
        if (actor === this.#root) {
          this.#step.isUnhandled = snapshot.status === 'error';
          return this.#subject.onMicrostep?.(taken, snapshot);
        }
        if (++this.#step.counts.microsteps > MAX_MICROSTEPS)
          throw new Error(
            `child machines take more than ${formatNumber(MAX_MICROSTEPS)} microsteps in one step`,
          );
      },
      onSnapshot: (actor, snapshot) => {
        if (actor !== this.#root) return;
        this.#step.snapshots.push({
          snapshot,
          children: listDescendants(snapshot).map((one) => [one, snapshotOf(one)]),
        });
      },
      onEmit: (actor, event) =>
        this.#step.record.emitted.push({ event, owner: this.#nameOf(actor), id: actor.id }),
      onEnd: (actor) => {
        this.#step.scheduler.cancelAll(actor);
        const snapshot = snapshotOf(actor);
        if (actor === this.#root || END in snapshot) return;
        if (snapshot.status === 'done') this.#subject.seen.add(`end ${toChild(actor).name}`);
        if (snapshot.status !== 'error') return;
        // A child may throw only because it lacks a browser, an implementation or the effect of a custom action.
        this.#step.hasChildThrown = true;
        noteMissing(
          `a child "${toChild(actor).name}" that does not throw "${messageOf(snapshot.error)}" (\`machine.provide\`)`,
        );
      },
      runAction: (actor, action, execute) => {
        if (actor === this.#root) this.#record(action);
        else if (isUnimplemented(action))
          noteMissing(describeUnprovided('actor', asObject(action.params).src as string));
        if (INTERNAL_ACTIONS.has(action.type)) execute(action);
      },
      schedule: (source, target, event, delayMs, sendId) => {
        const owner = this.#nameOf(source);
        if (this.#includes(target))
          this.#step.scheduler.schedule({ source, target, owner, event, delayMs, sendId });
        else this.#step.scheduler.release(source, sendId);
      },
      cancel: (source, sendId) => this.#step.scheduler.cancel(source, sendId),
    };
  }

  #nameOf(actor: AnyActor): string | undefined {
    return actor === this.#root ? undefined : toChild(actor).name;
  }

  /** Any other actor belongs to the application. */
  #includes(actor: AnyActor): boolean {
    return actor?.system === this.#parent.system && actor !== this.#parent;
  }

  #admit(target: AnyActor, event: AnyEventObject): AnyEventObject | null {
    const step = this.#step;
    if (!this.#isStepping || step.endless || !this.#includes(target)) return null;
    const isOwn = target === this.#root;
    for (let child = target; child !== this.#root; child = parentOf(child)!)
      this.#subject.seen.add(describeChildState(toChild(child).name, event.type));
    const most = Math.min(
      (isOwn && this.#subject.machine.options?.maxIterations) || MAX_MICROSTEPS,
      MAX_MICROSTEPS,
    );
    if (step.counts[isOwn ? 'own' : 'events']++ > most)
      step.endless = new Error(
        `actors send more than ${formatNumber(most)} events in one step, such as "${event.type}"`,
      );
    // The machine gets the test's own event, which notes the reads of missing data.
    return isOwn && event.type === step.result?.type ? step.result : event;
  }

  #record({ type, params, exec }: ResolvedAction): void {
    const { record, ended } = this.#step;
    // XState reports an inline function under the name of that function.
    if (exec === undefined || exec === setupOf(this.#subject.machine).actions[type])
      record.actions.push({ type, params });
    else if (type === stopChild) record.stopped.push(params);
    else if (isUnimplemented({ type, params })) {
      const earlier = record.children.length;
      // An invocation without an implementation counts as a call, too. A macrostep may leave its state, or enter it twice.
      scopeOf(this.#root).defer(() => {
        const snapshot = this.#root.getSnapshot();
        const child = listChildren(snapshot).find(({ id }) => id === asObject(params).id);
        ended.delete(asObject(params).id as string);
        if (
          child &&
          snapshot.status === 'active' &&
          !record.children.slice(earlier).some(({ id }) => id === child.id)
        )
          record.children.push({ id: child.id, name: child.name, input: undefined });
      });
    }
  }

  /** Lets the test end a child, and notes each read of a part of its snapshot that the search does not know. */
  #control(child: AnyActor): void {
    const { logic } = child;
    this.#hasChildren = true;
    child.logic = toControlled(logic);
    const { name } = toChild(child);
    const listUnknown = (snapshot: object) => {
      if (!isStub(logic) && !(END in snapshot)) return this.listUndelivered(child);
      return ['promise', 'callback'].includes(detectInvocationKind(logic)!) ? [] : [describeChildState(name)];
    };
    const get = (snapshot: object, field: string | symbol) => {
      if (field === 'status' || field === 'output' || STATE_FIELDS.has(field))
        this.#subject.seen.add(`read ${name}`);
      if (STATE_FIELDS.has(field)) listUnknown(snapshot).forEach(noteMissing);
      const { [END]: result, status } = asObject(snapshot);
      return Reflect.get(
        result && field === (status === 'done' ? 'output' : 'error') ? result : snapshot,
        field,
      );
    };
    child.getSnapshot = () => snapshotOf(child) && new Proxy(snapshotOf(child), { get });
  }
}
