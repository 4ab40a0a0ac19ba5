import type { AnyStateNode } from 'xstate';
import { shortened } from '../../util/format.ts';

/** Texts for the parts of a machine that have no name of their own, or one that only XState reads. */

/** A function from the config, or one that XState made, with the fields that it adds. */
type Made = ((...args: never) => unknown) & { readonly [field: string]: unknown };

/** The longest source of a function that is shown as a whole, in characters. */
const LONGEST = 40;

/**
 * The text for an action: its name with its params, or what it does, such as `assign count` or `raise TICK`.
 * @param written as in the config, or as XState resolved it
 */
export function actionText(written: unknown): string {
  if (typeof written !== 'function') return namedText(written);
  const { type, assignment, event, to, src, id, actorRef, sendId } = written as Made;
  const what = (value: unknown) => (typeof value === 'string' ? ` ${value}` : '');
  const sent = what(fieldText(event, 'type'));
  switch (type) {
    case 'xstate.assign':
      return typeof assignment === 'object' ? `assign ${Object.keys(assignment ?? {}).join(', ')}` : 'assign';
    case 'xstate.raise':
      return `raise${sent}`;
    case 'xstate.emit':
      return `emit${sent}`;
    case 'actorum.complete':
      return `complete${sent}`;
    case 'actorum.reply':
      return `reply${sent}`;
    case 'actorum.send':
    case 'xstate.sendTo':
      return `send${sent}${typeof to === 'string' ? ` to ${to.replace('#_', '')}` : ''}`;
    case 'xstate.spawnChild':
      return `spawn${what(src) || what(id)}`;
    case 'xstate.stopChild':
      return `stop${what(actorRef)}`;
    case 'xstate.cancel':
      return `cancel${what(sendId)}`;
    case 'xstate.log':
      return 'log';
    case 'xstate.enqueueActions':
      return 'several actions';
    default:
      return functionText(written as Made) ?? 'inline action';
  }
}

/** The text for a guard: its name with its params, or its condition if that is short. */
export function guardText(written: unknown): string {
  if (typeof written !== 'function') return namedText(written);
  const { guards, stateValue, name } = written as Made;
  if (Array.isArray(guards)) {
    const inner = guards.map(guardText);
    return name === 'not' ? `not ${inner[0]}` : inner.join(` ${name} `);
  }
  if (stateValue !== undefined)
    return `in ${typeof stateValue === 'string' ? stateValue : JSON.stringify(stateValue)}`;
  return functionText(written as Made) ?? 'inline guard';
}

/** A field of an object. For a function that returns the object, the literals in its source: `read_ok or error`. */
function fieldText(written: unknown, field: string): string | undefined {
  if (typeof written !== 'function') return typeof written === 'string' ? written : Object(written)[field];
  const source = String(written);
  const found = [...source.matchAll(new RegExp(`\\b${field}:\\s*(['"\`])(.*?)\\1`, 'g'))].map((match) => {
    const start = source.slice(0, match.index);
    return { text: match[2], depth: start.split('{').length - start.split('}').length };
  });
  // A deeper one belongs to a nested object.
  const outermost = found.filter(({ depth }) => found.every((other) => other.depth >= depth));
  return [...new Set(outermost.map(({ text }) => text))].join(' or ') || undefined;
}

/** The name of an action or guard, followed by its params. */
function namedText(written: unknown): string {
  if (typeof written === 'string') return written;
  const { type, params } = written as { readonly type: string; readonly params?: unknown };
  if (params === undefined || typeof params === 'function') return type;
  return `${type}(${JSON.stringify(params)
    .replace(/"(\w+)":/g, '$1: ')
    .replace(/,(?=\w+: )/g, ', ')
    .replaceAll('"', "'")})`;
}

/** The name of an action or guard without its params. */
export function baseName(text: string): string {
  return text.replace(/(?<=.)\(.*$/s, '');
}

/** The names that JavaScript gives to a function after the field of the config that it stands in. */
const FIELDS = new Set(['', 'actions', 'entry', 'exit', 'guard', 'src']);

/**
 * The name of a function, or the start of its source if that is one expression. Tools that transform modules write
 * imported names and quotes differently, so the text is the same whichever tool has loaded the module.
 */
function functionText(made: Made): string | null {
  if (!FIELDS.has(made.name)) return made.name;
  const [, body = ''] = /^(?:async\s*)?(?:\([^()]*\)|\w+)\s*=>\s*(\S.*)$/s.exec(String(made)) ?? [];
  const source = body
    .replace(/^\{\s*(?:return\s)?(.*?);?\s*\}$/s, '$1')
    .replace(/\(0,\s*[\w$]+\.([\w$]+)\)/g, '$1')
    .replace(/\b(?:__vi_import_\d+__|_[\w$]+|import_[\w$]+)\.(?=[A-Za-z])/g, '')
    .replace(/\s+/g, ' ')
    .replace(/(?<=[([]) |,? (?=[)\]])/g, '')
    .replace(/"/g, "'")
    .trim();
  return source === '' || /[;]|^(?:const|let|if|for|switch|try)\b/.test(source)
    ? null
    : shortened(source, LONGEST);
}

type Invoke = { readonly src?: unknown; readonly id?: string | undefined; readonly input?: unknown };

/** The text for an invoked `rpc`, such as `rpc read to lin-kv`; null for other actors. */
export function callText({ src, input }: Invoke): string | null {
  if (src !== 'rpc' && Object(src).id !== 'rpc') return null;
  const type = fieldText(Object(input).body ?? input, 'type');
  const dest = fieldText(input, 'dest');
  return `rpc${type ? ` ${type}` : ''}${dest ? ` to ${dest}` : ''}`;
}

/** The text for an invoked actor: its name in `setup`, or that of the function or machine in the config. */
export function invokedText({ src, id, input }: Invoke): string {
  const call = callText({ src, input });
  if (call !== null) return call;
  if (typeof src === 'string') return src === '(machine)' ? (id ?? src) : src;
  const { id: machine, config } = src as { readonly id?: string; readonly config?: unknown };
  const creator = typeof config === 'function' && !FIELDS.has(config.name) ? config.name : undefined;
  return id ?? machine ?? creator ?? 'actor';
}

/**
 * The text for an event of a transition: `after 5 s`, `done`, `error`, or the type of the event. The events of one state
 * have different texts, because coverage is counted by them.
 * @param type empty for an eventless transition
 */
export function eventText(node: AnyStateNode, type: string): string {
  const text = describeEvent(node, type);
  if (text === type) return text;
  // The id of one invocation may be the name of another's actor.
  const alike = [...node.transitions.keys()].filter(
    (other) => other !== text && describeEvent(node, other) === text,
  );
  if (alike.length > 1) return `${text} (${alike.indexOf(type) + 1})`;
  // A state may have both `onDone` and an event of the type `done`.
  return node.transitions.has(text) ? `(${text})` : text;
}

function describeEvent(node: AnyStateNode, type: string): string {
  if (type === '') return 'always';
  if (type === '*') return 'any other event';
  const after = node.after.find(({ eventType }) => eventType === type);
  if (after !== undefined) return `after ${delayText(node, after.delay)}`;
  const [, outcome = '', owner = ''] =
    /^xstate\.(done|error|snapshot)(?:\.(?:actor|state))?\.(.*)$/s.exec(type) ?? [];
  if (outcome === '') return type;
  const index = node.invoke.findIndex(({ id }) => id === owner);
  const invoked = [node.config.invoke].flat()[index];
  const isOnly = node.invoke.length + (node.config.onDone === undefined ? 0 : 1) === 1;
  if (owner === node.id || (invoked !== undefined && isOnly)) return outcome;
  return `${invoked === undefined ? owner : invocationText(node, index)} ${outcome}`;
}

/** Invocations of the same actor in one state are told apart by their ids, or else by their numbers. */
function invocationText(node: AnyStateNode, index: number): string {
  const invocations = [node.config.invoke ?? []].flat();
  const texts = invocations.map(invokedText);
  const text = texts[index]!;
  if (texts.indexOf(text) === texts.lastIndexOf(text)) return text;
  return invocations[index]!.id ?? `${text} #${index + 1}`;
}

function delayText({ machine }: AnyStateNode, delay: unknown): string {
  if (typeof delay === 'number') return durationText(delay);
  const known = (machine.implementations.delays as { readonly [name: string]: unknown })[String(delay)];
  return typeof known === 'number' ? `${delay} (${durationText(known)})` : String(delay);
}

const DAY_MS = 86_400_000;
const UNITS = [
  ['h', 3_600_000],
  ['min', 60_000],
  ['s', 1000],
] as const;

/** A duration in its largest unit that needs at most one decimal: `250 ms`, `1.5 s`, `90 s`, `2 min`, `14 days`. */
export function durationText(ms: number): string {
  if (ms > DAY_MS && ms % DAY_MS === 0) return `${ms / DAY_MS} days`;
  const [unit, size] = UNITS.find(([, one]) => ms >= one && (ms * 10) % one === 0) ?? ['ms', 1];
  return `${ms / size} ${unit}`;
}
