import type {
  AnyActor,
  AnyActorLogic,
  AnyStateMachine,
  EventFromLogic,
  InputFrom,
  OutputFrom,
  SnapshotFrom,
  StateMachine,
} from 'xstate';
import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { asObject } from '../../core/util/containers.ts';
import { inWords } from '../../core/util/usage.ts';
import { decodeEvent } from '../../core/xstate/events.ts';
import { machineOf } from '../../core/xstate/outline.ts';
import { dataText, isExample } from '../paths/events.ts';
import type { PartialModel, SearchModel } from '../paths/model.ts';
import { toModel } from '../paths/paths.ts';
import type { RealOutcome } from '../paths/steps.ts';
import type { GivenStep } from './given-steps.ts';

type ActorsOf<M> =
  M extends StateMachine<
    infer _Context,
    infer _Event,
    infer _Children,
    infer Actor,
    infer _Action,
    infer _Guard,
    infer _Delay,
    infer _Value,
    infer _Tag,
    infer _Input,
    infer _Output,
    infer _Emitted,
    infer _Meta,
    infer _Schema
  >
    ? Actor
    : never;

type Stub<Logic extends AnyActorLogic> = (input?: InputFrom<Logic>) => Promise<OutputFrom<Logic>>;

/** A function for each actor of a machine, by its name in `setup`, or else its id. The path decides how each call ends. */
export type Stubs<M extends AnyStateMachine> = {
  readonly [Actor in ActorsOf<M> as string extends Actor['src'] ? never : Actor['src']]: Stub<Actor['logic']>;
} & { readonly [actor: string]: (input?: never) => Promise<unknown> };

/** What an implementation gets at the start of each path. */
export type TestWorld<M extends AnyStateMachine> = {
  /** One of `inputs`. */
  readonly input: InputFrom<M>;
  readonly stubs: Stubs<M>;
};

/** The requests of a page that stand for the calls of an actor. */
export type PageRoute =
  | string
  | RegExp
  | {
      readonly url: string | RegExp;
      /** Computes the actor's input from Playwright's `Request`. Default: its JSON body, if it has one. */
      input(request: { url(): string; method(): string; postDataJSON(): unknown }): unknown;
    };

/** How to run an implementation, and what to compare. It takes one of `start`, `implementation` and `browser`. */
type Harness<M extends AnyStateMachine, App> = {
  /** Creates the implementation for one path. Its timers, clocks and random numbers are simulated, also after an `await`. */
  readonly start?: (world: TestWorld<M>) => App;
  /** Another machine or protocol. It runs as an XState actor with stubs, and its emitted events are compared, too. */
  readonly implementation?: AnyStateMachine | ProtocolDefinition;
  /** A browser of Playwright. Each path gets a new page, with a simulated clock and `Math.random()`. */
  readonly browser?: { newPage(): Promise<App> };
  /** With `browser`, loads the application. */
  readonly open?: (page: App, world: { readonly input: InputFrom<M> }) => unknown;
  /** With `browser`, the URL of each actor's requests, such as `{ charge: '/api/charge' }`: a path, a glob of the whole URL, or a RegExp. A failure is a status 500, or the `status` of the error. */
  readonly routes?: { readonly [actor: string]: PageRoute };
  /**
   * Gives the implementation an event. Default: `app.send(event)`. A returned promise or thenable is awaited once, in the
   * simulation. The path goes on without it if it waits for a stub, a simulated timer or a later event.
   */
  readonly send?: (app: Awaited<App>, event: EventFromLogic<M>) => unknown;
  /**
   * Returns or resolves with what the implementation shows. It is called once at the start, and once after each step. It
   * may wait for a file or a socket: while it is pending, the timers that it has started itself fire in real time.
   */
  readonly read?: (app: Awaited<App>) => unknown;
  /** What `read` must deeply equal, apart from prototypes. Objects with private state cannot be compared. Default: `state.value`. */
  readonly expected?: (state: SnapshotFrom<M>, step: RealOutcome<M>) => unknown;
  /** Cleans up after each path. */
  readonly stop?: (app: Awaited<App>) => unknown;
  /** Whether the test can send an event in a state. A page cannot if its button is hidden or disabled. Default: always. */
  readonly canSend?: (state: SnapshotFrom<M>, event: EventFromLogic<M>) => boolean;
  /** Takes only these steps, once for each input, and generates none. A failure prints such a list. */
  readonly steps?: readonly GivenStep<M>[];
  /**
   * The most steps of all planned paths together. Default: 1,000, or as many as the basic goals need. The paths that wait
   * for a timer which only the implementation has come on top.
   */
  readonly maxSteps?: number;
};

type Examples<M extends AnyStateMachine> = Omit<PartialModel<M>, 'all' | 'toState'>;

/** The options of `testModel` for a machine. Its examples and bounds are those of `pathsOf`. */
export type ModelTestOptions<M extends AnyStateMachine, App = AnyActor> = Examples<M> & Harness<M, App>;

/** The options of `testModel` for the nodes of a protocol. */
export type ProtocolTestOptions<App = AnyActor> = Omit<Examples<AnyStateMachine>, 'machine'> &
  Harness<AnyStateMachine, App> & {
    readonly protocol: ProtocolDefinition;
    /**
     * Tests only this node, the first node of this role, or with `c1` the client chart. Default: all of them if
     * `implementation` is a protocol, and otherwise `n1`. The other options describe the chart of the first tested node.
     */
    readonly node?: string;
  };

export type AnyHarness = Harness<AnyStateMachine, unknown>;

const FUNCTION = [(value: unknown) => typeof value === 'function', 'a function'] as const;

type OptionName = keyof Harness<AnyStateMachine, unknown>;

const HARNESS: { readonly [Name in OptionName]: readonly [(value: unknown) => boolean, string] } = {
  start: FUNCTION,
  implementation: [
    (value) => 'root' in asObject(value) || asObject(value).kind === 'protocol',
    'the result of createMachine or protocol; for any other implementation, give `start`',
  ],
  browser: [(value) => typeof asObject(value).newPage === 'function', 'the result of chromium.launch()'],
  open: FUNCTION,
  routes: [
    (value) => Object.values(asObject(value)).every(isRoute) && typeof value === 'object',
    "a URL for each actor, such as { charge: '**/charge' }",
  ],
  send: FUNCTION,
  read: FUNCTION,
  expected: FUNCTION,
  stop: FUNCTION,
  canSend: FUNCTION,
  steps: [Array.isArray, 'a list of steps'],
  maxSteps: [(value) => typeof value === 'number' && value >= 1, 'a number from 1'],
};
const EXAMPLES =
  'machine protocol node inputs events outputs errors invariants maxValues serialize maxStates fromState';

function isRoute(route: unknown): boolean {
  const isUrl = (url: unknown) => typeof url === 'string' || url instanceof RegExp;
  return isUrl(route) || (isUrl(asObject(route).url) && typeof asObject(route).input === 'function');
}

function isStep(step: unknown): boolean {
  const { kind, event, waitMs, actor, example, seed = 1 } = asObject(step);
  if (!Number.isSafeInteger(seed) || Number(seed) < 1) return false;
  if (example !== undefined && (kind === 'wait' || kind === 'restart' || !Number.isInteger(example)))
    return false;
  if (kind === 'restart') return true;
  if (kind === 'input') return example !== undefined;
  if (kind === 'event') return example !== undefined || typeof asObject(event).type === 'string';
  if (kind === 'wait') return Number.isSafeInteger(waitMs) && Number(waitMs) >= 0;
  return (kind === 'result' || kind === 'failure') && typeof actor === 'string';
}

/** The options that describe the model, and the others. */
export type SplitOptions = {
  readonly examples: Record<string, unknown>;
  readonly harness: AnyHarness;
  readonly canSend: SearchModel['canSend'];
};

/** The model of a machine, or of one node of a protocol. @throws TypeError for a wrong option */
export function toTestModel({ examples, canSend }: SplitOptions): SearchModel {
  return { ...toModel(examples), canSend, keepsSteps: true };
}

/** @throws TypeError for a wrong or missing option */
export function splitOptions(given: unknown): SplitOptions {
  const options = asObject<SearchModel & { protocol: unknown }>(given);
  if (machineOf(options.machine) === null && asObject(options.protocol).kind !== 'protocol')
    throw new TypeError(
      'testModel got no machine; it takes { machine, start, read, … } or { protocol, implementation }',
    );
  const names = [...EXAMPLES.split(' '), ...Object.keys(HARNESS)];
  const harness: Record<string, unknown> = {};
  const examples: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(options)) {
    if (!names.includes(name))
      throw new TypeError(`testModel has no option "${name}"; it takes ${inWords(names, 'and')}`);
    if (value === undefined) continue;
    const [isValid, allowed] = HARNESS[name as OptionName] ?? [];
    if (isValid?.(value) === false) throw new TypeError(`${name} is ${dataText(value)}; it takes ${allowed}`);
    (name in HARNESS ? harness : examples)[name] = value;
  }
  checkHarness(harness, options);
  // Only XState knows what to do with the progress of a stub, unless an example says what that is.
  const canSend: SearchModel['canSend'] = (state, event) =>
    ('implementation' in harness || decodeEvent(event.type).kind !== 'snapshot' || isExample(event)) &&
    (options.canSend ? Boolean(options.canSend(state, event)) : true);
  return { examples, harness, canSend };
}

function checkHarness(harness: AnyHarness, { protocol, fromState }: Record<string, unknown>): void {
  const { implementation, browser, read, expected, steps = [] } = harness;
  const refuse = (isWrong: unknown, text: string) => {
    if (isWrong) throw new TypeError(text);
  };
  const ways = ['start', 'implementation', 'browser'].filter((name) => name in harness);
  refuse(ways.length === 0, 'testModel has nothing to test; give `start`, `implementation` or `browser`');
  refuse(ways.length > 1, `${inWords(ways, 'and')} each say how the implementation runs; keep one of them`);
  refuse(
    !implementation && !read,
    'testModel has nothing to compare; give `read`, such as (app) => app.status',
  );
  refuse(expected && !read, '`expected` needs `read`, which returns the same of the implementation');
  refuse(
    browser && !(harness.open && harness.send),
    '`browser` needs `open`, such as (page) => page.goto(url), and `send`',
  );
  refuse(
    !browser && (harness.open ?? harness.routes),
    '`open` and `routes` are for a page; give `browser`, too',
  );
  refuse(
    implementation && fromState,
    '`implementation` starts in its initial state; for `fromState`, give `start`',
  );
  refuse(
    implementation && 'kind' in implementation && !protocol,
    'the implementation is a protocol, so give `protocol` in place of `machine`',
  );
  refuse(
    steps.some((step) => asObject(step).kind === 'restart') && !(implementation && 'kind' in implementation),
    'a step is a restart, which needs the durable fields of the implementation; give a protocol as `implementation`',
  );
  const wrong = steps.findIndex((step) => !isStep(step));
  refuse(
    wrong >= 0,
    `step ${wrong + 1} is ${dataText(steps[wrong])}; a step is { kind: 'event', event }, { kind: 'wait', waitMs }, { kind: 'result', actor, output } or { kind: 'failure', actor, error }`,
  );
}
