// Builds dist/: the executable, the modules of the libraries and commands, the pages, the types, and the client package.
// See docs/dependencies.md#why-dependencies-are-not-bundled.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  appendFileSync,
  chmodSync,
  existsSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join, posix, relative } from 'node:path';
import * as esbuild from 'esbuild';
import { checkedXState } from './checked-xstate.mjs';
import { buildConsole, buildPages } from './pages.mjs';

// The first `npx actorum` in a clone runs `prepare` once more. The build exists already.
const { npm_command: npm, npm_lifecycle_event: step } = process.env;
if (npm === 'exec' && step === 'prepare' && existsSync('dist/actorum.js')) process.exit();

const withTypes = !process.argv.includes('--no-types');
/** The base also builds in a tree without src/server/ and src/client/. */
const withServer = existsSync('src/server');
const { engines, exports } = JSON.parse(readFileSync('package.json', 'utf8'));
const [, oldestNode] = /^>=(\d+)/.exec(engines.node);
const common = {
  bundle: true,
  platform: 'node',
  target: `node${oldestNode}`,
  format: 'esm',
  outdir: 'dist',
  sourcemap: true,
  legalComments: 'none',
  logLevel: 'warning',
};

/** The packages whose code is in the executable or in a page. */
const bundled = new Set();
const written = new Set();
/** Our own files from which the build is made. */
const sources = new Set();

async function build(options) {
  // The examples that solve the workloads import this package by its name.
  const alias = { ...options.alias, 'actorum/protocol': './src/core/maelstrom/protocol/index.ts' };
  const built = await esbuild.build({ ...options, alias, metafile: true }).catch((error) => {
    // esbuild has printed the errors in the sources.
    if (error.errors?.length > 0) process.exit(1);
    throw error;
  });
  const names = Object.values(built.metafile.outputs)
    .flatMap(({ inputs }) => Object.keys(inputs))
    .flatMap((file) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(file)?.[1] ?? []);
  for (const name of names) bundled.add(name);
  for (const file of Object.keys(built.metafile.outputs)) written.add(basename(file));
  for (const file of Object.keys(built.metafile.inputs))
    if (/^(src|machines|examples)\//.test(file)) sources.add(file);
  return { ...built, licences: () => licences(new Set(names)) };
}

/** Their licences require that the licence text is distributed, too. */
function licences(names) {
  return [...names].sort().map((name) => {
    const folder = `node_modules/${name}`;
    const { version, license } = JSON.parse(readFileSync(`${folder}/package.json`, 'utf8'));
    const file = readdirSync(folder).find((entry) => /^licen[cs]e/i.test(entry));
    const text = file === undefined ? '' : `\n\n${readFileSync(`${folder}/${file}`, 'utf8').trim()}`;
    return `${name} ${version} (${license})${text}\n`;
  });
}

if (withTypes) rmSync('dist', { recursive: true, force: true });

/** The sources of the modules in dist/, by their names. Each export of package.json is one. */
const modules = {
  'bundle-check': 'src/server/bundle-check.ts',
  'clock-hook': 'src/tools/processes/clock-hook.ts',
  executor: 'src/server/executor/main.ts',
  'liveness-thread': 'src/server/transport/liveness-thread.ts',
  'run-typescript': 'src/tools/processes/run-typescript.ts',
  'sim-worker': 'src/main/sim-worker.ts',
  watchdog: 'src/server/actors/executor/watchdog.ts',
};
for (const { types, default: file } of Object.values(exports)) {
  if (types !== undefined)
    modules[basename(file, '.js')] = types.replace(/^.\/dist\/types\/(.*)\.d\.ts$/, '$1.ts');
}
for (const [name, source] of Object.entries(modules))
  if (!withServer && /^src\/(server|client)\//.test(source)) delete modules[name];

/** Without the server, the files of src/main/ import an empty module in its place. */
const absentServer = {
  name: 'absent-server',
  setup({ onResolve, onLoad }) {
    if (withServer) return;
    onResolve({ filter: /^\.\.\/server\// }, ({ importer }) =>
      basename(dirname(importer)) === 'main' ? { path: 'server', namespace: 'absent' } : undefined,
    );
    onLoad({ filter: /./, namespace: 'absent' }, () => ({ contents: 'module.exports = {};' }));
  },
};

/** The executable does not contain what it loads with `import()`, except the parts of the node. The rest is a package, or becomes a module. */
const onDemand = {
  name: 'on-demand',
  setup: ({ onResolve }) =>
    onResolve({ filter: /./ }, ({ kind, path, resolveDir }) => {
      if (kind !== 'dynamic-import' || /\/(node|node-storage|member|solutions|loader\/index)\.ts$/.test(path))
        return undefined;
      if (!path.startsWith('.')) return { path, external: true };
      const source = join(resolveDir, path);
      const name = relative('src', source)
        .replace(/^(core|tools)[/\\]/, '')
        .replace(/([/\\]index)?\.ts$/, '')
        .replace(/[/\\]/g, '-');
      modules[name] = source;
      return { path: `./${name}.js`, external: true };
    }),
};

/** The code of pino runs at its first use, and not at the start of each node. */
const latePino = {
  name: 'late-pino',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^pino$/ }, ({ kind, path }) =>
      kind === 'import-statement' ? { path, namespace: 'late' } : undefined,
    );
    onLoad({ filter: /./, namespace: 'late' }, () => ({
      contents: "export const pino = (...args) => require('pino')(...args);",
      resolveDir: '.',
    }));
  },
};

/** Returns the files behind an index, by the names that it exports. `folder` is how an import names its folder. */
function listFilesBehind(index, folder) {
  const statements = [...readFileSync(index, 'utf8').matchAll(/^export \{([^}]*)\} from '(\..*)'/gm)];
  return new Map(
    statements.flatMap(([, names, file]) =>
      names.match(/\w+/g).map((name) => [name, posix.join(folder, file)]),
    ),
  );
}

const RXJS_FILES = listFilesBehind('node_modules/rxjs/dist/esm/index.js', 'rxjs');

/**
 * Lets the modules import only the files that they use, in place of an index. That of rxjs loads 220 files, which takes
 * Node 0.2 s. Through an index of the base, the executor and each command would load all that any part of the server
 * uses. The client keeps the index of rxjs, because it also runs in browsers, where an import map names it.
 */
const partsOfIndexes = ({ inBrowser }) => ({
  name: 'parts-of-indexes',
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.tsx?$/ }, ({ path }) => {
      if (/^(client[/\\]|core[/\\]util[/\\]abort\.ts$)/.test(relative('src', path))) return undefined;
      const contents = readFileSync(path, 'utf8').replace(
        /^import \{([^}]*)\} from '(rxjs|(?:\.\.\/)+(?:machines|core|tools)\/[\w/-]*index\.ts)';/gm,
        (whole, list, index) => {
          if (inBrowser && index === 'rxjs') return whole;
          const files =
            index === 'rxjs' ? RXJS_FILES : listFilesBehind(join(dirname(path), index), dirname(index));
          const names = list
            .split(',')
            .map((name) => name.trim())
            .filter((name) => !/^(type |$)/.test(name));
          const imports = names.map(
            (name) => `import { ${name} } from '${files.get(name.split(' ')[0]) ?? index}';`,
          );
          // The line breaks stay, so that source maps name the right lines.
          return imports.join(' ') + whole.replace(/./g, '');
        },
      );
      return { contents, loader: 'default' };
    }),
});

/** Replaces the module that reads the SQL migrations with their texts. */
const inlineMigrations = {
  name: 'inline-migrations',
  setup: ({ onLoad }) =>
    onLoad({ filter: /postgres[/\\]migrations[/\\]index\.ts$/ }, ({ path }) => {
      const texts = readdirSync(dirname(path))
        .filter((name) => name.endsWith('.sql'))
        .sort()
        .map((name) => readFileSync(join(dirname(path), name), 'utf8'));
      return { contents: `export const MIGRATION_TEXTS = ${JSON.stringify(texts)};` };
    }),
};

// The executable is valid both as an ES module, as in the package, and as CommonJS, as when it is copied into
// a project of that type. So its text has no `import` or `export` statements.
// The check of the Node version runs first, in any version that can parse the file. The function is in
// parentheses so that V8 compiles it at once. Without them, V8 parses the text twice, and a node starts a
// fifth slower. `import()` of node:fs would also load its streams and promises.
const banner = `#!/usr/bin/env node
if (parseInt(process.versions.node, 10) < ${oldestNode}) {
  console.error('actorum needs Node.js ${oldestNode} or later, and this is ' + process.version + ': install a later one from https://nodejs.org');
  process.exit(2);
}
import('node:module').then((function (__modules) {
'use strict';
const __load = __modules.createRequire(process.argv[1]);
const __url = __load('node:url').pathToFileURL(__load('node:fs').realpathSync(process.argv[1])).href;
const require = __modules.createRequire(__url);
const module = { exports: {} };`;

// The executable contains the Maelstrom node with its packages, so that it starts fast and runs when it is copied.
await build({
  ...common,
  entryPoints: { actorum: withServer ? 'src/main/actorum.ts' : 'src/tools/cli/main.ts' },
  plugins: [onDemand, latePino],
  format: 'cjs',
  // V8 reads less text at each start. Stack traces keep their names.
  minifyWhitespace: true,
  lineLimit: 120,
  // For Node, rxjs selects its ES5 build, which is twice as large, and slower for every event.
  alias: { rxjs: './node_modules/rxjs/dist/esm/index.js' },
  define: { 'import.meta.url': '__url' },
  banner: { js: banner },
  footer: { js: '}));' },
});
chmodSync('dist/actorum.js', 0o755);

// A node imports this module at each start, and one file loads faster than six chunks.
const { protocol, ...sharingModules } = modules;
await build({ ...common, entryPoints: { protocol }, packages: 'external', plugins: [checkedXState] });

// The libraries and the other commands import the packages of the user's project, and share their own code.
await build({
  ...common,
  entryPoints: sharingModules,
  packages: 'external',
  splitting: true,
  plugins: [checkedXState, absentServer, inlineMigrations, partsOfIndexes({ inBrowser: false })],
});

/** Adds the files that Jest and Next.js need to load the client and the server. */
async function buildForOtherLoaders() {
  // Jest cannot require an ES module. Node can, and selects that one through the condition `module-sync`.
  await build({
    ...common,
    entryPoints: { client: modules.client },
    packages: 'external',
    plugins: [checkedXState],
    format: 'cjs',
    outExtension: { '.js': '.cjs' },
  });
  writeFileSync(
    'dist/client.d.cts',
    "import client = require('./types/src/client/index.js');\nexport = client;\n",
  );

  // Next.js copies only the files that it finds by reading the code. This module never runs. It names the files whose
  // paths a node computes: its own, and the addon of LMDB.
  const lmdb = JSON.parse(readFileSync('node_modules/lmdb/package.json', 'utf8'));
  const addonFiles = Object.keys(lmdb.optionalDependencies).flatMap((name) =>
    ['index.js', 'node.napi.node', 'node.napi.glibc.node', 'node.napi.musl.node'].map(
      (file) => `${name}/${file}`,
    ),
  );
  const traced = [
    './executor.js',
    './watchdog.js',
    './liveness-thread.js',
    './console.html.gz',
    ...addonFiles,
  ];
  writeFileSync(
    'dist/traced-files.cjs',
    traced.map((file) => `try { require.resolve('${file}'); } catch {}\n`).join(''),
  );
  appendFileSync('dist/bundle-check.js', "export const traceFiles = () => import('./traced-files.cjs');\n");

  // esbuild puts the imports of chunks first. This one shares their first line, so that the source map stays right.
  writeFileSync('dist/node.js', `import './bundle-check.js'; ${readFileSync('dist/node.js', 'utf8')}`);
}
if (withServer) await buildForOtherLoaders();

// Chunks are named by their contents, so those of earlier builds remain.
for (const name of readdirSync('dist')) {
  if (/\.js(\.map)?$/.test(name) && !written.has(name) && !name.endsWith('-page.js')) rmSync(`dist/${name}`);
}

await buildPages(build);
if (withServer)
  await buildConsole((options) => build({ ...options, plugins: [partsOfIndexes({ inBrowser: true })] }));

writeFileSync(
  'dist/LICENSES.txt',
  `actorum.js and the pages contain code of these packages.\n\n${licences(bundled).join('\n')}`,
);

// In a clone, commands compare the sources with this list (src/core/platform/package.ts). The package does not contain it.
const fingerprints = [...sources].map((file) => ({
  file,
  modifiedMs: statSync(file).mtimeMs,
  hash: createHash('sha1').update(readFileSync(file)).digest('base64'),
}));
writeFileSync('dist/sources.json', JSON.stringify(fingerprints));

function run(command, ...args) {
  const { status } = spawnSync(command, args, { stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
}

if (withTypes) {
  run('node_modules/.bin/tsc', '-p', 'scripts/tsconfig.types.json');
  if (withServer) run(process.execPath, 'scripts/client-package.mjs', 'dist/actorum-client');
}
