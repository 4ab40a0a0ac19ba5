import { type TransformOptions, transformSync } from 'esbuild';
import { type AnyStateMachine, assign, createMachine, emit, fromPromise, setup, spawnChild } from 'xstate';
import type { Prng } from '../../../src/core/util/prng.ts';

/**
 * Random machines and random edits of them. Each state, `after` and child has a `uid` that no edit changes, so a test
 * knows what the runtime has to find out.
 */

export type After = { uid: number; delay: number; target: number | null; isNamed: boolean; body: number };
export type Child = {
  uid: number;
  /** A promise from `setup` or an inline one, an inline machine that invokes one, or an inline `spawnChild`. */
  form: 'named' | 'inline' | 'machine' | 'spawned';
  id: string | undefined;
  target: number | null;
  body: number;
  input: number | null;
};
export type State = { uid: number; name: string; afters: After[]; children: Child[] };
export type Code = {
  states: State[];
  /** The events that the machine knows, of `EVENTS`. */
  events: string[];
  /** Each renamed state makes a version. */
  renames: { from: string; to: string }[];
};

export const EVENTS = ['A', 'B', 'C'];
const DELAYS = [100, 200, 300, 400, 500, 600];

/** These edits must neither stop work nor make an actor wait. */
export const HARMLESS = [
  'delay',
  'timer body',
  'add timer',
  'child body',
  'input',
  'add child',
  'reorder',
  'state',
  'event',
];
const OTHERS = ['timer target', 'remove timer', 'child target', 'remove child', 'id'];

export class Editor {
  readonly #prng: Prng;
  #uids = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  create(): Code {
    const states = [0, 1, 2].map(
      (): State => ({ uid: ++this.#uids, name: `s${this.#uids}`, afters: [], children: [] }),
    );
    let code: Code = { states, events: ['A', 'B'], renames: [] };
    for (let count = 0; count < 6; count += 1) code = this.edit(this.edit(code, 'add timer'), 'add child');
    return code;
  }

  pickEdit(): string {
    return this.#prng.pick([...HARMLESS, ...OTHERS]);
  }

  /** Returns an edited copy. It is unchanged if the drawn state has nothing to edit. */
  edit(given: Code, edit: string): Code {
    const prng = this.#prng;
    const code = structuredClone(given);
    const state = prng.pick(code.states);
    const { afters, children } = state;
    const uid = ++this.#uids;
    const target = prng.chance(0.4) ? null : prng.pick(code.states.filter((one) => one !== state)).uid;
    const delay = prng.pick([...DELAYS.filter((ms) => afters.every((one) => one.delay !== ms)), 1000 + uid]);
    const id = prng.chance(0.3) ? `id${uid}` : undefined;
    const after = afters[prng.below(afters.length || 1)] ?? ({} as After);
    const child = children[prng.below(children.length || 1)] ?? ({} as Child);
    const form = prng.pick(['named', 'inline', 'inline', 'machine', 'spawned'] as const);
    const event = prng.pick(EVENTS);
    const edits: { [name: string]: () => unknown } = {
      delay: () => Object.assign(after, { delay }),
      'timer body': () => Object.assign(after, { body: uid }),
      'timer target': () => Object.assign(after, { target }),
      'add timer': () => afters.push({ uid, delay, target, isNamed: prng.chance(0.5), body: 0 }),
      'remove timer': () => afters.splice(afters.indexOf(after), 1),
      'child body': () => Object.assign(child, { body: uid }),
      input: () => Object.assign(child, { input: uid }),
      'child target': () => Object.assign(child, { target }),
      id: () => Object.assign(child, { id }),
      'add child': () =>
        children.splice(prng.below(children.length + 1), 0, { uid, form, id, target, body: 0, input: 0 }),
      'remove child': () => children.splice(children.indexOf(child), 1),
      reorder: () => children.reverse(),
      state() {
        code.renames.push({ from: state.name, to: `s${uid}` });
        state.name = `s${uid}`;
      },
      event() {
        code.events = code.events.includes(event)
          ? code.events.filter((one) => one !== event)
          : [...code.events, event];
      },
    };
    edits[edit]?.();
    return code;
  }
}

/** Returns the source text of the function of a timer or a child. */
export type Sources = (uid: number, body: number) => string;

export const handWritten: Sources = (uid, body) => `() => work(${uid}, ${body})`;
/** All functions have the same text, as those of one factory have. */
export const closures: Sources = () => '() => work(uid)';

const COMPILERS: readonly TransformOptions[] = [
  {},
  { minify: true },
  { minify: true },
  { minify: true, target: 'es2016' },
  { minifyIdentifiers: true },
];

/** Compiles functions that differ only in the helper that they call. Each build gives the helpers other names. */
export function compile({ states }: Code, prng: Prng): Sources {
  const uids = states.flatMap(({ afters, children }) => [...afters, ...children]).map(({ uid }) => uid);
  const lines = uids.map(
    (uid) => `function do${uid}Work(id) { console.log(${uid}, id); }
      functions[${uid}] = async ({ context }) => { await do${uid}Work(context?.id); };
      ${`functions.unrelated = do${uid}Work;`.repeat(prng.below(4))}`,
  );
  const functions: { [uid: number]: unknown } = {};
  const { code } = transformSync(lines.join('\n'), { format: 'iife', ...prng.pick(COMPILERS) });
  new Function('functions', code)(functions);
  return (uid) => String(functions[uid]);
}

/**
 * Builds the machine `t`. A timer emits its uid, and the event `TO_uid` enters a state.
 * @param call is the body of each promise
 */
export function buildMachine(
  { states, events, renames }: Code,
  sources: Sources,
  call: (uid: number, key: string) => Promise<void>,
): AnyStateMachine {
  const withText = <F extends object>(run: F, uid: number, body: number): F =>
    Object.assign(run, { toString: () => sources(uid, body) });
  const nameOf = (uid: number | null) => states.find((one) => one.uid === uid)?.name;
  const actionOf = ({ uid, body }: After) => emit(withText(() => ({ type: 'fired', uid }), uid, body));
  const logicOf = ({ uid, body, form }: Child) => {
    const src = fromPromise(withText(({ self }: { self: { id: string } }) => call(uid, self.id), uid, body));
    if (form !== 'machine') return src;
    const states = { calling: { invoke: { src, onDone: 'end' } }, end: { type: 'final' } } as const;
    return createMachine({ initial: 'calling', states });
  };
  const optionsOf = ({ uid, id, input }: Child) => ({
    ...(id && { id }),
    ...(input !== null && { input: { uid, input } }),
  });
  const configOf = ({ afters, children }: State) => ({
    entry: children
      .filter(({ form }) => form === 'spawned')
      .map((child) => spawnChild(logicOf(child), optionsOf(child) as never)),
    after: Object.fromEntries(
      afters.map((one) => [
        one.delay,
        { target: nameOf(one.target), actions: one.isNamed ? `a${one.uid}` : actionOf(one) },
      ]),
    ),
    invoke: children
      .filter(({ form }) => form !== 'spawned')
      .map((child) => ({
        ...optionsOf(child),
        src: child.form === 'named' ? `c${child.uid}` : logicOf(child),
        onDone: { target: nameOf(child.target) },
      })),
  });
  const named = states.flatMap(({ children }) => children).filter(({ form }) => form === 'named');
  const migrations = renames.map(({ from, to }, at) => [
    at + 1,
    (old: { value: string }) => ({ ...old, value: old.value === from ? to : old.value }),
  ]);
  const note = assign({ got: ({ context, event }) => [...context.got, event.number] });
  return setup({
    actions: Object.fromEntries(
      states.flatMap(({ afters }) => afters.map((one) => [`a${one.uid}`, actionOf(one)])),
    ) as never,
    actors: Object.fromEntries(named.map((child) => [`c${child.uid}`, logicOf(child)])) as never,
  }).createMachine({
    id: 't',
    version: String(renames.length + 1),
    meta: renames.length === 0 ? {} : { migrate: Object.fromEntries(migrations) },
    context: { got: [] },
    initial: states[0]?.name,
    on: {
      PING: { actions: () => {} },
      ...Object.fromEntries(events.map((type) => [type, { actions: note }])),
      ...Object.fromEntries(states.map(({ uid, name }) => [`TO_${uid}`, `.${name}`])),
    },
    states: Object.fromEntries(states.map((state) => [state.name, configOf(state)])),
  } as never) as unknown as AnyStateMachine;
}
