import { describe, expect, it } from 'vitest';
import {
  type SearchMessage,
  type SearchPoint,
  startSearch,
} from '../../../../src/tools/model-check/index.ts';
import { type Bug, createMultiPaxos } from './multi-paxos.ts';

/** Three bugs that need competing leaders and late messages, each with the stages that lead to it. */

const among =
  (types: readonly string[], ...names: readonly string[]) =>
  ({ src, dest, body }: SearchMessage) =>
    types.includes(body.type) && names.includes(src) && names.includes(dest);

const elect = (from: SearchPoint, name: string, ...voters: string[]) =>
  from.reach(`${name} leads`, (nodes) => nodes[name]!.value === 'leader', {
    links: among(['prepare', 'promise'], name, ...voters),
    timers: [name],
    timeouts: 1,
  });

const depose = (from: SearchPoint, name: string, successor: string) =>
  from.reach(`${name} follows`, (nodes) => nodes[name]!.value === 'follower', {
    links: among(['prepare'], name, successor),
    timers: [],
  });

/** The leader gets a value from a client of the same name, and the last of these nodes accepts it. */
const append = (from: SearchPoint, client: string, leader: string, acceptor = leader) =>
  from.reach(`${acceptor} accepts ${client}`, (nodes) => nodes[acceptor]!.context.log[1]?.value === client, {
    requests: { [client]: [[leader, { type: 'append', value: client }]] },
    links: among(['append', 'accept'], client, leader, acceptor),
    timers: [],
  });

const choose = (from: SearchPoint, leader: string, ...acceptors: string[]) =>
  from.reach(`${leader} learns of a quorum`, (nodes) => 1 in nodes[leader]!.context.chosen, {
    links: among(['accept', 'ack'], leader, ...acceptors),
    timers: [],
  });

const SEARCHES: { readonly [bug in Bug]: (chart: ReturnType<typeof createMultiPaxos>) => string } = {
  'first-value'(chart) {
    let point = append(elect(startSearch(chart), 'n1', 'n2'), 'c1', 'n1');
    point = choose(append(elect(point, 'n2', 'n3'), 'c2', 'n2'), 'n2', 'n3');
    return depose(point, 'n1', 'n2').explore('n1 campaigns with its old value', {
      links: [['n1', 'n3']],
      timers: ['n1'],
      timeouts: 1,
    });
  },
  'no-promise'(chart) {
    let point = append(elect(startSearch(chart, { nodes: 5 }), 'n1', 'n2', 'n3'), 'c1', 'n1');
    point = choose(append(elect(point, 'n5', 'n3', 'n4'), 'c2', 'n5'), 'n5', 'n2', 'n4');
    return point.explore('n3 campaigns, while the proposal of n1 is still in flight', {
      links: [['n1', 'n2', 'n3']],
      timers: ['n3'],
      timeouts: 1,
    });
  },
  'old-ack'(chart) {
    let point = append(elect(startSearch(chart, { nodes: 5 }), 'n1', 'n2', 'n3'), 'c1', 'n1', 'n2');
    point = append(elect(point, 'n5', 'n3', 'n4'), 'c2', 'n5');
    point = elect(depose(point, 'n1', 'n5'), 'n1', 'n3', 'n4');
    point = choose(elect(depose(point, 'n5', 'n1'), 'n5', 'n2', 'n4'), 'n5', 'n2', 'n4');
    return point.explore('n1 gets an old acknowledgement and a new one', {
      links: among(['accept', 'ack'], 'n1', 'n2', 'n3'),
      timers: [],
    });
  },
};

describe.each(Object.keys(SEARCHES) as Bug[])('the stages for the bug %s of Multi-Paxos', (bug) => {
  it('find it', () => {
    expect(() => SEARCHES[bug](createMultiPaxos(bug))).toThrow(
      'does not hold: each slot has one chosen value',
    );
  });

  it('pass the right chart', () => {
    expect(SEARCHES[bug](createMultiPaxos(null))).toMatch(/^OK: no violation/);
  });
});
