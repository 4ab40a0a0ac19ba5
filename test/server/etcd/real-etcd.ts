import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { etcdOptions, type Member, planMembers } from '../support/etcd.ts';

/** Runs the `etcd` on PATH until the end of the test, and returns its client address. */
export async function startRealEtcd(directory: string, ...options: string[]): Promise<string> {
  const [member] = (await planMembers(1)) as [Member];
  const args = [...etcdOptions(member, [member], join(directory, 'etcd')), ...options];
  const etcd = spawn('etcd', args, { stdio: 'ignore' });
  onTestFinished(async () => void (etcd.kill('SIGKILL') && (await once(etcd, 'exit'))));
  await expect
    .poll(async () => (await fetch(`http://${member.http}/health`)).ok, { timeout: 60_000 })
    .toBe(true);
  return member.http;
}
