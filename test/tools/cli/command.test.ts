import { Option } from 'commander';
import { afterEach, expect, test, vi } from 'vitest';
import type { UsageError } from '../../../src/core/util/usage.ts';
import { choice, command, helpList, integer, number, parse, RARE } from '../../../src/tools/cli/command.ts';
import { inspectOption } from '../../../src/tools/cli/observers.ts';

const TRY = command('try', 'Tries.')
  .argument('<file>')
  .option('--offset <n>', 'an offset', number(-1000, 1000))
  .option('-r, --rate <n>', 'a rate', integer(1, 9), 5)
  .option('--mode <mode>', 'a mode', choice(['lww', 'vv']))
  .option('--args <text>', 'more arguments')
  .addOption(new Option('-q, --quiet', 'no output').conflicts('mode'))
  .addOption(inspectOption())
  .option('--help-all', 'everything')
  .optionsGroup(RARE)
  .option('--odd', 'seldom needed')
  .addHelpText('after', helpList('Faults:', [['kill', 'ends a process']]));

const read = (...args: string[]) => parse(TRY, ['f', ...args]);

function refusal(...args: string[]): string {
  try {
    return JSON.stringify(parse(TRY, args));
  } catch (error) {
    return `${(error as UsageError).message}; ${(error as UsageError).hint}`;
  }
}

afterEach(() => vi.restoreAllMocks());

test('an option takes a negative number as its value, with or without "="', () => {
  expect(read('--offset', '-250', '-r', '1')).toEqual({ offset: -250, rate: 1, operands: ['f'] });
  expect(read('--offset', '-.5')).toEqual({ offset: -0.5, rate: 5, operands: ['f'] });
  expect(read('--offset=-1e3')?.offset).toBe(-1000);
});

test('a value may begin with a dash, unless it is an option of the command', () => {
  expect(read('--args', '--db {dir}')?.args).toBe('--db {dir}');
  expect(read('--args=--quiet')?.args).toBe('--quiet');
  expect(parse(TRY, ['--', '--help'])?.operands).toEqual(['--help']);
});

test('--inspect has an optional port', () => {
  expect(read('--inspect', '-q')?.inspect).toBe(true);
  expect(read('--inspect=9000')?.inspect).toBe(9000);
});

test.each([
  [['f', '--rate', '10'], '--rate is "10"; it takes a whole number from 1 to 9'],
  [['f', '-r', "it's '1'"], `--rate is "it's '1'"; it takes a whole number from 1 to 9`],
  [['f', '--offset='], '--offset is ""; it takes a number from -1000 to 1000'],
  [['f', '--mode', 'v'], '--mode is "v"; it takes lww or vv'],
  [['f', '--inspect=x'], '--inspect is "x"; it takes a whole number from 0 to 65535'],
  [['f', '--offset'], '--offset needs a value; try: npx actorum try --help'],
  [['f', '--args', '-q'], '--args needs a value; try: npx actorum try --help'],
  [['f', '--quiet=1'], '--quiet takes no value; try: npx actorum try --help'],
  [['f', '--frob=1'], 'there is no option --frob; try: npx actorum try --help'],
  [['f', '--ofset', '1'], 'there is no option --ofset; did you mean --offset?'],
  [['--frob', '--help'], 'there is no option --frob; try: npx actorum try --help'],
  [['f', '-q', '--mode', 'vv'], '--quiet does not work with --mode; remove one of them'],
  [
    ['f', 'postgres://me:s3/cr@t@db/shop'],
    'unexpected argument "postgres://…@db/shop"; try: npx actorum try --help',
  ],
  [['f', 'stray'], 'unexpected argument "stray"; try: npx actorum try --help'],
  [[], 'the file is missing; write: npx actorum try [options] <file>'],
  [['f', '\u2013-rate'], '"\u2013-rate" has an en dash (U+2013) in place of a hyphen; type it again: --rate'],
])('%j is refused in one line', (args, line) => {
  expect(refusal(...args)).toBe(line);
});

test('--help works without arguments, and only names the options that --help-all explains', () => {
  const help = (flag: string) => {
    const written = vi.spyOn(process.stdout, 'write').mockClear().mockReturnValue(true);
    expect(parse(TRY, [flag])).toBeNull();
    return written.mock.calls.map(([text]) => String(text)).join('');
  };
  expect(help('--help-all')).toMatch(/--odd +seldom needed[\s\S]*kill +ends a process/);
  expect(help('-h')).toMatch(/a rate \(default: 5\)[\s\S]*Less common: --odd\n\nFaults: kill\n$/);
});
