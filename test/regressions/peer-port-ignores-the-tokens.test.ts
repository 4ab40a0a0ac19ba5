import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { readServeOptions } from '../../src/cli/serve.ts';
import { ServedCluster } from '../server/served-cluster.ts';
import { soakOnly } from '../support/more.ts';
import { eventually } from '../transport/nodes.ts';

/**
 * A user without a token could read and write all data of a cluster that had tokens and no TLS.
 *
 * Cause: only the HTTP port asked for a token. The port for other nodes believed the name in any handshake.
 */

const directory = mkdtempSync(join(tmpdir(), 'actorum-tokens-'));
afterAll(() => rmSync(directory, { recursive: true }));

function tokenFile(...lines: readonly string[]): readonly string[] {
  const file = join(directory, lines.join());
  writeFileSync(file, lines.join('\n'));
  return ['--token-file', file];
}

it('only a node with an admin token of the cluster can take the place of a member', async () => {
  const cluster = await ServedCluster.start(
    ['n1', ...soakOnly('n2'), 'n3'],
    ...tokenFile('boss admin', 'clerk write'),
  );
  onTestFinished(() => cluster.end());
  for (const options of [[], tokenFile('clerk admin')]) {
    await cluster.stop('n3');
    const { length } = cluster.output('n3');
    cluster.run('n3', ...options);
    await eventually(() => expect(cluster.output('n3').slice(length)).toMatch(/--token-file|is ready/));
    expect(cluster.output('n3').slice(length)).toMatch(/share no admin token|uses TLS or a --token-file/);
  }
  await cluster.stop('n3');
  cluster.run('n3', ...tokenFile('successor admin', 'boss admin'));
  await cluster.ready('n3');
});

it('a node of a cluster does not start with tokens that cannot connect it', () => {
  const args = ['--cluster', 'n1=127.0.0.1:1,n2=127.0.0.1:2', ...tokenFile('clerk write')];
  expect(() => readServeOptions(args, {})).toThrow('has no admin token');
});
