import { expect, it } from 'vitest';
import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import { itemId } from '../../../machines/gossip/messages.ts';
import { eventOf, read } from '../../../machines/register/versions.ts';
import { type ClockToken, parseToken } from '../../../machines/session/token.ts';
import { ReplicaCluster } from '../../support/replica-cluster.ts';

function start(intervalMs = 100) {
  const cluster = new ReplicaCluster({ nodes: 3, seed: 1, syncMs: 1, intervalMs });
  cluster.run(2000);
  const write = (node: string, key: string) =>
    cluster.submit(node, 1, { type: 'kv_write', key, value: 1, context: [] });
  const issue = (node: string) => {
    const token = cluster.replica(node).tokens.issue(null);
    cluster.replica(node).endTurn();
    return token;
  };
  /** Returns the verdict of a node on a token, if it has one within this virtual time. */
  const present = (node: string, token: string, withinMs = 400) => {
    const verdicts: string[] = [];
    const { events } = parseToken(token) as ClockToken;
    cluster.replica(node).tokenWaits.begin(events, true, (verdict) => verdicts.push(verdict));
    cluster.run(withinMs);
    return verdicts.join();
  };
  return { cluster, write, issue, present };
}

it('a read waits for a push, and asks for a sync if the push is lost', () => {
  const { cluster, write, issue, present } = start(60_000);
  write('n1', 'pushed');
  expect(present('n2', issue('n1'), 10)).toBe('covered');
  cluster.cutOff('n1');
  write('n1', 'dropped');
  cluster.run(10);
  cluster.cut.clear();
  expect(present('n2', issue('n1'))).toBe('covered');
  expect(cluster.replica('n2').entry('"dropped"')).not.toBeNull();
});

it('a read needs no sync after a turn with large writes', () => {
  const { cluster, issue, present } = start(60_000);
  cluster.networkFaults = { ...cluster.networkFaults, delayMs: [1, 1] };
  const bytes = 100_000;
  for (const key of 'abcdef') {
    const op = { type: 'kv_write', key, value: key.repeat(bytes), context: [] } as const;
    cluster.replica('n1').submit([{ client: 'c1', msgId: 1, op, bytes }]);
  }
  expect(present('n2', issue('n1'), 10)).toBe('covered');
});

it('a write of an unreachable member is not awaited, and is lost only after its removal', () => {
  const { cluster, write, issue, present } = start();
  cluster.cutOff('n1');
  write('n1', 'x');
  const token = issue('n1');
  expect(present('n2', token, 10_000)).toBe('behind');
  expect(present('n2', token, 0)).toBe('behind');
  cluster.replica('n2').metadata.setMember('n1', false);
  expect(present('n2', token)).toBe('lost');
});

it.each([false, true])('a token covers an item that arrived after a lost push (restart: %s)', (restarts) => {
  const { cluster, write, issue, present } = start(60_000);
  for (const node of cluster.names) cluster.cutOff(node);
  write('n1', 'dropped');
  cluster.run(10);
  cluster.cut.delete('n1 n2');
  write('n1', 'shown');
  cluster.run(10);
  if (restarts) cluster.restart('n2');
  expect(cluster.replica('n2').entry('"shown"')).not.toBeNull();
  const token = issue('n2');
  expect([present('n2', token, 0), present('n3', token)]).toEqual(['covered', 'behind']);
});

it('restarts do not lengthen a token', () => {
  const { cluster, write, issue, present } = start();
  for (let restarts = 0; restarts < 5; restarts += 1) {
    write('n1', 'x');
    cluster.run(100);
    cluster.restart('n1');
    const token = issue('n1');
    cluster.run(2000);
    expect(present('n2', token, 0)).toBe('covered');
  }
  expect((parseToken(issue('n2')) as ClockToken).events).toHaveLength(2);
});

it('a token fits in a cookie after many lost disks', () => {
  const { cluster, issue, present } = start();
  const clock = Array.from({ length: 400 }, (_, i) => [`n1@lost${1000 + i}`, 5000]);
  let link = {};
  cluster.onSend = ({ src, dest, text }) => {
    if (src === 'n1' && dest === 'n2') link = JSON.parse(text);
  };
  cluster.run(1000);
  cluster.deliver({ src: 'n1', dest: 'n2', text: JSON.stringify({ ...link, type: 'gossip.synced', clock }) });
  const token = issue('n2');
  expect(token.length).toBeLessThan(100);
  expect(present('n3', token)).toBe('covered');
  expect(cluster.replica('n3').hasSeen(['n1@lost1399', 5000])).toBe(true);
});

it.each(['full', 'refilling'])('peers accept the tokens of a %s node', (state) => {
  const { cluster, write, issue, present } = start();
  if (state === 'full') cluster.full.add('n3');
  for (let key = 0; key < 40; key += 1)
    cluster.submit('n1', 1, { type: 'kv_write', key, value: 'v'.repeat(50_000), context: [] });
  cluster.run(500);
  if (state === 'full') cluster.submit('n1', 1, { type: 'kv_delete', key: 0, context: [] });
  else {
    cluster.disk('n3').replace(null);
    cluster.restart('n3');
  }
  for (let ms = 0; ms < 5000 && cluster.replica('n3').size === 0; ms += 1) cluster.run(1);
  if (state === 'refilling') write('n3', 'own');
  const token = issue('n3');
  expect(token).not.toContain('!');
  expect(cluster.replica('n3').tokens.canCover(null)).toBe(false);
  expect(present('n2', token)).toBe('covered');
});

it('the token of a losing write at a full node covers the winner', () => {
  const { cluster, write, issue, present } = start(60_000);
  const remove = (key: string) => cluster.submit('n3', 1, { type: 'kv_delete', key, context: [] });
  cluster.networkFaults = { ...cluster.networkFaults, delayMs: [1, 1] };
  cluster.offsetsMs.set('n1', 5000);
  cluster.cutOff('n1');
  write('n1', 'dropped');
  cluster.run(10);
  cluster.cut.delete('n1 n3');
  write('n1', 'x');
  cluster.run(10);
  cluster.full.add('n3');
  remove('x');
  remove('other');
  expect(present('n2', issue('n3'), 20)).toBe('covered');
  expect(cluster.replica('n2').entry('"x"')).toMatchObject({ value: 1 });
});

it('a forged marker does not make the next real one count as lost', () => {
  const { cluster, write, issue, present } = start();
  write('n1', 'x');
  cluster.run(100);
  cluster.restart('n1');
  const forged = issue('n1').replace(/\d+(?=~$)/, (count) => String(Number(count) + 1));
  cluster.run(2000);
  present('n2', forged, 2000);
  expect(present('n2', forged)).toBe('lost');
  for (const node of cluster.names) cluster.cutOff(node);
  write('n3', 'dropped');
  cluster.run(10);
  cluster.cut.delete('n3 n1');
  write('n3', 'shown');
  cluster.run(10);
  expect(present('n2', issue('n1'))).toBe('behind');
});

it('a token covers a sibling that only the lineage shows to be replaced', () => {
  const { cluster, present } = start(60_000);
  const write = (node: string, value: string, context: VersionVector) => {
    cluster.submit(node, 1, { type: 'vv_write', key: 'x', value, context });
    cluster.run(50);
  };
  const versionsAt = (node: string) => cluster.replica(node).versions('"x"');
  const valuesAt = (node: string) => read(versionsAt(node)).map(({ value }) => value);
  write('n1', 'first', []);
  cluster.cutOff('n1');
  cluster.restart('n1');
  write('n1', 'second', versionsAt('n1').map(eventOf));
  // The context names an incarnation of n1 of which the others have not heard.
  write('n2', 'third', versionsAt('n1').map(eventOf));
  expect(valuesAt('n3')).toEqual(['first', 'third']);

  cluster.cutOff('n2');
  cluster.replica('n2').metadata.merge(cluster.replica('n1').metadata.value);
  expect(valuesAt('n2')).toEqual(['third']);
  const { tokens } = cluster.replica('n2');
  expect(present('n3', tokens.issue(itemId('vv', '"other"')))).toBe('covered');
  const token = tokens.issue(itemId('vv', '"x"'));
  expect(present('n3', token)).toBe('behind');

  cluster.cut.clear();
  cluster.cutOff('n1');
  cluster.run(600_000);
  expect([present('n3', token), valuesAt('n3')]).toEqual(['covered', ['third']]);
});
