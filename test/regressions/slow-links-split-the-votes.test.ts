import { expect, it } from 'vitest';
import { Prng } from '../../src/core/util/prng.ts';
import { SimulatedHost } from '../../src/tools/simulator/host.ts';
import { Schedule } from '../../src/tools/simulator/schedule.ts';
import { soakOnly } from '../support/more.ts';

/**
 * With messages that take 150 ms, a cluster of three was without a leader for up to 11 s after its leader had failed.
 *
 * Cause: both followers asked for pre-votes at almost the same time, granted them to each other, and then split the votes.
 * That happened in most elections, because the time in which the other one can still ask is as long as a message takes.
 */

const KILLS = 30;

/** Kills the leader again and again, in virtual time. @returns how long no other node served, in ms, sorted */
function outages(delayMs: number): number[] {
  const schedule = new Schedule();
  const prng = new Prng(7919);
  const names = ['n1', 'n2', 'n3'];
  const hosts = names.map(
    (name) =>
      new SimulatedHost(name, names, {
        schedule,
        prng: new Prng(prng.seed()),
        workload: 'lin-kv',
        rywWaitMs: 100,
        syncMs: () => 1,
        watcher: {},
        send(src, dest, body) {
          const text = JSON.stringify({ src, dest, body });
          schedule.after(delayMs * prng.between(1, 1.1), () =>
            hosts.find(({ name }) => name === dest)?.deliver(text),
          );
        },
      }),
  );
  const leader = () => hosts.find((host) => host.isRunning && host.raft?.matches({ leader: 'serving' }));
  const nextLeader = (): SimulatedHost => {
    for (;;) {
      const found = leader();
      if (found !== undefined) return found;
      schedule.runNext(schedule.nowMs + 1000);
    }
  };
  for (const host of hosts) host.start();
  const found = Array.from({ length: KILLS }, () => {
    nextLeader();
    const untilMs = schedule.nowMs + prng.between(2000, 2100);
    while (schedule.runNext(untilMs)) {}
    const old = nextLeader();
    const killedMs = schedule.nowMs;
    old.crash();
    nextLeader();
    const outageMs = schedule.nowMs - killedMs;
    old.start();
    return outageMs;
  });
  return found.sort((a, b) => a - b);
}

it.each([1, ...soakOnly(20, 75), 150])(
  'a new leader serves soon after the old one was killed, with delays of %i ms',
  (ms) => {
    const found = outages(ms);
    // One election timeout, its random part, and a round trip each for pre-votes, votes and the first entry.
    expect(found[KILLS / 2]).toBeLessThan(800 + 6 * ms);
    expect(found.at(-1)).toBeLessThan(2 * (800 + 6 * ms));
  },
);
