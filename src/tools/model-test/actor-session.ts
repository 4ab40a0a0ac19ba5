import { type AnyActor, type AnyActorLogic, type AnyEventObject, createActor, fromTransition } from 'xstate';
import { type ProtocolRole, roleOf } from '../../core/maelstrom/protocol/roles.ts';
import { formatNumber } from '../../core/util/format.ts';
import { parentOf, post, snapshotOf } from '../../core/xstate/actors.ts';
import { Host, type HostPolicy } from '../../core/xstate/host.ts';
import { END, isStub, toChild, toControlled } from '../paths/children.ts';
import type { SearchModel } from '../paths/model.ts';
import { createStepRecord, listOwn } from '../paths/pending.ts';
import { toRestartInput } from '../paths/protocol-model.ts';
import { type Calls, RPC } from './calls.ts';
import { LocalSession } from './local-session.ts';
import type { AnyHarness } from './options.ts';
import type { Session } from './session.ts';
import type { TestRun } from './test-run.ts';
import type { VirtualTime } from './virtual-time.ts';

/** More than a model may take in one step, with all its children. */
const MAX_MICROSTEPS = 50_000;

/** A machine as the implementation. It runs with its actions and its child machines, and all its other actors are stubs. */
export function createActorSession(
  model: SearchModel,
  harness: AnyHarness,
  run: TestRun,
  calls: Calls,
  firstInput: unknown,
): Session {
  let input = firstInput;
  const record = createStepRecord();
  let root: AnyActor | undefined;
  const originalLogics = new WeakMap<AnyActor, AnyActorLogic>();
  const policy: HostPolicy = {
    ...createScheduler((delayMs, fire) => session.time.startTimer(delayMs, fire)),
    onCreate(actor) {
      if (parentOf(actor) === undefined) return;
      if (root === undefined) root = actor;
      else actor.logic = toEndable(originalLogics.getOrInsert(actor, actor.logic));
    },
    onStart(actor) {
      if (parentOf(actor) !== root) return;
      const logic = originalLogics.get(actor)!;
      const end = (status: string, field: string) => (value: unknown) =>
        post(actor, { type: END, status, result: { [field]: value } });
      const name = 'id' in logic && logic.id === 'rpc' ? RPC : toChild(actor).name;
      if (isStub(logic)) calls.use(name);
      calls
        .start(name, actor.options.input, !isStub(logic))
        .then(end('done', 'output'), end('error', 'error'));
    },
    onEmit(actor, event) {
      record.emitted.push({ event, id: actor.id, owner: actor === root ? undefined : actor.id });
    },
    onEvent: (_target, event) => event,
    onMicrostep: createLoopGuard(),
    onSnapshot() {},
    runAction: (_actor, action, execute) => execute(action),
  };
  const start = () => {
    // The parent is never started. It lets the machine use `sendParent`, and keeps XState from throwing its error later.
    const parent = new Host(policy).createRoot(
      createActor,
      fromTransition(() => null, null),
    );
    return createActor(chooseRole(harness, input).node, { input, parent }).start();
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
    restart() {
      input = toRestartInput(input, chooseRole(harness, input).durable, root!.getSnapshot().context);
      root = undefined;
      session.time.timers.clear();
      return session.start();
    },
    takeEmitted: () => (model.listEmitted ?? listOwn)({ ...record, emitted: record.emitted.splice(0) }),
  });
}

function chooseRole({ implementation }: AnyHarness, input: unknown): Pick<ProtocolRole, 'node' | 'durable'> {
  if ('root' in implementation!) return { node: implementation, durable: [] };
  const { roles, client } = implementation!;
  const { id, nodes } = input as { id: string; nodes: string[] };
  return client && !nodes.includes(id) ? { node: client, durable: [] } : roleOf(roles, nodes, id);
}

/** Returns a function that throws if it is called without end. No timeout could interrupt such a loop. */
function createLoopGuard(): () => void {
  let count = 0;
  const reset = () => {
    count = 0;
  };
  return () => {
    if (count === 0) Promise.resolve().then(reset);
    if (++count > MAX_MICROSTEPS)
      throw new Error(`it takes more than ${formatNumber(MAX_MICROSTEPS)} microsteps in a row`);
  };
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
