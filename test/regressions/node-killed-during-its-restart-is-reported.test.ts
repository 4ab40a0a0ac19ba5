// Two faults may kill the same node: `kill` restarts it, and `kill-all` kills it again before it has answered
// `init`. The harness reported this as a node that does not restart after kill -9. Now the harness reports
// only a process that ends by itself.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Prng } from '../../src/core/util/prng.ts';
import { ProcessCluster, type ProcessMember, StartError } from '../../src/tools/processes/cluster.ts';
import { Network } from '../../src/tools/processes/network.ts';

let root = '';
beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'actorum-member-'));
});
afterAll(() => rmSync(root, { recursive: true, force: true }));

function memberThat(does: string): ProcessMember {
  const network = new Network({
    latency: { kind: 'constant', meanMs: 0 },
    prng: new Prng(1),
    nowMs: () => performance.now(),
    onViolation: (_, problem) => {
      throw new Error(problem);
    },
  });
  const cluster = new ProcessCluster({
    program: { name: 'test', file: process.execPath, args: ['-e', does] },
    logDir: root,
    nodes: ['n1'],
    network,
    initTimeoutMs: 60_000,
    onExit: (_, how) => {
      throw new Error(how);
    },
  });
  return cluster.member('n1');
}

test('a node that the harness kills during its restart is not reported', async () => {
  const member = memberThat('setInterval(() => {}, 1000)');
  member.launch();
  const introduced = member.introduce();
  await member.crash();
  await expect(introduced).resolves.toBeUndefined();
  expect(member.isRunning).toBe(false);
});

test('a node that ends by itself during its restart is reported', async () => {
  const member = memberThat('process.exit(4)');
  member.launch();
  await expect(member.introduce()).rejects.toThrow(StartError);
});
