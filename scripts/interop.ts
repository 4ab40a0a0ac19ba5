// npm run interop: other people's programs, run against the packed package. It is too slow for the gate.
import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, Option } from 'commander';
import { isInstalled } from '../test/support/programs.ts';
import { move } from './interop/etcd-move.ts';
import { etcdctl } from './interop/etcdctl.ts';
import { failover } from './interop/failover.ts';
import { guides } from './interop/guides.ts';
import { kubernetes } from './interop/kubernetes.ts';
import { mermaid } from './interop/mermaid.ts';
import { opentelemetry, sentry } from './interop/monitoring.ts';
import { next } from './interop/next.ts';
import { openapi } from './interop/openapi.ts';
import { orms } from './interop/orms.ts';
import { patroni } from './interop/patroni.ts';
import { nginx, servers, vite } from './interop/servers.ts';
import { shop } from './interop/shop.ts';
import { stately } from './interop/stately.ts';
import { systemd } from './interop/systemd.ts';
import { deploy, jest, pnpm } from './interop/tooling.ts';
import { type Recipe, Workspace } from './interop/workspace.ts';

/** To add a recipe, write a file in interop/ and name it here. */
const RECIPES: Record<string, Recipe> = {
  etcdctl,
  patroni,
  failover,
  kubernetes,
  move,
  guides,
  next,
  vite,
  servers,
  nginx,
  shop,
  sentry,
  opentelemetry,
  openapi,
  orms,
  jest,
  pnpm,
  deploy,
  systemd,
  mermaid,
  stately,
};

const {
  only,
  node: nodes,
  control,
  cache,
} = new Command('npm run interop --')
  .description(
    'Packs the build in dist/, installs it, and runs real programs with it. A missing program fails its recipe.',
  )
  .addOption(new Option('--only <recipes...>', 'run only these').choices(Object.keys(RECIPES)))
  .option('--node <paths...>', 'run each recipe with each of these Node executables', [process.execPath])
  .option(
    '--cache <dir>',
    'install the packages here, outside the repository, and keep them for the next run',
  )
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

const settings = { tarball, node: process.execPath, isControl: control === true };
const selected = Object.entries(RECIPES).filter(([name]) => only?.includes(name) ?? true);

const shared = new Workspace(resolve(cache ?? root), settings);
await shared.install('xstate@5.33.4', ...selected.flatMap(([, { packages = [] }]) => packages));

for (const node of nodes) {
  const version = await shared.run(resolve(node), ['--version']);
  for (const [name, recipe] of selected) {
    process.stdout.write(`${name} on Node ${version}\n`);
    const dir = join(shared.dir, `${name}-${version}`);
    rmSync(dir, { recursive: true, force: true });
    await runRecipe(recipe, new Workspace(dir, { ...settings, node: resolve(node) }));
  }
}

async function runRecipe({ needs = {}, run }: Recipe, workspace: Workspace): Promise<void> {
  try {
    for (const [program, source] of Object.entries(needs))
      if (!existsSync(program) && !isInstalled(program))
        throw new Error(`${program} is not on PATH; install ${source}`);
    workspace.write('package.json', '{}');
    await run(workspace);
  } catch (error) {
    process.stdout.write(`${workspace.logTails()}\n  FAILED  ${(error as Error).message}\n`);
    process.exitCode = 1;
  } finally {
    workspace.close();
  }
}
