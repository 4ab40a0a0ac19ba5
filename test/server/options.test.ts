import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { readServeOptions } from '../../src/server/cli/serve.ts';
import { type NodeOptions, startNode } from '../../src/server/index.ts';
import { checkOptions } from '../../src/server/options.ts';

const folder = mkdtempSync(join(tmpdir(), 'options-'));
afterAll(() => rmSync(folder, { recursive: true }));

function file(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

test.each<[NodeOptions, string, string, string]>([
  [{ id: 'a b' }, 'id is "a b"', '--id=a\tb', '--id is "a\tb"'],
  [{ dataDir: '' }, 'dataDir is ""', '--data-dir=', '--data-dir is ""'],
  [{ http: '7070x' }, 'http is "7070x"', '--http 7070x', '--http is "7070x"'],
  [{ http: '0.0.0.0:1' }, 'add tls.cert, tls.key and tls.ca', '--http 0.0.0.0:1', '--http 0.0.0.0 is open'],
  [
    { heartbeatMs: 1.5 },
    'heartbeatMs is 1.5; it takes a whole',
    '--heartbeat-ms 1.5',
    '--heartbeat-ms is 1.5',
  ],
  [{ heartbeatMs: 400 }, 'below electionTimeoutMs', '--heartbeat-ms 400', '--heartbeat-ms is 400'],
  [
    { stepTimeoutMs: 600, executorTimeoutMs: 600 },
    'below executorTimeoutMs, which is 600',
    '--step-timeout-ms 600 --executor-timeout-ms 600',
    '--step-timeout-ms is 600',
  ],
  [{ tls: { cert: 'c' } as never }, 'tls.key is missing', '--tls-cert c', '--tls-key is missing'],
  [{ tokenFile: '/none' }, 'tokenFile /none: ', '--token-file /none', '--token-file /none: '],
  [{ cluster: { n2: 'h:1' } }, 'cluster does not name n1', '--cluster n2=h:1', '--cluster does not name n1'],
  [{ cluster: { n1: 'h' } }, 'cluster has "n1" at "h"', '--cluster n1=h', '--cluster has "n1" at "h"'],
  [{ join: 'h:1' }, 'join is "h:1"', '--join h:1', '--join is "h:1"'],
])('startNode and serve refuse %j, each under its own names', async (options, message, line, other) => {
  const error = (await startNode(options).catch((thrown) => thrown)) as Error;
  expect(error.message).toContain(message);
  expect(error.message).not.toContain('--');
  expect(() => readServeOptions(line.split(' '), {})).toThrow(other);
});

test.each<[unknown, string]>([
  [null, 'the argument is null; it takes an object'],
  [{ datadir: 'x' }, 'there is no option datadir; the options are id, '],
  [{ insecure: 'false' }, 'insecure is "false"; it takes true or false'],
  [{ stepTimeoutMs: '250' }, 'stepTimeoutMs is "250"; it takes a whole number from 1 to 3600000'],
  [{ cluster: 'n1=h:1' }, 'cluster is "n1=h:1"; it takes names with addresses'],
  [{ dataDir: file('plain', '') }, `dataDir ${join(folder, 'plain')}: `],
])('startNode refuses %j', async (options, message) => {
  await expect(startNode(options as NodeOptions)).rejects.toThrow(message);
});

test('values are not read as command-line text', () => {
  const cluster = { n1: '127.0.0.1:1', 'a=b,c': '127.0.0.1:2' };
  expect(checkOptions({ cluster, dataDir: '--help' })).toMatchObject({ members: cluster, dataDir: '--help' });
});

test('serve refuses an empty ACTORUM_STORE, and ignores other empty variables', () => {
  expect(() => readServeOptions([], { ACTORUM_STORE: '' })).toThrow('--store');
  expect(readServeOptions([], { ACTORUM_ID: '' })).toMatchObject({ id: 'n1' });
});

test('serve prefers the command line to the environment, and that to the configuration file', () => {
  const config = { id: 'file', 'cluster-name': 'file', 'rate-limit': 5, actors: ['a.ts', 'b.ts'] };
  const environment = { ACTORUM_ID: 'variable', ACTORUM_CLUSTER_NAME: 'variable', ACTORUM_INSECURE: 'false' };
  const args = ['--config', file('config.json', JSON.stringify(config)), '--id', 'line'];
  expect(readServeOptions(args, environment)).toMatchObject({
    id: 'line',
    clusterName: 'variable',
    rateLimit: 5,
    actors: ['a.ts', 'b.ts'],
  });
  expect(() => readServeOptions(['--http', '0.0.0.0:1'], environment)).toThrow('there is no TLS');
});

test('startNode refuses another runtime than Node.js', async () => {
  Object.assign(process.versions, { bun: '1.3.0' });
  const started = startNode({}).finally(() => Reflect.deleteProperty(process.versions, 'bun'));
  await expect(started).rejects.toThrow('a node needs Node.js, and this is bun 1.3.0; start it with');
});

test('a single node may be named like a property of every object', async () => {
  const node = await startNode({ id: 'constructor', dataDir: join(folder, 'named'), http: '127.0.0.1:0' });
  const members = await (await fetch(`${node.url}/members`)).json();
  await node.stop();
  expect(members).toMatchObject({ voters: ['constructor'] });
});
