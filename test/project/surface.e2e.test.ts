import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type NodeOptions, startNode } from '../../src/server/index.ts';
import { makeFolder } from '../server/conflict-nodes.ts';
import { freePorts } from '../support/ports.ts';
import { hasPostgres, newSchema } from '../support/postgres.ts';
import { ignoreStalls } from '../support/stalls.ts';
import { listTypes } from './surface/types.ts';

ignoreStalls();

const CHANGED =
  'The public surface has changed. If that breaks a documented program, give its upgrade step in CHANGELOG.md. ' +
  'Then accept the change with "npx vitest run surface -u"';

const actorum = (...args: string[]) =>
  execFileSync(process.execPath, ['dist/actorum.js', ...args], { encoding: 'utf8' });

/** The terms that a help lists: commands, actions, options with their values, faults and workloads. */
function listTerms(help: string) {
  const lists = help.replace(/^(Examples?|Try):\n(.+\n)+/gm, '');
  const terms = [...lists.matchAll(/^ {2}(\S.*?)(?: {2,}\S.*|)$/gm)].map(([, term]) => term!);
  return [...new Set(terms)].sort();
}

function listCommands() {
  const names = listTerms(actorum('--help')).filter((term) => /^\w[\w-]*$/.test(term));
  return names.flatMap((name) => {
    const brief = actorum(name, '--help');
    const help = brief.includes('--help-all') ? actorum(name, '--help-all') : brief;
    return [/^Usage: (.*)/.exec(help)![1]!, ...listTerms(help).map((term) => `actorum ${name} ${term}`)];
  });
}

/** The routes with their parameters, and the metrics with their types, as a node with these options publishes them. */
async function listServed(options: NodeOptions) {
  const node = await startNode({ http: '127.0.0.1:0', logLevel: 'error', stopTimeoutMs: 0, ...options });
  try {
    const { paths } = (await (await fetch(`${node.url}/openapi.json`)).json()) as {
      paths: Record<string, Record<string, { parameters?: { name: string }[] }>>;
    };
    const routes = Object.entries(paths).flatMap(([path, methods]) =>
      Object.entries(methods).flatMap(([method, { parameters = [] }]) => {
        const route = `${method.toUpperCase()} ${path}`;
        const names = parameters.map(({ name }) => name).filter((name) => !path.includes(`{${name}}`));
        return [route, ...names.map((name) => `${route} takes ${name}`)];
      }),
    );
    const metrics = (await (await fetch(`${node.url}/metrics`)).text()).match(/(?<=^# TYPE )actorum_.*/gm);
    // Each type of actor repeats the routes of `/actors/{type}`.
    return [...routes.filter((route) => !route.includes('/actors/order')), ...metrics!];
  } finally {
    await node.stop();
  }
}

/** Each route and metric once, with the stores that have it. */
async function listRoutesAndMetrics() {
  const actors = ['examples/order/order.ts'];
  const { store, storeSchema } = await newSchema();
  const [port] = await freePorts(1);
  const dataDir = () => join(makeFolder(), 'data');
  const served = {
    raft: await listServed({ actors, dataDir: dataDir(), etcd: `127.0.0.1:${port}` }),
    lww: await listServed({ workload: 'lww-kv', dataDir: dataDir() }),
    vv: await listServed({ workload: 'lww-kv', mode: 'vv', dataDir: dataDir() }),
    postgres: await listServed({ actors, store, storeSchema }),
  };
  const storesOf = (line: string) =>
    Object.entries(served).flatMap(([name, lines]) => (lines.includes(line) ? [name] : []));
  return [...new Set(Object.values(served).flat())]
    .sort()
    .map((line) => `${line} (${storesOf(line).join(', ')})`);
}

it.skipIf(!hasPostgres)('the public surface is the committed one', async () => {
  const sections = {
    'Commands and options': listCommands(),
    'Routes and metrics': await listRoutesAndMetrics(),
    'Exported names and their types': listTypes(),
  };
  const text = Object.entries(sections).map(([title, lines]) => `# ${title}\n\n${lines.join('\n')}\n`);
  await expect(text.join('\n'), CHANGED).toMatchFileSnapshot('surface/surface.txt');
});
