import {
  type AnyActorScope,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  and,
  assign,
  createMachine,
  emit,
  enqueueActions,
  log,
  not,
  or,
  raise,
  sendTo,
  stateIn,
} from 'xstate';
import { createScope } from './scope.ts';

/**
 * Tests whether the accelerator supports this version of XState. The version number is not enough: a patch release
 * may change how machines step, and a minor release may not. So a small machine with all supported features handles
 * the same events twice, in XState and accelerated. All snapshots, actions and function calls must be the same.
 */

type Args = { readonly context: { readonly n: number }; readonly event: { readonly type: string } };

/** The fields of XState's state nodes. A new field may hold actions or guards that the accelerator would miss. */
const NODE_FIELDS =
  'always,config,description,entry,exit,history,id,key,machine,meta,order,output,parent,path,states,tags,transitions,type';

const EVENTS = ['a', 'both', 'queue', 'fail', 'refuse', 'loop', 'finish', 'end'] as const;

/**
 * Runs the test. It takes a few milliseconds, as much as the first steps of any machine.
 *
 * @param accelerate accelerates a machine without this test
 * @returns what differs, or null if nothing does
 */
export function differenceFromXState(
  accelerate: (machine: AnyStateMachine) => AnyStateMachine,
): string | null {
  const seen: unknown[] = [];
  try {
    const machine = testMachine(seen);
    const fields = Object.keys(machine.root).filter((field) => !field.startsWith('_'));
    if (fields.sort().join() !== NODE_FIELDS) return 'its state nodes have other fields';
    const [stock, accelerated] = [stepsOf(machine, seen), stepsOf(accelerate(machine), seen)];
    const at = stock.findIndex((step, i) => step !== accelerated[i]);
    return at === -1 ? null : `it takes the event "${['xstate.init', ...EVENTS][at]}" differently`;
  } catch (error) {
    return String(error);
  }
}

/** Everything that can be observed while a machine handles the events: one text for each event. */
function stepsOf(machine: AnyStateMachine, seen: unknown[]): readonly string[] {
  const direct = createScope(machine, (event) => seen.push(['emitted', event]));
  const logger = (...args: unknown[]) => seen.push(['logged', ...args]);
  const _relay = (_from: unknown, _to: unknown, event: unknown) => seen.push(['sent', event]);
  type Action = { type: string; params: object; info: object; exec?: (info: object, params: object) => void };
  const actionExecutor = (action: Action) => {
    const { type, params, info, exec } = action;
    seen.push([type, Object.keys(params ?? {}), Object.keys(action), Object.keys(info)]);
    exec?.(info, params);
  };
  const system = { ...direct.system, _relay };
  const scope = { ...direct, logger, system, actionExecutor } as unknown as AnyActorScope;
  let snapshot: AnyMachineSnapshot | null = null;
  return [null, ...EVENTS].map((type) => {
    seen.length = 0;
    const before: AnyMachineSnapshot | null = snapshot;
    try {
      snapshot =
        before === null ? machine.getInitialSnapshot(scope) : machine.transition(before, { type }, scope);
    } catch (error) {
      seen.push(['thrown', String(error)]);
    }
    const { _nodes: nodes, context, error, output, status, tags, value } = snapshot as AnyMachineSnapshot;
    const shown = [status, value, context, output, error, [...tags], nodes.map(({ id }) => id)];
    return JSON.stringify([seen, snapshot === before, Object.keys(snapshot as object), shown]);
  });
}

/** A machine that adds every call of its functions to `seen`. */
function testMachine(seen: unknown[]): AnyStateMachine {
  const telling =
    <T>(name: string, does: (args: Args) => T) =>
    (args: Args, params?: unknown): T => {
      seen.push([name, Object.keys(args), args.context, args.event, params]);
      return does(args);
    };
  const tell = (name: string) => telling(name, () => {});
  const more = telling('more', ({ context }) => context.n + 1);
  const patch = telling('patch', ({ context }) => ({ n: context.n + 1 }));
  const below = (limit: number) => telling(`below ${limit}`, ({ context }) => context.n < limit);
  const fail = telling('fail', () => {
    throw new Error('as it should');
  });
  const params = telling('params', ({ context }) => ({ was: context.n }));
  const enqueueing = telling('enqueue', (args) => {
    const { check, enqueue } = args as unknown as Parameters<Parameters<typeof enqueueActions>[0]>[0];
    seen.push(Object.keys(enqueue), check(and(['isSmall', stateIn('#left')] as never)));
    enqueue('tell');
    enqueue.assign(patch as never);
    enqueue.raise({ type: 'forbidden' });
    enqueue.emit({ type: 'emitted' } as never);
  });
  const config = {
    id: 'test',
    type: 'parallel',
    context: { n: 0, kept: true },
    options: { maxIterations: 4 },
    entry: tell('enter'),
    exit: tell('exit'),
    output: telling('output', ({ context }) => context.n),
    on: {
      '*': { actions: tell('any') },
      'a.*': { guard: not('isSmall'), actions: { type: 'tell', params } },
      forbidden: { actions: tell('never') },
      queue: {
        actions: [raise({ type: 'a.b' }), enqueueActions(enqueueing as never), raise(answer as never)],
      },
      fail: { actions: [assign({ n: 7 } as never), fail] },
      refuse: { guard: or([below(0), fail] as never) },
      // XState may have no limit here, so the loop ends by itself.
      loop: { guard: () => seen.length < 40, actions: raise({ type: 'loop' }) },
    },
    states: {
      left: {
        id: 'left',
        initial: 'x',
        tags: 'start',
        exit: tell('leave left'),
        on: { forbidden: undefined },
        onDone: { actions: tell('left is done') },
        states: {
          x: {
            exit: [tell('leave x'), raise({ type: 'left' })],
            on: {
              a: {
                target: 'y',
                guard: { type: 'isSmall', params },
                actions: [assign({ n: more } as never), log('a')],
              },
              both: { target: '#left', reenter: true },
              finish: 'z',
            },
          },
          y: {
            id: 'y',
            tags: 'middle',
            entry: [emit({ type: 'in y' } as never), sendTo('#_internal', { type: 'sent' })],
            exit: raise({ type: 'left' }),
            on: { both: 'x' },
          },
          z: { type: 'final', entry: tell('enter z'), output: telling('output of z', () => 'z') },
        },
      },
      right: {
        initial: 'p',
        states: {
          p: { on: { both: { target: 'q', actions: assign(patch as never) } } },
          // The first transition changes something, so XState selects again. The second changes nothing.
          q: {
            always: [
              { guard: below(3), actions: assign({ n: more } as never) },
              { guard: and([below(4), not(stateIn('#y'))] as never), actions: tell('always') },
            ],
            on: { end: 'r' },
          },
          r: { type: 'final', exit: tell('leave r') },
        },
      },
    },
  };
  return createMachine(
    config as never,
    { actions: { tell: tell('named') }, guards: { isSmall: below(4) } } as never,
  ) as unknown as AnyStateMachine;
}

const answer = ({ event }: Args) => ({ type: `after ${event.type}` });
