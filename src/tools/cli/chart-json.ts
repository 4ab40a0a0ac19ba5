import { readFileSync } from 'node:fs';
import { basename, extname } from 'node:path';
import { type AnyStateMachine, createMachine } from 'xstate';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { type Exported, isNamed } from '../../core/runtime/introspection/machines.ts';
import { modelOf } from '../../core/runtime/introspection/model.ts';
import { messageOf } from '../../core/util/format.ts';
import { UsageError } from '../../core/util/usage.ts';
import { decodeText } from '../../core/util/utf8.ts';
import { isFields } from '../../core/wire/values.ts';

const HINT =
  'it takes the config of an XState 5 machine or a list of them, as --format json and the Stately editor write it';
/** The config of a machine has at least one of these. */
const MACHINE_FIELDS = ['states', 'on', 'always', 'after', 'entry', 'invoke'];

/**
 * Reads the machines of a JSON file. They can be drawn, but have no code.
 * @throws UsageError if the file cannot be read, or has anything else
 */
export function readMachines(path: string): readonly Exported[] {
  try {
    const configs = [fromJson(decodeText(readFileSync(path)))].flat();
    if (configs.length === 0) throw new Error('the list is empty');
    return configs.map((config) => {
      if (!isFields(config) || !MACHINE_FIELDS.some((field) => field in config))
        throw new Error('it has no "states"');
      const machine = createMachine(readPart(config, 'state', []) as AnyStateMachine['config']);
      // XState resolves initial states only when they are used.
      modelOf({ machine });
      return { machine, name: isNamed(machine) ? machine.id : basename(path, extname(path)) };
    });
  } catch (error) {
    throw new UsageError(`${path} cannot be read as a machine: ${messageOf(error)}`, HINT);
  }
}

/** What a field holds: a part or a list of them, parts by their names, or a value that needs no check. */
type Holds = Part | `named ${Part}` | 'value';
type Part = 'state' | 'transition' | 'invocation';

function values(names: string): { readonly [field: string]: Holds } {
  return Object.fromEntries(names.split(' ').map((name) => [name, 'value']));
}

/** The fields of XState 5, and those of Stately's export for XState 4 that are renamed or mean nothing to a diagram. */
const FIELDS: { readonly [part in Part]: { readonly [field: string]: Holds } } = {
  state: {
    ...values('id type history target entry exit tags meta description output order route'),
    ...values('context version options types schemas $schema'),
    ...values('predictableActionArguments preserveActionOrder schema tsTypes'),
    states: 'named state',
    on: 'named transition',
    after: 'named transition',
    initial: 'transition',
    always: 'transition',
    onDone: 'transition',
    invoke: 'invocation',
  },
  transition: values('target guard actions reenter description meta cond internal'),
  invocation: {
    ...values('id src systemId input description meta'),
    onDone: 'transition',
    onError: 'transition',
    onSnapshot: 'transition',
  },
};
const STATE_TYPES: readonly unknown[] = ['atomic', 'compound', 'parallel', 'final', 'history'];

/**
 * Returns a part of a config for XState 5. That ignores what it does not know, so a diagram would lack it.
 * @throws Error that names such a field
 */
function readPart(given: unknown, part: Part, path: readonly string[]): unknown {
  if (Array.isArray(given) && part !== 'state')
    return given.map((one, at) => readPart(one, part, [...path, String(at)]));
  if (part === 'transition' && (given === null || typeof given === 'string')) return given;
  const fields = listFields(given, path).map(([name, inner]) => {
    const place = [...path, name];
    const holds = Object.hasOwn(FIELDS[part], name) ? FIELDS[part][name] : undefined;
    if (holds === undefined) throw new Error(`XState 5 has no field "${name}", as in ${place.join('.')}`);
    if (name === 'type' && !STATE_TYPES.includes(inner))
      throw new Error(
        `${place.join('.')} is ${JSON.stringify(inner)}, and not one of ${STATE_TYPES.join(', ')}`,
      );
    if (name === 'cond') return ['guard', inner];
    if (name === 'internal') return ['reenter', inner === false];
    if (holds === 'value') return [name, inner];
    const kind = holds.replace('named ', '') as Part;
    if (kind === holds) return [name, readPart(inner, kind, place)];
    const named = listFields(inner, place).map(([key, one]) => [key, readPart(one, kind, [...place, key])]);
    return [name, Object.fromEntries(named)];
  });
  return Object.fromEntries(fields);
}

function listFields(value: unknown, path: readonly string[]): [string, unknown][] {
  if (isFields(value)) return Object.entries(value);
  const kind = Array.isArray(value) ? 'a list' : JSON.stringify(value);
  throw new Error(`${path.join('.')} is ${kind}, and XState 5 needs an object`);
}
