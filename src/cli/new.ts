import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, isAbsolute, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { makeDirectory } from '../host/make-directory.ts';
import { packageRoot } from '../host/package.ts';
import { isUsageError, UsageError, unwritable } from '../util/usage.ts';
import { choice, command, parse } from './command.ts';

type Files = { readonly [name: string]: string };

type Language = {
  /** A file of examples/templates/. */
  readonly source: string;
  /** What the tools of the language need beside it. */
  readonly files: Files;
  /** The command that compiles the source; absent for a script. */
  readonly build?: (source: string, program: string) => string;
};

const json = (value: object) => `${JSON.stringify(value, null, 2)}\n`;
const PACKAGE = { private: true, type: 'module' };

const LANGUAGES: { readonly [name: string]: Language } = {
  ts: {
    source: 'node.ts',
    files: {
      'package.json': json({ ...PACKAGE, devDependencies: { '@types/node': '^20' } }),
      'tsconfig.json': json({
        compilerOptions: { module: 'NodeNext', types: ['node'], strict: true, noEmit: true },
      }),
    },
  },
  js: { source: 'node.js', files: { 'package.json': json(PACKAGE) } },
  python: { source: 'node.py', files: {} },
  go: {
    source: 'node.go',
    files: { 'go.mod': 'module node\n\ngo 1.19\n' },
    build: (source, program) => `go build -o ${program} ${source}`,
  },
};

const NEW = command(
  'new',
  'Writes a minimal Maelstrom node, and prints the command that checks it. The node passes the workload echo and needs no libraries. It has the functions send, reply and rpc for the other workloads.',
)
  .argument('<directory>')
  .option(
    '--lang <language>',
    'ts, js, python (3.9 or later) or go (1.19 or later)',
    choice(Object.keys(LANGUAGES)),
    'ts',
  )
  .addHelpText(
    'after',
    `
Examples:
  npx actorum new my-node --lang python
  npx actorum test -w echo --bin my-node/node.py --time-limit 5`,
  );

/** Writes a new node into a directory. Resolves with the exit code. */
export async function newCommand(args: readonly string[]): Promise<number> {
  const given = parse(NEW, args);
  if (given !== null) process.stdout.write(create(given.operands[0], LANGUAGES[given.lang] as Language));
  return 0;
}

/** @returns the text to print */
function create(directory: string, language: Language): string {
  if (directory === '')
    throw new UsageError('the name of the directory is empty', 'try: npx actorum new my-node');
  const { source, files } = language;
  const root = packageRoot(fileURLToPath(import.meta.url));
  const readme = `# ${basename(resolve(directory))}

A Maelstrom node. Check it, in this directory:

${commandsFor(language, '.')}

Then add a handler for \`generate\` to ${source}, and try \`-w unique-ids\`. The folder docs/learn of the actorum package
explains each workload.
`;
  const template = readFileSync(join(root, 'examples', 'templates', source), 'utf8');
  write(directory, { [source]: template, 'README.md': readme, ...files });
  return `Wrote ${join(directory, source)}. Check it:

${commandsFor(language, directory)}

The next workloads: ${join(root, 'docs', 'learn', 'README.md')}
`;
}

/** The shell commands that check the node, as indented lines. */
function commandsFor({ source, build }: Language, directory: string): string {
  const path = (file: string) => quoted((isAbsolute(directory) ? '' : './') + join(directory, file));
  const program = path(build === undefined ? source : 'node');
  const test = `    npx actorum test -w echo --bin ${program} --time-limit 5`;
  return build === undefined ? test : `    ${build(path(source), program)}\n${test}`;
}

function quoted(word: string): string {
  return /^[\w./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** @throws UsageError if the directory is not empty, or cannot be written */
function write(directory: string, files: Files): void {
  try {
    if (existsSync(directory) && readdirSync(directory).some((name) => !name.startsWith('.'))) {
      throw new UsageError(`the directory "${directory}" is not empty`, 'name a new or an empty one');
    }
    makeDirectory(directory);
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(join(directory, name), text, { mode: text.startsWith('#!') ? 0o777 : 0o666 });
    }
  } catch (error) {
    throw isUsageError(error) ? error : unwritable('the directory', directory, error, 'directory');
  }
}
