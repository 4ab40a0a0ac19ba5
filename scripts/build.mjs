// Builds dist/: the executable bundle, one bundle for each public entry point, and the type declarations. A
// bundle starts five times faster than the sources with a loader.
import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import * as esbuild from 'esbuild';
import { buildPages } from './pages.mjs';

// The first `npx actorum` in a clone runs `prepare` once more. The build exists already.
const { npm_command: npm, npm_lifecycle_event: step } = process.env;
if (npm === 'exec' && step === 'prepare' && existsSync('dist/actorum.js')) process.exit();

const withTypes = !process.argv.includes('--no-types');
const common = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  format: 'esm',
  sourcemap: true,
  legalComments: 'none',
  logLevel: 'warning',
  // Installed beside this package, and loaded on first use.
  external: ['@resvg/resvg-js', 'elkjs', 'jiti', 'lmdb'],
};

/** The packages that are included in the bundles. */
const bundled = new Set();

/** edn-data is CommonJS, so every bundle with a checker would contain it, also those that read no history. */
const readerOnDemand = {
  name: 'reader-on-demand',
  setup: ({ onResolve }) =>
    onResolve({ filter: /^\.\/parse\.ts$/ }, ({ path, resolveDir }) =>
      resolveDir.endsWith(`${sep}histories`)
        ? { path: join(resolveDir, path), sideEffects: false }
        : undefined,
    ),
};

async function build(options) {
  const plugins = [...(options.plugins ?? []), readerOnDemand];
  const built = await esbuild.build({ ...options, plugins, metafile: true });
  const names = Object.keys(built.metafile.inputs).flatMap(
    (file) => /node_modules\/((?:@[^/]+\/)?[^/]+)\//.exec(file)?.[1] ?? [],
  );
  for (const name of names) bundled.add(name);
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

// Log entries survive many collections of young objects. With a larger young generation, a node under load
// needs a fifth less time (measured with npm run bench:node). V8 accepts this size only on its command line.
const shebang = '#!/usr/bin/env -S node --max-semi-space-size=64';
// The executable is valid both as an ES module, as in the package, and as CommonJS. Node before 20.19 and
// 22.7 loads it as CommonJS when it is copied elsewhere. So its text has no `import` or `export` statements.
// The check of the Node version runs first, in any version that can parse the file. The function is in
// parentheses so that V8 compiles it at once. Without them, V8 parses the text twice, and a node starts a
// fifth slower.
const { engines } = JSON.parse(readFileSync('package.json', 'utf8'));
const oldestNode = /^>=(\d+)$/.exec(engines.node)[1];
const banner = {
  js: `${shebang}
if (parseInt(process.versions.node) < ${oldestNode}) {
  console.error('actorum needs Node.js ${oldestNode} or later, and this is ' + process.version + ': install a later one from https://nodejs.org');
  process.exit(2);
}
Promise.all([import('node:module'), import('node:fs'), import('node:url')]).then((function (loaded) {
'use strict';
const [{ createRequire }, { realpathSync }, { pathToFileURL }] = loaded;
const __url = pathToFileURL(realpathSync(process.argv[1])).href;
const require = createRequire(__url);
const module = { exports: {} };`,
};
const footer = { js: '}));' };
// These modules are separate bundles, which the executable loads when they are used.
const BUNDLES = {
  'cli/backup.ts': 'backup',
  'cli/charts.ts': 'charts-command',
  'cli/check.ts': 'check-command',
  'cli/test.ts': 'harness',
  'cli/play.ts': 'play',
  'scenario/index.ts': 'actors-under-test',
  'cli/sim.ts': 'sim',
  'inspect/index.ts': 'inspect',
  'cli/lab.ts': 'lab',
  'cli/new.ts': 'new',
  'report/index.ts': 'report',
  'cli/worker.ts': 'workers',
  'cli/serve.ts': 'serve',
  'cli/verify.ts': 'verify-command',
};
const besides = {
  name: 'besides',
  setup: ({ onResolve }) =>
    onResolve({ filter: /\.ts$/ }, ({ kind, path, resolveDir }) => {
      const [folder, file] = join(resolveDir, path).split(sep).slice(-2);
      const bundle = BUNDLES[`${folder}/${file}`];
      if (kind !== 'dynamic-import' || bundle === undefined) return undefined;
      return { path: `./${bundle}.js`, external: true };
    }),
};
// For Node, rxjs selects its ES5 build, which is twice as large, and slower for every event.
const alias = { rxjs: './node_modules/rxjs/dist/esm/index.js' };
await build({
  ...common,
  alias,
  entryPoints: { actorum: 'src/cli/main.ts' },
  outdir: 'dist',
  plugins: [besides],
  format: 'cjs',
  define: { 'import.meta.url': '__url' },
  banner,
  footer,
});
await build({
  ...common,
  alias,
  splitting: true,
  chunkNames: 'commands-[hash]',
  entryPoints: {
    'actors-under-test': 'src/testing/scenario/index.ts',
    'check-command': 'src/cli/check.ts',
    'check-worker': 'src/testing/model-check/worker.ts',
    harness: 'src/cli/test.ts',
    play: 'src/cli/play.ts',
    sim: 'src/cli/sim.ts',
    'verify-command': 'src/cli/verify.ts',
  },
  outdir: 'dist',
  plugins: [besides],
});
await build({
  ...common,
  entryPoints: {
    backup: 'src/cli/backup.ts',
    'charts-command': 'src/cli/charts.ts',
    inspect: 'src/ui/inspect/index.ts',
    lab: 'src/cli/lab.ts',
    new: 'src/cli/new.ts',
    report: 'src/testing/report/index.ts',
    workers: 'src/cli/worker.ts',
    serve: 'src/cli/serve.ts',
  },
  alias,
  outdir: 'dist',
  // The libraries for HTTP and WebSockets are CommonJS.
  banner: {
    js: "import { createRequire as __createRequire } from 'node:module';\nconst require = __createRequire(import.meta.url);",
  },
});
// A node inside other programs runs their machines, so it uses their xstate.
await build({
  ...common,
  entryPoints: { node: 'src/server/index.ts' },
  external: [...common.external, 'xstate'],
  alias,
  outdir: 'dist',
  banner: {
    js: "import { createRequire as __createRequire } from 'node:module';\nconst require = __createRequire(import.meta.url);",
  },
});
await buildPages(build);
// The inspector in browsers. It loads the page only when it is shown.
await build({
  ...common,
  platform: 'browser',
  target: 'es2022',
  entryPoints: { 'inspector-browser': 'src/ui/inspect/browser.ts' },
  outdir: 'dist',
  external: ['./inspect-page.js'],
});
chmodSync('dist/actorum.js', 0o755);

// Libraries do not include their dependencies, so that their charts use the importer's xstate.
await build({
  ...common,
  packages: 'external',
  splitting: true,
  entryPoints: {
    machines: 'machines/index.ts',
    accelerate: 'src/runtime/accelerate/index.ts',
    charts: 'src/ui/charts/index.ts',
    check: 'src/testing/model-check/index.ts',
    client: 'src/client/index.ts',
    inspector: 'src/ui/inspect/inspector.ts',
    verify: 'src/testing/histories/index.ts',
    testing: 'src/testing/paths/index.ts',
  },
  outdir: 'dist',
});

writeFileSync(
  'dist/LICENSES.txt',
  `The files in this folder contain code of these packages.\n\n${licences(bundled).join('\n')}`,
);

if (withTypes) {
  const { status } = spawnSync('npx', ['tsc', '-p', 'tsconfig.build.json'], { stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
}
