import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { fromJson } from '../../../machines/util/parse-json.ts';
import { makeDirectory } from '../../core/platform/make-directory.ts';
import { packageRoot, packageVersion } from '../../core/platform/package.ts';
import { shellQuote } from '../../core/util/shell.ts';
import { UsageError, writing } from '../../core/util/usage.ts';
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
      'package.json': json({ ...PACKAGE, devDependencies: { '@types/node': '^26' } }),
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

export const APP_SCRIPTS = {
  dev: 'concurrently --raw --kill-others "actorum dev src/list.ts --allow-origin http://localhost:5173" vite',
  build: 'tsc && vite build',
  test: 'vitest run',
};

/** pnpm wants a decision about each install script. These packages ship prebuilt, and work without theirs. */
export const PNPM_SETTINGS = `allowBuilds:
  esbuild: false
  lmdb: false
  msgpackr-extract: false
  protobufjs: false
`;

const NEW = command(
  'new',
  `"new app" creates a web application with Vite and React: a shared to-do list, with its machine, its properties and a test.

With any other name, it writes a minimal Maelstrom node into that directory, and prints the command that checks it. The node passes the echo workload and needs no libraries. It includes send, reply and rpc helpers for the other workloads.`,
)
  .usage('app [directory] | <directory> [--lang <language>]')
  .argument('<directory>')
  .argument('[name]')
  .option(
    '--lang <language>',
    'language of the node: ts, js, python (3.9 or later) or go (1.19 or later) (default: ts)',
    choice(Object.keys(LANGUAGES)),
  )
  .addHelpText(
    'after',
    `
Examples:
  npx actorum new app
  npx actorum new app my-shop
  npx actorum new my-node --lang python
  npx actorum test -w echo --bin my-node/node.py --time-limit 5`,
  );

/** Writes a new application or node into a directory. Resolves with the exit code. */
export async function newCommand(args: readonly string[]): Promise<number> {
  const given = parse(NEW, args);
  if (given === null) return 0;
  const [first, second] = given.operands;
  if (first === '' || second === '')
    throw new UsageError('the name of the directory is empty', 'try: npx actorum new app my-app');
  if (first === 'app' && given.lang !== undefined)
    throw new UsageError('"new app" takes no --lang', 'for a node in the directory app, write ./app');
  if (first !== 'app' && second !== undefined)
    throw new UsageError(
      `a node needs one directory, not "${first}" and "${second}"`,
      'try: npx actorum new app my-app',
    );
  const language = LANGUAGES[given.lang ?? 'ts']!;
  process.stdout.write(first === 'app' ? createApp(second ?? 'app') : create(first, language));
  return 0;
}

/** @returns the text to print */
function createApp(directory: string): string {
  const root = packageRoot();
  const template = join(root, 'examples', 'app');
  const sources = readdirSync(template, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(template, name)).isFile())
    .map((name) => [name, readFileSync(join(template, name), 'utf8')]);
  // As files of examples/app, these would take the example out of this package.
  const settings = {
    'package.json': json({
      ...PACKAGE,
      scripts: APP_SCRIPTS,
      dependencies: {
        '@xstate/react': '^6.1.0',
        actorum: ownSpecifier(root, directory),
        react: '^19.0.0',
        'react-dom': '^19.0.0',
        xstate: '~5.33.0',
      },
      devDependencies: {
        '@types/node': '^26.0.0',
        '@types/react': '^19.0.0',
        '@types/react-dom': '^19.0.0',
        '@vitejs/plugin-react': '^6.0.0',
        concurrently: '^10.0.0',
        typescript: '^7.1.0',
        vite: '^8.0.0',
        vitest: '^5.0.0',
      },
    }),
    'tsconfig.json': json({
      compilerOptions: {
        target: 'ES2025',
        module: 'ESNext',
        moduleResolution: 'bundler',
        jsx: 'react-jsx',
        types: ['vite/client', 'node'],
        strict: true,
        allowImportingTsExtensions: true,
        verbatimModuleSyntax: true,
        skipLibCheck: true,
        noEmit: true,
      },
    }),
    'pnpm-workspace.yaml': PNPM_SETTINGS,
    '.gitignore': 'node_modules\ndist\nactorum-data\n',
  };
  write(directory, { ...Object.fromEntries(sources), ...settings });
  return `Wrote a shared to-do list into ${directory}. Its machine is ${join(directory, 'src', 'list.ts')}. Run it:

    cd ${shellQuote(directory)}
    npm install
    npm run dev
`;
}

/** How a project in `directory` depends on this very package: on its clone, on the file that it came from, or on its version. */
function ownSpecifier(root: string, directory: string): string {
  const local = (path: string) => `file:${relative(directory, path).replaceAll(sep, '/')}`;
  const index = root.indexOf(`${sep}node_modules${sep}`);
  if (index < 0) return local(root);
  const project = join(root.slice(0, index), 'package.json');
  const { dependencies, devDependencies } = fromJson(
    existsSync(project) ? readFileSync(project, 'utf8') : '{}',
  ) as { readonly [list in 'dependencies' | 'devDependencies']?: { readonly actorum?: string } };
  const given: string = dependencies?.actorum ?? devDependencies?.actorum ?? `^${packageVersion()}`;
  return given.startsWith('file:') ? local(resolve(dirname(project), given.slice('file:'.length))) : given;
}

/** @returns the text to print */
function create(directory: string, language: Language): string {
  const { source, files } = language;
  const root = packageRoot();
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

Continue with the lessons in ${join(root, 'docs', 'learn', 'README.md')}
`;
}

/** The shell commands that check the node, as indented lines. */
function commandsFor({ source, build }: Language, directory: string): string {
  const path = (file: string) => shellQuote((isAbsolute(directory) ? '' : './') + join(directory, file));
  const program = path(build === undefined ? source : 'node');
  const test = `    npx actorum test -w echo --bin ${program} --time-limit 5`;
  return build === undefined ? test : `    ${build(path(source), program)}\n${test}`;
}

/** @throws UsageError if the directory is not empty, or cannot be written */
function write(directory: string, files: Files): void {
  const writeFiles = () => {
    if (existsSync(directory) && readdirSync(directory).some((name) => !name.startsWith('.'))) {
      throw new UsageError(`the directory "${directory}" is not empty`, 'choose a new or empty directory');
    }
    for (const [name, text] of Object.entries(files)) {
      makeDirectory(dirname(join(directory, name)));
      writeFileSync(join(directory, name), text, { mode: text.startsWith('#!') ? 0o777 : 0o666 });
    }
  };
  writing('the directory', directory, writeFiles, 'directory');
}
