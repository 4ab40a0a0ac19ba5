/** A node kept its whole previous token file while any line of the new one was invalid. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { askPlainly } from '../plain-request.ts';
import { ServedCluster } from '../served-cluster.ts';

const VALID = 'ops admin\nann write\nbob write\n';

it('only the valid lines of a changed token file apply', async () => {
  const cluster = await ServedCluster.plan(['n1']);
  onTestFinished(() => cluster.end());
  const file = join(cluster.directory, 'tokens');
  writeFileSync(file, VALID);
  cluster.run('n1', '--token-file', file);
  await cluster.ready('n1');
  const listWriters = async () => {
    const tokens = ['ops', 'ann', 'bob', 'eve', 'write'];
    const write = (token: string) =>
      askPlainly(`${cluster.url('n1')}/kv/k`, 'PUT', '1', { authorization: `Bearer ${token}` });
    const responses = await Promise.all(tokens.map(write));
    return tokens.filter((_, at) => responses[at]!.status === 200).join();
  };
  const expectAfter = async (change: () => void, writers: string, warning: string) => {
    const { length } = cluster.output('n1');
    change();
    process.kill(cluster.pid('n1')!, 'SIGHUP');
    await expect.poll(() => cluster.output('n1').slice(length)).toContain(warning);
    expect(await listWriters()).toBe(writers);
  };

  // Without a signal, the node notices the change by itself.
  writeFileSync(file, 'ops admin\nbob write\neve wirte\n');
  await expect.poll(listWriters, { interval: 250 }).toBe('ops,bob');
  const metrics = await fetch(`${cluster.url('n1')}/metrics`, { headers: { authorization: 'Bearer ops' } });
  expect(await metrics.text()).toContain('\nactorum_credentials_stale 1');

  const files: [content: string | Buffer, writers: string, warning: string][] = [
    ['ops admin\n# ann write\neve write\n write', 'ops,eve', 'the token in line 4 is empty'],
    ['ops admin\nann raed\nbob write', 'ops,bob', 'line 2 must have a token'],
    [`${VALID}ann read`, 'ops,bob', 'line 4 repeats a token'],
    [Buffer.from('# für Ann\nann write', 'latin1'), 'ann', 'not UTF-8'],
    ['', '', 'it is empty'],
  ];
  for (const [content, writers, warning] of files) {
    await expectAfter(() => writeFileSync(file, VALID), 'ops,ann,bob', 'reloaded');
    await expectAfter(() => writeFileSync(file, content), writers, warning);
  }
  await expectAfter(() => writeFileSync(file, VALID), 'ops,ann,bob', 'reloaded');
  const makeUnreadable = () => {
    rmSync(file);
    mkdirSync(file);
  };
  await expectAfter(makeUnreadable, 'ops,ann,bob', 'keeps its previous credentials');
  await expectAfter(() => rmSync(file, { recursive: true }), '', 'only the valid lines');
});
