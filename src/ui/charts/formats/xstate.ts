import { baseName, guardText } from '../../../runtime/introspection/labels.ts';
import type { ChartModel } from '../../../runtime/introspection/model.ts';
import { isFields } from '../../../wire/values.ts';
import { fileForEach } from './format.ts';

/**
 * The chart as a separate source file: one call of `createMachine` with a literal config, which Stately's editor and
 * the XState extension can read. Guards and actions have their names and empty implementations, because XState throws
 * an error for a guard without one. So no guard can choose between transitions, and the reader chooses by events.
 */
export const xstate = fileForEach(
  'xstate',
  'source code that can be pasted into the Stately editor or opened with the XState extension',
  '.xstate.js',
  sourceOf,
  { showsOverviews: false },
);

export function sourceOf({ title, purpose, definition, actions }: ChartModel): string {
  const config = withChoicesAsEvents(definition as StateConfig);
  const bodies = (names: readonly string[], body: string) =>
    `{${names.map((name) => `\n      ${keyOf(name)}: ${body},`).join('')}${names.length === 0 ? '' : '\n    '}}`;
  return `// ${purpose === '' ? title : `${title}: ${purpose}`}
// Made from the chart. Paste this into https://stately.ai/editor, or open it with the XState extension. Guards and
// actions are only names here, so you decide: an event takes its first transition. Each of its other transitions, and
// each eventless one, has an event of its own, such as "EVENT [guard]", "EVENT [else]" or "always [guard]".
import { createMachine } from 'xstate';

export const machine = createMachine(
  ${literal(config, '  ')},
  {
    guards: ${bodies([...new Set(findGuards(config))], '() => true')},
    actions: ${bodies(
      actions.map(({ name }) => name),
      '() => {}',
    )},
  },
);
`;
}

type Handlers = { readonly [event: string]: unknown };
type InvokeConfig = { readonly src?: unknown; readonly [field: string]: unknown };
type StateConfig = {
  readonly on?: Handlers;
  readonly after?: Handlers;
  readonly always?: unknown;
  readonly onDone?: unknown;
  readonly invoke?: InvokeConfig | readonly InvokeConfig[];
  readonly states?: { readonly [key: string]: StateConfig };
};

/**
 * Gives an event of its own to each transition that a guard would choose: the later ones of an event, a delay or an
 * invocation, and the eventless ones. A simulation can then take each of them, and rest in every state.
 * @param inherited the events that the state's ancestors handle
 */
function withChoicesAsEvents(config: StateConfig, inherited: readonly string[] = []): StateConfig {
  const { on = {}, always = [], after, onDone, invoke, states, ...rest } = config;
  const handlers = new Map<string, unknown>();
  const addChoice = (event: string, transition: unknown, index: number) => {
    const { guard, ...unguarded } = isFields(transition)
      ? transition
      : { guard: undefined, target: transition };
    let name = `${event} [${guard === undefined ? 'else' : guardText(guard)}]`;
    if (guard === undefined && index === 0) name = event;
    // Two inline guards can have the same text.
    if (handlers.has(name) || Object.hasOwn(on, name)) name += ` ${index + 1}`;
    handlers.set(name, unguarded);
  };
  /** Returns the first transition, and adds an event for each later one. */
  const keepFirst = (event: string, transitions: unknown) => {
    const [first, ...later] = [transitions].flat();
    for (const [index, transition] of later.entries()) addChoice(event, transition, index + 1);
    return first;
  };

  for (const [event, transitions] of Object.entries(on)) {
    const all = [transitions].flat();
    // A guard that always holds would hide the ancestor's transition.
    const hidesAncestor = inherited.includes(event) && all.every((one) => isFields(one) && 'guard' in one);
    if (hidesAncestor) addChoice(event.replace('*', 'any'), all[0], 0);
    else handlers.set(event, all[0]);
    keepFirst(event.replace('*', 'any'), all);
  }
  for (const [index, transition] of [always].flat().entries()) addChoice('always', transition, index);

  const result: { -readonly [Field in keyof StateConfig]: StateConfig[Field] } = rest;
  if (after !== undefined) {
    const delays = Object.entries(after).map(([delay, all]) => [delay, keepFirst(`after ${delay}`, all)]);
    result.after = Object.fromEntries(delays);
  }
  // A state leaves in the step in which it is done. It must stay, if the reader is to choose.
  const whenDone = [onDone ?? []].flat();
  if (whenDone.length === 1) result.onDone = onDone;
  else for (const [index, transition] of whenDone.entries()) addChoice('done', transition, index);
  if (invoke !== undefined) {
    result.invoke = [invoke].flat().map((one) => {
      const outcomes = ['onDone', 'onError', 'onSnapshot'].filter((field) => one[field] !== undefined);
      const firsts = outcomes.map((field) => [field, keepFirst(`${one.id ?? one.src} ${field}`, one[field])]);
      return { ...one, ...Object.fromEntries(firsts) };
    });
  }
  if (handlers.size > 0) result.on = Object.fromEntries(handlers);
  if (states !== undefined) {
    const events = [...inherited, ...Object.keys(on)];
    const inner = Object.entries(states).map(([key, state]) => [key, withChoicesAsEvents(state, events)]);
    result.states = Object.fromEntries(inner);
  }
  return result;
}

/** The names of the guards in a config. */
function findGuards(config: unknown): string[] {
  if (typeof config !== 'object' || config === null) return [];
  return Object.entries(config).flatMap(([field, value]) => {
    const isGuard = field === 'guard' && (typeof value === 'string' || typeof value?.type === 'string');
    return isGuard ? [baseName(guardText(value))] : findGuards(value);
  });
}

/** Formats a JSON value as JavaScript source. */
function literal(value: unknown, indent: string): string {
  if (typeof value === 'string') return quoted(value);
  if (value === null || typeof value !== 'object') return String(value);
  const inner = `${indent}  `;
  const parts = Array.isArray(value)
    ? value.map((part) => literal(part, inner))
    : Object.entries(value).map(([key, part]) => `${keyOf(key)}: ${literal(part, inner)}`);
  const [open, close] = Array.isArray(value) ? ['[', ']'] : ['{', '}'];
  if (parts.length === 0) return open + close;
  const line = parts.join(', ');
  const isShort = Array.isArray(value) && line.length + indent.length < 90 && !line.includes('\n');
  if (isShort) return `[${line}]`;
  return `${open}\n${parts.map((part) => `${inner}${part},\n`).join('')}${indent}${close}`;
}

function keyOf(name: string): string {
  return /^[A-Za-z_$][\w$]*$/.test(name) ? name : quoted(name);
}

function quoted(text: string): string {
  const json = JSON.stringify(text);
  return text.includes("'") ? json : `'${json.slice(1, -1).replaceAll('\\"', '"')}'`;
}
