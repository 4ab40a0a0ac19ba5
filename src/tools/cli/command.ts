import {
  Command,
  CommanderError,
  type CommandUnknownOpts,
  Help,
  InvalidArgumentError,
  Option,
  type OptionValues,
} from 'commander';
import { numberOption, oneOf, UsageError } from '../../core/util/usage.ts';

/**
 * What all commands share: commander, with our usage errors. A command is a definition and a function, and has a line
 * in program.ts.
 *
 * @example
 * const GREET = command('greet', 'Greets a node.')
 *   .argument('<url>')
 *   .option('--times <n>', 'how often', integer(1, 10), 1)
 *   .addHelpText('after', '\nExample:\n  npx actorum greet http://127.0.0.1:7070');
 *
 * export async function greetCommand(args: readonly string[]): Promise<number> {
 *   const given = parse(GREET, args);
 *   if (given === null) return 0;
 *   const [url] = given.operands;
 *   …
 * }
 */

/** The heading of the options that only `--help-all` explains. */
export const RARE = 'Less common:';
/** The heading of the options that only `--help-all` mentions. */
export const INTERNAL = "For Actorum's own stores:";

/** The help of `test`, `sim` and `check` begins with these options: the workload, the faults, and the limits. */
const LEADING_OPTIONS = [
  '--workload',
  '--nemesis',
  '--crashes',
  '--timeouts',
  '--time-limit',
  '--seconds',
  '--rate',
];

/** The position of an option in the help, before a stable sort. */
function rankOf({ long = '' }: Option): number {
  return LEADING_OPTIONS.includes(long) ? LEADING_OPTIONS.indexOf(long) : LEADING_OPTIONS.length;
}

const helpWidth = () => Math.min(process.stdout.columns || 120, 120);

/** Begins the definition of a command. */
export function command(name: string, description: string) {
  return new Command(`actorum ${name}`.trim())
    .description(description)
    .helpOption('-h, --help', 'show this help')
    .exitOverride()
    .configureOutput({ outputError() {}, getOutHelpWidth: helpWidth })
    .configureHelp({
      visibleOptions: (own) =>
        new Help()
          .visibleOptions(own)
          .filter(
            ({ helpGroupHeading = '' }) => !isBrief(own) || ![RARE, INTERNAL].includes(helpGroupHeading),
          )
          .toSorted((one, other) => (hasFullHelp(own) ? rankOf(one) - rankOf(other) : 0)),
    })
    .addHelpText('after', ({ command: own }) => {
      const rare = own.options.filter(({ helpGroupHeading, hidden }) => helpGroupHeading === RARE && !hidden);
      const names = rare.map(({ long }) => String(long));
      return isBrief(own) && names.length > 0 ? namesOnly(RARE, names) : '';
    });
}

/** Begins the definition of a command that takes the user's module, which `fileOf` returns. */
export function moduleCommand(name: string, description: string) {
  return command(name, description).usage('[file] [options]').argument('[file...]');
}

/**
 * The user's module, which is the only operand.
 * @throws UsageError if there are several
 */
export function fileOf({ operands: [[file, extra]] }: { operands: [string[]] }): string | undefined {
  if (extra === undefined) return file;
  throw new UsageError(`unexpected argument "${extra}" beside "${file}"`, 'name only one file');
}

/** The texts of those parsed options that have one of these names, such as `time-limit`. */
export function textsOf(given: object, names: readonly string[]): { readonly [name: string]: string } {
  const texts = Object.entries(given).map(
    ([field, value]) => [flagOf(field).slice(2), String(value)] as const,
  );
  return Object.fromEntries(texts.filter(([name]) => names.includes(name)));
}

function hasFullHelp(own: CommandUnknownOpts): boolean {
  return own.options.some(({ long }) => long === '--help-all');
}

/** Whether the command has `--help-all`, and the user has asked only for `--help`. */
function isBrief(own: CommandUnknownOpts): boolean {
  return hasFullHelp(own) && own.getOptionValue('helpAll') !== true;
}

function namesOnly(title: string, names: readonly string[]): string {
  return `\n${new Help().boxWrap(`${title} ${names.join(', ')}`, helpWidth() - 2).replaceAll('\n', '\n  ')}`;
}

/** A section for `addHelpText`: names with their explanations. The short form of a help has only the names. */
export function helpList(title: string, entries: readonly (readonly [name: string, text: string])[]) {
  return ({ command: own }: { readonly command: CommandUnknownOpts }): string => {
    const names = entries.map(([name]) => name);
    if (isBrief(own)) return namesOnly(title, names);
    const help = Object.assign(new Help(), { helpWidth: helpWidth() });
    const width = Math.max(...names.map(({ length }) => length));
    return ['', title, ...entries.map(([name, text]) => help.formatItem(name, width, text, help))].join('\n');
  };
}

/** The same for a section that only `--help-all` shows. */
export function fullHelpList(...list: Parameters<typeof helpList>): ReturnType<typeof helpList> {
  return (context) => (isBrief(context.command) ? '' : helpList(...list)(context));
}

/**
 * Parses the arguments of a command.
 * @returns the options by their names in camel case, and the other arguments; null if it has printed the help instead
 * @throws UsageError that names the option, its value and what is allowed
 */
export function parse<Operands extends unknown[], Options extends OptionValues>(
  definition: Command<Operands, Options>,
  args: readonly string[],
): (Options & { readonly operands: Operands }) | null {
  const own = args.includes('--') ? args.slice(0, args.indexOf('--')) : args;
  const isHelp = (arg: string) => arg === '-h' || arg === '--help';
  const wantsHelp = own.some((arg) => isHelp(arg) || arg === '--help-all');
  own.forEach((arg, index) => {
    refuseTypographic(arg);
    // Commander would take the next option as the value.
    if (optionNamed(definition, arg)?.required && optionNamed(definition, own[index + 1]) !== undefined)
      throw new UsageError(`${arg} needs a value`, helpHint(definition));
  });
  try {
    // Without `--help`, commander still reports unknown options. The tests of the documents rely on that.
    definition.parse([...own.filter((arg) => !isHelp(arg)), ...args.slice(own.length)], { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    if (!wantsHelp || error.code === 'commander.unknownOption') throw usageError(definition, error);
  }
  if (!wantsHelp) return { ...definition.opts(), operands: definition.processedArgs };
  definition.outputHelp();
  return null;
}

/** What `parse` returns for a definition. */
export type Given<Definition> =
  Definition extends Command<infer Operands, infer Options>
    ? Options & { readonly operands: Operands }
    : never;

function optionNamed({ options }: CommandUnknownOpts, name = ''): Option | undefined {
  return options.find(({ long, short }) => long === name || short === name);
}

const helpHint = (definition: CommandUnknownOpts) => `try: npx ${definition.name()} --help`;

/** Rewrites an error of commander, which has its details only in its message. */
function usageError(definition: CommandUnknownOpts, { code, message }: CommanderError): UsageError {
  const [first = '', second = ''] = [...message.matchAll(/'(?:-\w, )?([^ ']*)[^']*'/g)].map(
    ([, name]) => name,
  );
  const hint = helpHint(definition);
  switch (code) {
    case 'commander.invalidArgument': {
      const [, value, allowed = hint] = / argument '(.*)' is invalid\. (.*)$/s.exec(message) ?? [];
      return new UsageError(`${first} is "${value}"`, allowed);
    }
    case 'commander.unknownOption': {
      const [name = ''] = first.split('=');
      if (optionNamed(definition, name) !== undefined) return new UsageError(`${name} takes no value`, hint);
      if (name === '--losses' && optionNamed(definition, '--nemesis') !== undefined) {
        return new UsageError(
          'only check can bound the number of lost messages with --losses',
          'use --nemesis loss:0.05 to lose a share of them',
        );
      }
      const similar = /\(Did you mean (.*)\)$/.exec(message)?.[1];
      return new UsageError(`there is no option ${name}`, similar ? `did you mean ${similar}` : hint);
    }
    case 'commander.optionMissingArgument':
      return new UsageError(`${first} needs a value`, hint);
    case 'commander.conflictingOption':
      return new UsageError(`${first} does not work with ${second}`, 'remove one of them');
    case 'commander.missingArgument':
      return new UsageError(
        `the ${first} is missing`,
        `write: npx ${definition.name()} ${definition.usage()}`,
      );
    case 'commander.excessArguments': {
      // A URL may have a password.
      const extra = String(definition.args[definition.registeredArguments.length]).replace(
        /:\/\/.*@/s,
        '://…@',
      );
      return new UsageError(`unexpected argument "${extra}"`, hint);
    }
    default:
      return new UsageError(message.replace(/^error: /, ''), hint);
  }
}

const DASHES: { readonly [dash: string]: string } = {
  '\u2010': 'a typographic hyphen',
  '\u2011': 'a non-breaking hyphen',
  '\u2012': 'a figure dash',
  '\u2013': 'an en dash',
  '\u2014': 'an em dash',
  '\u2212': 'a minus sign',
};

/** Web pages and word processors replace hyphens by dashes that look the same in a terminal. */
function refuseTypographic(arg: string): void {
  const [name = ''] = arg.split('=');
  const dash = [...name].find((letter) => letter in DASHES);
  const plain = [...name].map((letter) => (letter in DASHES ? '-' : letter)).join('');
  if (dash === undefined || !plain.startsWith('-')) return;
  const option = plain.replace(/^-+(?=\D.)/, '--');
  const code = `U+${dash.charCodeAt(0).toString(16).toUpperCase()}`;
  throw new UsageError(
    `"${arg}" has ${DASHES[dash]} (${code}) in place of a hyphen`,
    `type it again: ${option}`,
  );
}

/** Makes a parser for commander, which knows the name of the option. */
function parser<T>(read: (text: string) => T): (text: string) => T {
  return (text) => {
    try {
      return read(text);
    } catch (error) {
      throw error instanceof UsageError ? new InvalidArgumentError(error.hint) : error;
    }
  };
}

/** Parsers for the values of options. */
export const number = (min: number, max: number) => parser((text) => numberOption('', text, { min, max }));
export const integer = (min: number, max: number) =>
  parser((text) => numberOption('', text, { min, max, whole: true }));
export const choice = <const T extends string>(allowed: readonly T[]) =>
  parser((text) => oneOf('', text, allowed));
/** A list with commas. The error names only the wrong item. */
export const choices =
  <const T extends string>(option: string, allowed: readonly T[]) =>
  (text: string) =>
    text.split(',').map((name) => oneOf(option, name.trim(), allowed));
export const repeated = (text: string, earlier: string[] | undefined) => [...(earlier ?? []), text];
export const seed = integer(0, 2 ** 32 - 1);
export const port = integer(0, 65_535);
/** More than any machine has cores: each job has its own heap. */
export const jobs = integer(1, 1024);
export const seconds = number(0.1, 24 * 60 * 60);

export const accelerateOption = () =>
  new Option(
    '--no-accelerate',
    'run the charts with stock XState, which is slower but gives the same results',
  );

/** The options beside the URL of a node. `readHttpAddress` takes their values. */
export const tokenFileOption = () =>
  new Option(
    '--token-file <file>',
    "file containing an access token, or the node's own token file (default: $ACTORUM_TOKEN)",
  );
export const tlsCaOption = () => new Option('--tls-ca <file>', 'CA certificate for verifying the node');

/** `--data-dir` for `dataDir`, and `--tls-key` for `tls.key`. */
export const flagOf = (field: string) => `--${field.replace(/\.|(?=[A-Z])/g, '-').toLowerCase()}`;

/** The first word after a command that has several actions. @throws UsageError unless it is one of them */
export function actionOf<const T extends string>(word: string | undefined, actions: readonly T[]): T {
  const action = actions.find((one) => one === word);
  if (action !== undefined) return action;
  const problem = word === undefined ? 'no action is given' : `there is no action "${word}"`;
  throw new UsageError(problem, `the actions are ${actions.join(', ')}`);
}
