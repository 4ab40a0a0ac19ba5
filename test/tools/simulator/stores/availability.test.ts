import { beforeEach, describe, expect, it } from 'vitest';
import { membershipOf } from '../../../../machines/raft/membership.ts';
import { readNemesis } from '../../../../src/tools/faults/grammar.ts';
import { CALM, drawOptions } from '../../../../src/tools/simulator/options.ts';
import {
  Availability,
  NodeAvailability,
  Unavailable,
} from '../../../../src/tools/simulator/stores/availability.ts';
import { ConflictStoreRun } from '../../../../src/tools/simulator/stores/conflict-store-run.ts';
import { LogRun } from '../../../../src/tools/simulator/stores/log-run.ts';
import { SOAK } from '../../../support/more.ts';

const NAMES = ['n1', 'n2', 'n3'];
const LIMIT_MS = 2000;

describe('a cluster whose clients are not served', () => {
  const schedule = { nowMs: 0 };
  let cut: string[];
  let hosts: { name: string; crashes: number; isUp: boolean; isDiskSound: boolean }[];
  let checker: Availability;

  beforeEach(() => {
    schedule.nowMs = 0;
    cut = [];
    hosts = NAMES.map((name) => ({ name, crashes: 0, isUp: true, isDiskSound: true }));
    checker = new Availability({
      schedule,
      hosts,
      links: { isSound: (a, b) => !cut.includes(a) && !cut.includes(b) },
      memberships: () => [membershipOf(NAMES)],
      limitMs: LIMIT_MS,
    });
    checker.update();
  });

  function change(names: readonly string[], state: Partial<(typeof hosts)[0]>): void {
    for (const host of hosts) if (names.includes(host.name)) Object.assign(host, state);
  }

  /** Every 100 ms a write at the next node, which takes 50 ms. */
  function write(forMs: number, isServed = false, nodes = NAMES): void {
    for (let tries = forMs / 100; tries > 0; tries -= 1) {
      schedule.nowMs += 100;
      const node = nodes[tries % nodes.length]!;
      checker.ended({ f: 'write', node, startedMs: schedule.nowMs - 50, isServed });
    }
  }

  it('fails the run when a majority is healthy, and the reason names it', () => {
    write(1000, true);
    write(LIMIT_MS);
    expect(() => write(100)).toThrow(
      new Unavailable(
        'n1, n2, n3 could reach each other and their disks worked from 0.0 s to 3.1 s, ' +
          'but since 1.0 s none of 21 writes succeeded; the limit is 2.0 s',
      ),
    );
  });

  it('fails the run when only the leader has a slow disk', () => {
    change(['n1'], { isDiskSound: false });
    checker.update();
    expect(() => write(LIMIT_MS + 100)).toThrow('n2, n3 could reach each other');
  });

  it('fails the run when all writes fail, even if reads succeed', () => {
    expect(() => {
      for (let i = 0; i < 30; i += 1) {
        checker.ended({ f: 'read', node: 'n1', startedMs: schedule.nowMs, isServed: true });
        write(100);
      }
    }).toThrow('none of 21 writes succeeded');
  });

  it.each([
    ['two nodes are down', () => change(['n2', 'n3'], { isUp: false })],
    ['two disks fail', () => change(['n2', 'n3'], { isDiskSound: false })],
    ['no two nodes reach each other', () => cut.push('n1', 'n2')],
  ])('does not fail the run while %s, and the time limit restarts afterwards', (_, inject) => {
    inject();
    checker.update();
    write(10_000);
    cut.length = 0;
    change(NAMES, { isUp: true, isDiskSound: true });
    checker.update();
    write(LIMIT_MS);
    expect(() => write(100)).toThrow(Unavailable);
  });

  it('gets a new time limit when a possible leader restarts, or a vote is lost', () => {
    write(LIMIT_MS);
    change(['n1'], { crashes: 1 });
    checker.update();
    write(LIMIT_MS);
    checker.messageFailed('n1', 'n2', 'append.request');
    checker.messageFailed('n1', 'n2', 'vote.response');
    write(LIMIT_MS);
    expect(() => write(100)).toThrow(Unavailable);
  });

  it('does not fail the run for clients of a node that is not a member', () => {
    const alone = new Availability({
      schedule,
      hosts,
      links: { isSound: () => true },
      memberships: () => [membershipOf(['n1'])],
      limitMs: LIMIT_MS,
    });
    alone.update();
    checker = alone;
    write(2 * LIMIT_MS, false, ['n2', 'n3']);
    expect(() => write(300, false, ['n1'])).toThrow('n1 ran and its disk worked from');
  });

  it('does not fail the run for clients of a node that cannot reach the leader', () => {
    cut.push('n3');
    checker.update();
    write(2 * LIMIT_MS, false, ['n3']);
    expect(() => write(300, false, ['n1'])).toThrow('n1, n2 could reach each other');
  });
});

describe('a simulated cluster serves its clients', () => {
  if (SOAK)
    it('when its leader no longer receives messages', () => {
      // Links to the leader are cut in one direction from 34 s on, for longer than the limit.
      const nemesis = readNemesis('partition:one-way@0.1');
      const { failure, leaderships } = new LogRun({
        ...drawOptions(2),
        ...CALM,
        nodes: 3,
        seconds: 41,
        nemesis,
      }).run();
      expect(failure).toBeNull();
      expect(leaderships.length).toBeGreaterThan(1);
    });

  it('while the disk of its leader is slow: the others commit without it', () => {
    const load = { nodes: 3, seconds: 10, opsPerSecond: 60, concurrency: 10 };
    const nemesis = readNemesis('slow-disk:leader@1');
    const options = { ...drawOptions(1, 'lin-kv'), ...CALM, ...load, syncMs: 2, nemesis };
    const { failure, stats } = new LogRun(options).run();
    expect(failure).toBeNull();
    expect(stats.faults['slow-disk']).toBeGreaterThan(0);
    expect(stats.served).toBe(stats.ok + stats.fail + stats.info);
  });

  it('with all its nodes after one has returned with an empty disk', () => {
    const nemesis = readNemesis('lost-disk@0.5');
    const { failure } = new LogRun({
      ...drawOptions(3),
      ...CALM,
      nodes: 3,
      seconds: 10,
      syncMs: 2,
      nemesis,
    }).run();
    expect(failure).toBeNull();
  });

  // A node once sent each waiting request again after 300 ms, though leader and link were alive. So the load grew until no
  // write was served.
  if (SOAK)
    it('while they write large values over slow links', () => {
      const load = {
        seconds: SOAK ? 10 : 6,
        opsPerSecond: 400,
        concurrency: 30,
        keys: 5,
        valueBytes: 100_000,
      };
      const nemesis = readNemesis('bandwidth:5');
      const { failure } = new LogRun({
        ...drawOptions(2, 'lin-kv'),
        ...CALM,
        ...load,
        nodes: 3,
        syncMs: 2,
        nemesis,
      }).run();
      expect(failure).toBeNull();
    }, 600_000);
});

describe('a node without a leader that does not serve a request', () => {
  function failWith(change: object, startedMs = 1500): void {
    const schedule = { nowMs: 0 };
    const host = { name: 'n1', crashes: 0, isUp: true, isDiskSound: true };
    const checker = new NodeAvailability({ schedule, hosts: [host] });
    checker.update();
    schedule.nowMs = startedMs + 1000;
    Object.assign(host, change);
    checker.ended({ f: 'add', node: 'n1', startedMs, isServed: false });
  }

  it('fails the run if it was healthy', () => {
    expect(() => failWith({})).toThrow(
      'n1 ran and its disk worked since 0.0 s, but it did not serve the add of 1.5 s',
    );
  });

  it('does not fail the run after a stop or a restart, with a faulty disk, or in its first second', () => {
    for (const change of [{ isUp: false }, { crashes: 1 }, { isDiskSound: false }])
      expect(() => failWith(change)).not.toThrow();
    expect(() => failWith({}, 900)).not.toThrow();
  });

  it('is detected in a simulation', () => {
    const options = { ...drawOptions(1, 'lww-kv'), ...CALM, seconds: 5 };
    expect(new ConflictStoreRun(options, () => {}, null).run().failure).toBeNull();
    const run = new ConflictStoreRun(options, () => {}, null);
    run.advance(2000);
    run.network.attach('n1', () => {});
    expect(run.run().failure).toMatch(/^n1 ran and its disk worked/);
  });
});

if (SOAK)
  it('a cluster serves its clients while messages arrive minutes late', () => {
    const nemesis = readNemesis('very-late:0.05,kill@0.1');
    const options = { ...drawOptions(1, 'lin-kv'), nodes: 3, seconds: 150, opsPerSecond: 2, nemesis };
    const run = new LogRun(options, () => {}, null);
    let late = 0;
    run.network.onTransit = ({ sentMs, dueMs }) => {
      if (dueMs - sentMs > 120_000 && dueMs < 150_000) late += 1;
    };
    expect(run.run().failure).toBeNull();
    expect(late).toBeGreaterThan(0);
  });
