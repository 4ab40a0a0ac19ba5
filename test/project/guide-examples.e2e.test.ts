import { spawnSync } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';

/** Type-checks the manual's examples against the built package. An example may use the names below without declaring them. */
const COMMON_NAMES = `
import type * as client from 'actorum/client';
import type * as server from 'actorum/node';
import type * as xstate from 'xstate';
import type * as example from './examples/order/order.ts';

declare global {
  const connect: typeof client.connect;
  const cluster: client.Cluster;
  const order: typeof example.order;
  const actor: ReturnType<typeof cluster.actor<typeof order>>;
  const ref: Awaited<ReturnType<typeof actor.ref>>;
  const startNode: typeof server.startNode;
  const createMachine: typeof xstate.createMachine;
  const fromPromise: typeof xstate.fromPromise;
  type Authorize = server.Authorize;
  type DurableMeta = server.DurableMeta;
}`;

/** An example leaves out the reader's own names and modules, and may read a field of an old export. */
const OMISSIONS =
  /: (Cannot find (name|namespace)|Cannot find module '(?!actorum)|No value exists in scope)|'actorum' does not/;

/** Excerpts with gaps, and whole programs with untyped machines, which other tests run. */
const UNCHECKED = /…|from 'actorum\/protocol'.*from 'xstate'|from 'node:test'/s;

/** An example may be some fields of an object, or the end of a function. */
function complete(code: string): string {
  if (/^(\/\/.*\n)* *\w+: /.test(code)) return `({ ${code} });`;
  return code.startsWith('return') ? `() => { ${code} };` : code;
}

function listExamples(): { readonly place: string; readonly code: string; readonly extension: string }[] {
  return globSync('docs/{,actors/,reference/}*.md').flatMap((page) => {
    const text = readFileSync(page, 'utf8');
    // documentation.test.ts compares a quotation with its file, which the gate type-checks.
    const blocks = text.matchAll(/(<!-- quotes \S+ -->\s+)?^```([jt]sx?)\n(.*?)^```$/gms);
    return [...blocks]
      .filter(([, quotes, , code]) => quotes === undefined && !UNCHECKED.test(code!))
      .map(({ 2: language, 3: code, index }) => ({
        place: `${page}:${text.slice(0, index).split('\n').length}`,
        code: complete(code!),
        extension: language!.endsWith('x') ? 'tsx' : language === 'js' ? 'js' : 'ts',
      }));
  });
}

it('the examples of the manual fit the types of the package', () => {
  const project = mkdtempSync(join(tmpdir(), 'guide-examples-'));
  onTestFinished(() => rmSync(project, { recursive: true }));
  for (const name of ['package.json', 'dist', 'node_modules', 'examples'])
    symlinkSync(resolve(name), join(project, name));
  const wrong = {
    place: 'planted',
    code: "await cluster.put('key', 1, { ifMissing: true });",
    extension: 'js',
  };
  const examples = [wrong, ...listExamples()];
  const files = examples.map(({ code, extension }, index) => {
    writeFileSync(join(project, `${index}.${extension}`), code);
    return `${index}.${extension}`;
  });
  writeFileSync(join(project, 'common.d.ts'), COMMON_NAMES);
  const compilerOptions = {
    ...{
      module: 'preserve',
      target: 'esnext',
      lib: ['esnext'],
      types: ['node'],
      jsx: 'preserve',
      moduleDetection: 'force',
    },
    ...{ noEmit: true, checkJs: true, skipLibCheck: true, allowImportingTsExtensions: true },
    ...{ strict: false, preserveSymlinks: true },
  };
  writeFileSync(
    join(project, 'tsconfig.json'),
    JSON.stringify({ compilerOptions, files: ['common.d.ts', ...files] }),
  );

  const { stdout } = spawnSync(resolve('node_modules/.bin/tsc'), { cwd: project, encoding: 'utf8' });
  const errors = stdout
    .split('\n')
    .filter((line) => line.includes('error TS') && !OMISSIONS.test(line))
    .map((line) => line.replace(/^(\d+)\.\w+/, (_, index) => examples[index]!.place));
  expect(errors).toEqual([expect.stringMatching(/^planted/)]);
});
