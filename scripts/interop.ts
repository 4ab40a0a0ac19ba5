// npm run interop: other people's programs, run against the packed package. It is too slow for the gate.
import { execFileSync } from 'node:child_process';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { isInstalled } from '../test/support/programs.ts';
import { etcdctl } from './interop/etcdctl.ts';
import { kubernetes } from './interop/kubernetes.ts';
import { patroni } from './interop/patroni.ts';
import { type Recipe, Workspace } from './interop/workspace.ts';

/** To add a recipe, write a file in interop/ and name it here. */
const RECIPES: Record<string, Recipe> = { etcdctl, patroni, kubernetes };

const { only, node, control } = new Command('npm run interop --')
  .description(
    'Packs the build in dist/, installs it, and runs real programs with it. A missing program fails its recipe.',
  )
  .addOption(new Option('--only <recipes...>', 'run only these').choices(Object.keys(RECIPES)))
  .option('--node <path>', 'the Node that runs the installed package', process.execPath)
  .option('--control', 'run the clients of etcd against etcd itself, which tests the recipes')
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
  .parse()
  .opts();

const root = mkdtempSync(join(tmpdir(), 'actorum-interop-'));
// Some programs run as another user.
chmodSync(root, 0o711);
process.once('exit', () => rmSync(root, { recursive: true, force: true, maxRetries: 5 }));
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

const packed = execFileSync('npm', ['pack', '--silent', '--ignore-scripts', '--pack-destination', root], {
  encoding: 'utf8',
});
const tarball = join(root, packed.trim());

for (const [name, { needs, run }] of Object.entries(RECIPES)) {
  if (only !== undefined && !only.includes(name)) continue;
  process.stdout.write(`${name}\n`);
  const workspace = new Workspace(join(root, name), { tarball, node, isControl: control === true });
  try {
    for (const [program, source] of Object.entries(needs))
      if (!isInstalled(program)) throw new Error(`${program} is not on PATH; install ${source}`);
    await run(workspace);
  } catch (error) {
    process.stdout.write(`${workspace.logTails()}\n  FAILED  ${(error as Error).message}\n`);
    process.exitCode = 1;
  } finally {
    workspace.close();
  }
}
