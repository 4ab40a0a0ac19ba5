import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { adminCommand } from '../../src/cli/admin.ts';
import { runCommand } from '../support/command.ts';
import { SOAK } from '../support/more.ts';
import { ProcessCluster } from './cluster.ts';
import { NodeProcess } from './node-process.ts';

/** `actorum admin` with real nodes. */

const admin = (...args: readonly string[]) =>
  runCommand(adminCommand, args.includes('--via') ? [...args, '--timeout-s', '20'] : args);

describe('a cluster of real processes', () => {
  const dir = mkdtempSync(join(tmpdir(), 'actorum-admin-'));
  const socketOf = (name: string) => join(dir, `${name}.sock`);
  const cluster = new ProcessCluster(['n1', 'n2', 'n3'], [], (name) => [
    '--listen',
    socketOf(name),
    '--data-dir',
    join(dir, name),
    ...(['n4', 'n5'].includes(name) ? ['--join'] : []),
  ]);

  beforeAll(async () => {
    await Promise.all(['n1', 'n2', 'n3', 'n4'].map((name) => cluster.start(name)));
    await cluster.until('c1', 'n1', { type: 'write', key: 'x', value: 1 }, ({ type }) => type === 'write_ok');
  });
  afterAll(() => {
    cluster.killAll();
    rmSync(dir, { recursive: true, force: true });
  });

  it('shows its members', async () => {
    const { status, stdout } = await admin('members', '--via', socketOf('n2'));
    expect(status).toBe(0);
    expect(stdout).toMatch(/^n1 +voter.*\nn2 +voter.*\nn3 +voter.*\nmembers since index 0 of the log\n$/);
    expect(stdout).toMatch(/voter, leads/);
  });

  it('adds a node, which gets the earlier writes and still has them after kill -9', async () => {
    const { status, stdout } = await admin('add', 'n4', '--via', socketOf('n1'), '--json');
    expect(JSON.parse(stdout)).toMatchObject({
      voters: ['n1', 'n2', 'n3', 'n4'],
      learners: [],
      confirmed: true,
    });
    expect(status).toBe(0);
    await cluster.kill('n4');
    await cluster.start('n4');
    const isRead = ({ type }: { readonly type: string }) => type === 'read_ok';
    expect(await cluster.until('c1', 'n4', { type: 'read', key: 'x' }, isRead)).toEqual({
      type: 'read_ok',
      value: 1,
    });
  });

  it('transfers its leadership, removes the new leader, and continues to serve', async () => {
    expect((await admin('transfer', 'n3', '--via', socketOf('n1'))).stdout).toMatch(/n3 +voter, leads/);
    const removed = await admin('remove', 'n3', '--via', socketOf('n1'), '--json');
    expect(JSON.parse(removed.stdout)).toMatchObject({ voters: ['n1', 'n2', 'n4'] });
    await cluster.kill('n3');
    await cluster.until('c1', 'n4', { type: 'write', key: 'x', value: 2 }, ({ type }) => type === 'write_ok');
    const read = { type: 'read', key: 'x' } as const;
    const { value } = await cluster.until('c1', 'n2', read, ({ type }) => type === 'read_ok');
    expect(value).toBe(2);
  });

  it('refuses to remove an unknown node, and says why', async () => {
    const { status, stdout, stderr } = await admin('remove', 'n33', '--via', socketOf('n1'), '--json');
    const text = 'n33 is not a member; the members are n1, n2, n4';
    expect([status, JSON.parse(stdout)]).toEqual([1, { error: { code: 14, text } }]);
    expect(stderr).toBe(`actorum admin: ${text}\n`);
  });

  it.runIf(SOAK)('completes a change during which the leader gets kill -9', async () => {
    await cluster.start('n5');
    const learning = await admin('add', 'n5', '--learner', '--via', socketOf('n1'), '--json');
    const { leader, learners } = JSON.parse(learning.stdout) as { leader: string; learners: string[] };
    expect(learners).toEqual(['n5']);
    // Whether this change succeeds is unknown.
    const asked = cluster.ask('c2', leader, { type: 'change_members', add: ['n5'] }).catch(() => null);
    await cluster.kill(leader);
    await cluster.start(leader);
    const other = leader === 'n1' ? 'n2' : 'n1';
    const { stdout } = await admin('add', 'n5', '--via', socketOf(other), '--json');
    expect(JSON.parse(stdout)).toMatchObject({
      voters: ['n1', 'n2', 'n4', 'n5'],
      outgoing: [],
      learners: [],
    });
    await asked;
    const read = { type: 'read', key: 'x' } as const;
    const { value } = await cluster.until('c1', 'n5', read, ({ type }) => type === 'read_ok');
    expect(value).toBe(2);
  });

  it('removes its socket files at the end, and a restarted node reuses the file that a killed one left', async () => {
    await cluster.kill('n2');
    expect(existsSync(socketOf('n2'))).toBe(true);
    await cluster.start('n2');
    expect((await admin('members', '--local', '--via', socketOf('n2'))).status).toBe(0);
    expect(await cluster.end('n2')).toBe(0);
    expect(existsSync(socketOf('n2'))).toBe(false);
  });
});

describe('actorum admin', () => {
  const via = ['--via', '/nowhere/at/all.sock'];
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
    [['members', '--via', '10.0.0.1:70'], '--via is "10.0.0.1:70"; it takes the path of a unix socket'],
    [['members', '--frob', ...via], 'there is no option --frob'],
  ])('refuses the arguments %j', async (args, text) => {
    const { status, stdout, stderr } = await admin(...args);
    expect([status, stdout]).toEqual([2, '']);
    expect(stderr).toContain(`actorum: ${text}`);
    expect(stderr.trimEnd().split('\n')).toHaveLength(1);
  });

  it('fails at once when the node has no members to change, or ends', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'actorum-admin-'));
    const socket = join(dir, 'a.sock');
    const store = new NodeProcess(['--workload', 'lww-kv', '--listen', socket]);
    try {
      store.init();
      await store.reply(1);
      const told = await admin('members', '--via', socket, '--json');
      expect(told.status).toBe(1);
      expect(JSON.parse(told.stdout)).toMatchObject({ error: { code: 10 } });
    } finally {
      store.child.kill('SIGKILL');
      await store.exit();
    }
    // A command fails when its node ends before it has answered.
    const ending = createServer((client) => client.once('data', () => client.destroy())).listen(
      `${socket}.2`,
    );
    try {
      const { status, stderr } = await admin('members', '--via', `${socket}.2`);
      expect(status).toBe(1);
      expect(stderr).toBe(
        'actorum admin: the node closed the connection; a change that was requested may still happen\n',
      );
    } finally {
      ending.close();
      rmSync(dir, { recursive: true, force: true });
    }
  });

  it('fails when no node listens at the address', async () => {
    const { status, stderr } = await admin('members', ...via);
    expect(status).toBe(1);
    expect(stderr).toMatch(
      /^actorum admin: cannot connect to \/nowhere\/at\/all\.sock: there is no such socket; start a node with --listen /,
    );
  });

  it('describes all its actions and options in --help', async () => {
    const { status, stdout } = await admin('--help');
    expect(status).toBe(0);
    for (const word of ['members', 'add', 'remove', 'replace', 'transfer', '--via', '--json', 'Examples:']) {
      expect(stdout).toContain(word);
    }
  });
});
