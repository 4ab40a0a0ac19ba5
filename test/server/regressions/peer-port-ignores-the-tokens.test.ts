import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { readServeOptions } from '../../../src/server/cli/serve.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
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
  const cluster = await EmbeddedCluster.start(['n1', 'n2', 'n3'], ...tokenFile('boss admin', 'clerk write'));
  for (const options of [[], tokenFile('clerk admin')]) {
    await cluster.stop('n3');
    const { length } = cluster.log('n3');
    await cluster.run('n3', ...options);
    await eventually(() => expect(cluster.log('n3').slice(length)).toMatch(/--token-file| leads/));
    expect(cluster.log('n3').slice(length)).toMatch(/share no admin token|uses TLS or a --token-file/);
  }
  await cluster.stop('n3');
  await cluster.run('n3', ...tokenFile('successor admin', 'boss admin'));
  await cluster.ready('n3');
});

it('a node of a cluster does not start with tokens that cannot connect it', () => {
  const args = ['--cluster', 'n1=127.0.0.1:1,n2=127.0.0.1:2', ...tokenFile('clerk write')];
  expect(() => readServeOptions(args, {})).toThrow('has no admin token');
});
