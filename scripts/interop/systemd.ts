import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { readBlock } from './application.ts';
import { eventually, type Recipe, type Workspace } from './workspace.ts';

/** The steps of docs/deploy.md and docs/run-as-a-service.md on three machines, each of which is a systemd in namespaces of its own. Needs root. */

const NUMBERS = [1, 2, 3];
const TOKEN = 'a1'.repeat(32);
const NEW_TOKEN = 'b2'.repeat(32);

type Machine = Awaited<ReturnType<typeof boot>>;

async function boot(workspace: Workspace, number: number) {
  const hierarchy = /^\S+ (\S+) cgroup2 /m.exec(readFileSync('/proc/mounts', 'utf8'))?.[1];
  assert.ok(hierarchy, 'no cgroup2 file system is mounted');
  const cgroup = mkdtempSync(join(hierarchy, 'actorum-'));
  const root = join(workspace.dir, `root-${number}`);
  mkdirSync(root);
  const { pid: parent } = workspace.start('sh', [
    '-c',
    `echo $$ > ${cgroup}/cgroup.procs && exec unshare --kill-child --pid --mount --net --uts --ipc --cgroup sh "$0" "$1"`,
    resolve('scripts/interop/boot-systemd.sh'),
    root,
  ]);
  // A cgroup can be removed only after its processes have ended.
  const remove = `for try in $(seq 20); do find ${cgroup} -depth -type d -delete && break; sleep 0.5; done`;
  workspace.defer(() => spawnSync('sh', ['-c', remove]));
  const readPid = () => readFileSync(`/proc/${parent}/task/${parent}/children`, 'utf8').trim();
  await eventually(() => assert.equal(readFileSync(`/proc/${readPid()}/comm`, 'utf8'), 'systemd\n'));
  const pid = readPid();
  const enter = (namespaces: string[], script: string, input?: string) =>
    workspace.run('nsenter', [`--target=${pid}`, ...namespaces, 'sh', '-ec', `cd /root; ${script}`], input);
  const run = (script: string, input?: string) => enter(['--all'], script, input);
  await eventually(() => run('systemctl is-active multi-user.target'));
  return {
    number,
    pid,
    run,
    /** Uses this machine's network, to reach the registry. */
    runOnline: (script: string) => enter(['--mount', '--pid'], script),
    show: (property: string) => run(`systemctl show actorum --value --property=${property}`),
    /** Returns a text of the documentation as this machine needs it. */
    adapt: (text: string) =>
      text
        .replace(/n1(?=[.-])|(?<="id": ")n1/g, `n${number}`)
        .replace('"http": "10.0.0.1', `"http": "10.0.0.${number}`),
  };
}

/** Joins the machines with a bridge on the first one. */
async function connect(first: Machine, others: readonly Machine[]): Promise<void> {
  await first.run('ip link add eth0 type bridge');
  for (const { number, pid } of others) {
    const link = `to${number}`;
    const add = ['link', 'add', link, 'netns', first.pid, 'type', 'veth', 'peer', 'eth0', 'netns', pid];
    assert.equal(spawnSync('ip', add).status, 0);
    await first.run(`ip link set ${link} master eth0 up`);
  }
  for (const { number, run } of [first, ...others])
    await run(`ip address add 10.0.0.${number}/24 dev eth0; ip link set eth0 up`);
}

async function install(workspace: Workspace, { pid, run, runOnline, adapt }: Machine): Promise<void> {
  const files = `${workspace.settings.tarball} *.pem tokens`;
  await workspace.run('sh', [
    '-c',
    `cp ${files} /proc/${pid}/root/root/ && cp ${workspace.settings.node} /proc/${pid}/root/usr/local/bin/node`,
  ]);
  await runOnline(adapt(readBlock('run-as-a-service.md', 'useradd')));
  await run('cat > /etc/actorum.json', adapt(readBlock('deploy.md', '"manual-init"')));
  await run('cat > /etc/systemd/system/actorum.service', readBlock('run-as-a-service.md', '[Unit]'));
  await run(readBlock('run-as-a-service.md', 'systemctl enable'));
}

export const systemd: Recipe = {
  needs: {
    '/lib/systemd/systemd': "Debian's systemd",
    '/usr/sbin/ip': "Debian's iproute2",
    curl: "Debian's curl",
    openssl: "Debian's openssl",
  },
  async run(workspace) {
    await workspace.run('sh', ['-ec', readBlock('deploy.md', 'openssl req -x509')]);
    workspace.write('tokens', `${TOKEN} admin\n`);
    const machines = await Promise.all(NUMBERS.map((number) => boot(workspace, number)));
    const [first, ...others] = machines as [Machine, ...Machine[]];
    await connect(first, others);
    for (const machine of machines) await install(workspace, machine);
    const curl = (number: number, path: string, token = TOKEN) =>
      first.run(
        `curl -fsS --noproxy '*' --cacert ca.pem -H "Authorization: Bearer ${token}" https://10.0.0.${number}:7070${path}`,
      );
    const expectGreeting = () => eventually(async () => assert.equal(await curl(1, '/kv/greeting'), '7'));

    await workspace.check('three services form a cluster, and none runs as root', async () => {
      for (const number of NUMBERS) await eventually(() => curl(number, '/health'));
      await first.run(readBlock('run-as-a-service.md', '.bin/actorum admin init'));
      await eventually(() => curl(2, '/kv/greeting -X PUT -d 7'));
      await expectGreeting();
      assert.equal(await first.run(`stat -c %U /proc/${await first.show('MainPID')}`), 'actorum');
      assert.equal(await first.show('NRestarts'), '0');
    });
    await workspace.check('a reload takes a new token, in the same process', async () => {
      const before = await first.show('MainPID');
      await first.run(`echo '${NEW_TOKEN} read' >> tokens; install -m 640 -g actorum tokens /etc/actorum`);
      await first.run('systemctl reload actorum');
      await eventually(() => curl(1, '/kv/greeting', NEW_TOKEN));
      assert.equal(await first.show('MainPID'), before);
      assert.match(await first.run('journalctl -u actorum'), /reloaded --token-file/);
    });
    await workspace.check('a node comes back by itself after many quick failures', async () => {
      await first.run('chmod 600 /etc/actorum/n1-key.pem; systemctl kill --signal=KILL actorum');
      await eventually(async () => assert.ok(Number(await first.show('NRestarts')) > 7));
      await first.run('chmod 640 /etc/actorum/n1-key.pem');
      await expectGreeting();
    });
    await workspace.check('a node stops with status 0, and starts with the boot target', async () => {
      await first.run('systemctl stop actorum');
      assert.deepEqual([await first.show('Result'), await first.show('ExecMainStatus')], ['success', '0']);
      await first.run('systemctl isolate multi-user.target');
      await expectGreeting();
    });
  },
};
