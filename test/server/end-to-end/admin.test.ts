import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { adminCommand } from '../../../src/server/cli/admin.ts';
import { runCommand } from '../../support/command.ts';
import { ServedCluster } from '../served-cluster.ts';

/** `actorum admin` with real nodes. */

const admin = (...args: readonly string[]) =>
  runCommand(adminCommand, args.includes('--via') ? [...args, '--timeout-s', '60'] : args);

describe('a cluster of real processes', () => {
  let cluster: ServedCluster;
  const ask = (...args: readonly string[]) => admin(...args, '--via', cluster.url('n1'));
  const membersAfter = async (...args: readonly string[]) =>
    JSON.parse((await ask(...args, '--json')).stdout);

  beforeAll(async () => {
    // A transfer must finish within an election timeout, and the new leader must stay.
    cluster = await ServedCluster.start(['n1', 'n2', 'n3'], '--election-timeout-ms', '4000');
  });
  afterAll(() => cluster.end());

  it('shows its members', async () => {
    const { status, stdout } = await ask('members');
    expect(status).toBe(0);
    expect(stdout).toMatch(/^n1 +voter.*\nn2 +voter.*\nn3 +voter.*\nmembers since index 0 of the log\n$/);
    expect(stdout).toMatch(/voter, leads/);
  });

  // The log does not name the initial members, so such a node voted, but took itself for no member.
  it('takes back a member that has lost its directory, and is started without --cluster', async () => {
    await cluster.stop('n3', 'SIGKILL');
    rmSync(join(cluster.directory, 'n3'), { recursive: true });
    cluster.run('n3', '--listen', cluster.peerAddress('n3'), '--election-timeout-ms', '4000');
    const readReadiness = () => fetch(`${cluster.url('n3')}/ready`).then(({ status }) => status, String);
    await expect.poll(readReadiness).toBe(200);
    const { stdout } = await admin('members', '--local', '--via', cluster.url('n3'));
    expect(stdout).toMatch(/^n1 +voter.*\nn2 +voter.*\nn3 +voter/);
  });

  it('transfers its leadership, removes the new leader, and continues to serve', async () => {
    expect((await ask('transfer', 'n3')).stdout).toMatch(/n3 +voter, leads/);
    expect(await membersAfter('remove', 'n3')).toMatchObject({ voters: ['n1', 'n2'] });
    const write = async () => (await fetch(`${cluster.url('n2')}/kv/x`, { method: 'PUT', body: '1' })).ok;
    await expect.poll(write, { timeout: 60_000 }).toBe(true);
  });

  it('refuses to remove an unknown node, and explains why', async () => {
    const { status, stdout, stderr } = await ask('remove', 'n33', '--json');
    const text = 'n33 is not a member; the members are n1, n2';
    expect([status, JSON.parse(stdout)]).toEqual([1, { error: { code: 14, text } }]);
    expect(stderr).toBe(`actorum admin: ${text}\n`);
  });

  it('adds a learner, and lets it replace a voter', async () => {
    expect(await membersAfter('add', 'n3', '--learner')).toMatchObject({ learners: ['n3'] });
    expect(await membersAfter('replace', 'n2', 'n3')).toMatchObject({ voters: ['n1', 'n3'], learners: [] });
  });

  // The command said that the cluster already exists, and exited with 0.
  it('is not bootstrapped again beside a removed node, which init names', async () => {
    for (const id of ['n1', 'n3']) await cluster.stop(id, 'SIGKILL');
    for (const id of ['n1', 'n3']) {
      rmSync(join(cluster.directory, id), { recursive: true });
      cluster.run(id, '--cluster', cluster.formatMembers(['n1', 'n3']), '--manual-init');
    }
    const readStatus = () => fetch(`${cluster.url('n1')}/status`).then((answer) => answer.text(), String);
    await expect.poll(readStatus).toContain('contacted by n2');
    expect(await ask('init')).toMatchObject({
      status: 1,
      stdout: '',
      stderr: expect.stringContaining('stop n2'),
    });
  });
});

describe('actorum admin', () => {
  const via = ['--via', 'http://127.0.0.1:1'];
  it.each([
    [['members'], '--via is missing'],
    [['fly', ...via], 'there is no action "fly"; the actions are members, add, remove, replace, transfer'],
    [[...via], 'no action is given'],
    [['add', ...via], 'add takes one name or more, not 0'],
    [['add', 'n4', 'n4', ...via], 'n4 is named twice'],
    [['replace', 'n1', ...via], 'replace takes two lists of names (such as n1,n2 n6,n7), not 1'],
    [['replace', 'n1,', 'n2', ...via], 'one of the names is empty'],
    [['transfer', 'n1', 'n2', ...via], 'transfer takes one name, not 2'],
    [['members', 'n1', ...via], 'members takes no names, not 1'],
    [['remove', 'n1', '--learner', ...via], '--learner does not work with remove'],
    [['add', 'n4', '--local', ...via], '--local does not work with add'],
    [['members', '--via', '10.0.0.1:70'], '--via is "10.0.0.1:70"; it takes the address of a node'],
    [['members', '--frob', ...via], 'there is no option --frob'],
  ])('refuses the arguments %j', async (args, text) => {
    const { status, stdout, stderr } = await admin(...args);
    expect([status, stdout]).toEqual([2, '']);
    expect(stderr).toContain(`actorum: ${text}`);
    expect(stderr.trimEnd().split('\n')).toHaveLength(1);
  });

  it('fails when no node listens at the address', async () => {
    const { status, stderr } = await admin('members', ...via);
    expect(status).toBe(1);
    expect(stderr).toMatch(/^actorum admin: cannot connect to http:\/\/127\.0\.0\.1:1: /);
  });

  it('describes all its actions and options in --help', async () => {
    const { status, stdout } = await admin('--help');
    expect(status).toBe(0);
    for (const word of ['members', 'add', 'remove', 'replace', 'transfer', '--via', '--json', 'Examples:']) {
      expect(stdout).toContain(word);
    }
  });
});
