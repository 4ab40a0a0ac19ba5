import {
  type AnyActor,
  type AnyActorLogic,
  type AnyEventObject,
  type AnyStateMachine,
  createActor,
  fromTransition,
} from 'xstate';
import { roleOf } from '../../core/maelstrom/protocol/roles.ts';
import { parentOf, post, snapshotOf } from '../../core/xstate/actors.ts';
import { Host, type HostPolicy } from '../../core/xstate/host.ts';
import { END, isStub, toChild, toControlled } from '../paths/children.ts';
import type { SearchModel } from '../paths/model.ts';
import { createStepRecord, listOwn } from '../paths/pending.ts';
import { type Calls, RPC } from './calls.ts';
import { LocalSession } from './local-session.ts';
import type { AnyHarness } from './options.ts';
import type { Session } from './session.ts';
import type { TestRun } from './test-run.ts';
import type { VirtualTime } from './virtual-time.ts';

/** A machine as the implementation. It runs with its actions and its child machines, and all its other actors are stubs. */
export function createActorSession(
  model: SearchModel,
  harness: AnyHarness,
  run: TestRun,
  calls: Calls,
  input: unknown,
): Session {
  const record = createStepRecord();
  let root: AnyActor | undefined;
  const host = new Host({
    ...createScheduler((delayMs, fire) => session.time.startTimer(delayMs, fire)),
    onCreate(actor) {
      if (parentOf(actor) === undefined) return;
      if (root === undefined) root = actor;
      else actor.logic = toEndable(actor.logic);
    },
    onStart(actor) {
      if (parentOf(actor) !== root) return;
      const logic = Object.getPrototypeOf(Object.getPrototypeOf(actor.logic));
      const end = (status: string, field: string) => (value: unknown) =>
        post(actor, { type: END, status, result: { [field]: value } });
      const name = logic.id === 'rpc' ? RPC : toChild(actor).name;
      if (isStub(logic)) calls.use(name);
      calls
        .start(name, actor.options.input, !isStub(logic))
        .then(end('done', 'output'), end('error', 'error'));
    },
    onEmit(actor, event) {
      record.emitted.push({ event, id: actor.id, owner: actor === root ? undefined : actor.id });
    },
    onEvent: (_target, event) => event,
    onMicrostep() {},
    onSnapshot() {},
    runAction: (_actor, action, execute) => execute(action),
  });
  const start = () => {
    // The parent is never started. It lets the machine use `sendParent`, and keeps XState from throwing its error later.
    const parent = host.createRoot(
      createActor,
      fromTransition(() => null, null),
    );
    return createActor(chooseMachine(harness, input), { input, parent }).start();
  };
  const send = (_app: unknown, event: AnyEventObject) => post(root!, event);
  const read = () => root!.getSnapshot().value;
  const session: LocalSession = new LocalSession({ send, read, ...harness, start }, run, calls);
  const wait = session.wait.bind(session);
  return Object.assign(session, {
    async wait(waitMs: number) {
      await wait(waitMs);
      if (snapshotOf(root!).status === 'error') throw snapshotOf(root!).error;
    },
    takeEmitted: () => (model.listEmitted ?? listOwn)({ ...record, emitted: record.emitted.splice(0) }),
  });
}

function chooseMachine({ implementation }: AnyHarness, input: unknown): AnyStateMachine {
  if ('root' in implementation!) return implementation;
  const { roles, client } = implementation!;
  const { id, nodes } = input as { id: string; nodes: string[] };
  return client && !nodes.includes(id) ? client : roleOf(roles, nodes, id).node;
}

/** A logic whose end, with its output or its error, comes from the test. */
function toEndable(logic: AnyActorLogic): AnyActorLogic {
  const controlled = toControlled(logic);
  const transition: AnyActorLogic['transition'] = (snapshot, event: AnyEventObject, scope) => {
    const next = controlled.transition(snapshot, event, scope);
    return event.type === END ? { ...next, ...event.result } : next;
  };
  return Object.assign(Object.create(controlled), { transition });
}

/** XState's own scheduler would draw random ids, and so take numbers that are meant for the machine. */
function createScheduler(
  startTimer: VirtualTime['startTimer'],
): Pick<HostPolicy, 'schedule' | 'cancel' | 'onEnd'> {
  const cancellers = new Map<AnyActor, Map<unknown, () => void>>();
  return {
    schedule(source, target, event, delayMs, id) {
      const own = cancellers.getOrInsert(source, new Map());
      const key = id ?? Symbol();
      const fire = () => {
        own.delete(key);
        post(target, event);
      };
      own.set(key, startTimer(delayMs, fire));
    },
    cancel: (source, id) => cancellers.get(source)?.get(id)?.(),
    onEnd(actor) {
      for (const cancel of cancellers.get(actor)?.values() ?? []) cancel();
    },
  };
}
