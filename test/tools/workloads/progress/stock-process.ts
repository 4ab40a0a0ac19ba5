import {
  type AnyActorRef,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  createActor,
} from 'xstate';

/** A node or a client for the reference: a stock XState actor that is replayed from its start for each new step. */

export type Sent = { readonly src: string; readonly dest: string; readonly body: AnyEventObject };
/** An event, or the name of a timer. */
type Input = AnyEventObject | string;
type Origin = {
  readonly machine: AnyStateMachine;
  readonly input: { readonly id: string };
  readonly calls: number;
};

/** A process after a step, with what that step did. Equal keys mean equal behaviour. */
export type Process = {
  readonly key: string;
  readonly origin: Origin;
  readonly inputs: readonly Input[];
  readonly snapshot: AnyMachineSnapshot;
  readonly calls: number;
  readonly sent: readonly Sent[];
  /** The delays of the timers that the step has started; null for one that has ended. */
  readonly timers: ReadonlyMap<string, number | null>;
  readonly completion: AnyEventObject | null;
};

function describe({
  value,
  context,
  children = {},
  input,
}: AnyMachineSnapshot & { input?: unknown }): unknown {
  const living = Object.entries<AnyActorRef>(children).filter(
    ([, child]) => child.getSnapshot().status === 'active',
  );
  return [value, context, input, living.map(([id, child]) => [id, describe(child.getSnapshot())])];
}

export function replay(origin: Origin, inputs: readonly Input[]): Process {
  const { id } = origin.input;
  const running = new Map<string, { from: AnyActorRef; to: AnyActorRef; event: AnyEventObject }>();
  const callers = new Map<number, AnyActorRef>();
  let { calls } = origin;
  let step = {
    sent: [] as Sent[],
    timers: new Map<string, number | null>(),
    completion: null as Process['completion'],
  };
  const stop = (name: string) => running.delete(name) && step.timers.set(name, null);
  const root = createActor(origin.machine, {
    id: 'root',
    input: origin.input,
    inspect(inspected) {
      if (inspected.type !== '@xstate.actor') return;
      const actor = inspected.actorRef as AnyActorRef;
      actor.on('send', ({ dest, body }) => step.sent.push({ src: id, dest, body }));
      actor.on('actorum.call', ({ dest, body }) => {
        calls += 1;
        callers.set(calls, actor);
        step.sent.push({ src: id, dest, body: { ...body, msg_id: calls } });
      });
      actor.on('actorum.complete', ({ body }) => {
        step.completion = body;
      });
    },
  });
  root.system.scheduler = {
    schedule(from, to, event, delay, timer) {
      running.set(`${from.id} ${timer}`, { from, to, event });
      step.timers.set(`${from.id} ${timer}`, delay);
    },
    cancel: (from, timer) => stop(`${from.id} ${timer}`),
    cancelAll(actor) {
      for (const [name, { from }] of running) if (from === actor) stop(name);
    },
  };
  root.start();
  const isWaiting = (call: number) => callers.get(call)?.getSnapshot().status === 'active';
  for (const input of inputs) {
    step = { sent: [], timers: new Map(), completion: null };
    if (typeof input === 'string') {
      const { to, event } = running.get(input)!;
      stop(input);
      to.send(event);
    } else if (isWaiting(input.in_reply_to))
      callers.get(input.in_reply_to)!.send({ type: 'actorum.reply', body: input });
    else root.send(input);
  }
  const snapshot = root.getSnapshot();
  if (snapshot.status === 'error') throw snapshot.error;
  return { ...step, origin, inputs, snapshot, calls, key: JSON.stringify([id, describe(snapshot), calls]) };
}
