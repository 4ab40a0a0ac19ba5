import { execFile } from 'node:child_process';
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { order } from '../../../examples/order/order.ts';
import { startNode } from '../../../src/server/index.ts';
import { SOAK } from '../../support/more.ts';

/** The package actorum-client: written as the build does it, packed, and installed into an empty project. */

const TSC = resolve('node_modules/@typescript/native/bin/tsc');

const PROGRAM = `import { connect, RequestFailed } from 'actorum-client';
import { setup, waitFor } from 'xstate';

const order = setup({ types: { events: {} as { type: 'PAY'; amount: number } } }).createMachine({
  initial: 'open',
  states: { open: {}, paid: {} },
});

export async function use(url: string): Promise<unknown> {
  const cluster = connect([url], { timeoutMs: 30_000, deadlineMs: 60_000 });
  await cluster.put('visits', 1);
  const visits: number | undefined = (await cluster.get<number>('visits')).value;
  const refusal = await cluster.put('visits', 2, { ifAbsent: true }).catch((error: unknown) => error);
  const actor = cluster.actor<typeof order>('order', 'o-1');
  // @ts-expect-error: the actor has the types of its machine
  const _unknown = () => actor.send({ type: 'FLY' });
  await actor.send({ type: 'PAY', amount: 5 });
  const { value } = await waitFor(await actor.ref(), (snapshot) => snapshot.matches('paid'));
  cluster.close();
  return [visits, refusal instanceof RequestFailed && refusal.status, value];
}
`;

const folder = mkdtempSync(join(tmpdir(), 'client-package-'));
const project = join(folder, 'project');
const modules = join(project, 'node_modules');

/** @returns the output of the command @throws Error with the output if it fails */
async function run(cwd: string, command: string, ...args: readonly string[]): Promise<string> {
  // vitest.config.ts hides the certificates from all other processes.
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: process.env.REGISTRY_CA_CERTS };
  const { stdout } = await promisify(execFile)(command, args, { cwd, env }).catch((error) => {
    throw new Error(`${error.message}${error.stdout}`);
  });
  return stdout.trim();
}

/** Links the packages that an installed package needs from this repository, as npm would install them. */
function linkDependencies(name: string): void {
  const manifest = JSON.parse(readFileSync(join(modules, name, 'package.json'), 'utf8'));
  const { dependencies, peerDependencies, optionalDependencies } = manifest;
  for (const needed of Object.keys({ ...dependencies, ...peerDependencies, ...optionalDependencies })) {
    if (readdirSync(modules).includes(needed)) continue;
    symlinkSync(resolve('node_modules', needed), join(modules, needed));
    linkDependencies(needed);
  }
}

beforeAll(async () => {
  await run('.', process.execPath, 'scripts/client-package.mjs', join(folder, 'written'));
  const tarball = join(folder, await run(folder, 'npm', 'pack', '--silent', './written'));
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{"type":"module"}');
  writeFileSync(join(project, 'use.ts'), PROGRAM);
  if (SOAK) {
    await run(project, 'npm', 'install', '--no-audit', '--no-fund', '--engine-strict', tarball);
    return;
  }
  // The gate needs no registry.
  mkdirSync(join(modules, 'actorum-client'), { recursive: true });
  await run(join(modules, 'actorum-client'), 'tar', '-xzf', tarball, '--strip-components=1');
  linkDependencies('actorum-client');
}, 300_000);
afterAll(() => rmSync(folder, { recursive: true }));

it('installs three packages beside XState, all without native code', () => {
  const names = readdirSync(modules).filter((name) => !name.startsWith('.'));
  expect(names).toEqual(['actorum-client', 'rxjs', 'tslib', 'xstate']);
  const files = names.flatMap((name) =>
    readdirSync(join(modules, name), { recursive: true, encoding: 'utf8' }),
  );
  expect(files.filter((file) => /node_modules|\.(node|gyp|wasm)$/.test(file))).toEqual([]);
  expect(readdirSync(join(modules, 'actorum-client'))).toEqual(
    expect.arrayContaining(['LICENSE', 'README.md']),
  );
});

it('has types for a strict project, whose program uses keys and actors of a real node', async () => {
  const options = ['--strict', '--module', 'nodenext', '--target', 'es2022', '--skipLibCheck', 'false'];
  expect(await run(project, process.execPath, TSC, ...options, 'use.ts')).toBe('');
  const node = await startNode({
    dataDir: join(folder, 'data'),
    http: '127.0.0.1:0',
    actors: { order },
    electionTimeoutMs: 8000,
  });
  onTestFinished(() => node.stop());
  writeFileSync(
    join(project, 'main.js'),
    "import { use } from './use.js';\nconsole.log(JSON.stringify(await use(process.argv[2])));",
  );
  expect(JSON.parse(await run(project, process.execPath, 'main.js', node.url))).toEqual([1, 412, 'paid']);
});

it('can be bundled for a browser, with nothing but its declared packages', async () => {
  const { metafile, warnings } = await build({
    absWorkingDir: project,
    entryPoints: ['use.ts'],
    bundle: true,
    platform: 'browser',
    format: 'esm',
    write: false,
    metafile: true,
  });
  expect(warnings).toEqual([]);
  expect(Object.values(metafile.outputs).flatMap(({ imports }) => imports)).toEqual([]);
  // esbuild names the source of each part in a comment. Only valibot is bundled, with its license.
  const code = readFileSync(join(modules, 'actorum-client/index.js'), 'utf8');
  expect(code).not.toMatch(/node_modules\/(?!valibot\/)/);
  expect(code).toContain('Includes parts of valibot');
});

it('can be required where ES modules cannot, as in Jest, and is a single copy elsewhere', async () => {
  const required = "require('actorum-client').connect";
  expect(
    await run(project, process.execPath, '--no-experimental-require-module', '-p', `typeof ${required}`),
  ).toBe('function');
  const compare = `import('actorum-client').then(({ connect }) => console.log(String(connect === ${required})))`;
  expect(await run(project, process.execPath, '-e', compare)).toBe('true');
});
