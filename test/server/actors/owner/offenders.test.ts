import { expect, it } from 'vitest';
import { createMachine, fromPromise } from 'xstate';
import type { ExecutorTask } from '../../../../machines/server/executor.machine.ts';
import { NO_SANDBOX, type Sandbox } from '../../../../src/server/actors/executor/ports.ts';
import { MemoryOwner } from '../memory-owner.ts';

const OFFENDERS = [
  ['one actor', () => 't/a'],
  ['many actors', (round: number) => `t/a${round}`],
] as const;

/** Starts an owner whose actors end the executor on `HANG`, after a second of its time. */
function start(call = () => Promise.resolve()) {
  let running: ExecutorTask | null = null;
  let noticesAtEnd = -1;
  const hang = () => {
    // Unlike a process, this executor finishes its batch. Its successor starts after a notice.
    if (noticesAtEnd === owner.notices.length) return;
    noticesAtEnd = owner.notices.length;
    owner.wallMs += 1000;
    owner.endExecutor({ reason: 'it hangs', suspect: running, isCertain: true });
  };
  const machine = createMachine({
    id: 't',
    initial: 'idle',
    on: { HANG: { actions: hang }, PING: { actions: () => {} } },
    states: {
      idle: { on: { CALL: 'calling' } },
      calling: { invoke: { src: fromPromise(call), onDone: 'over' } },
      over: {},
    },
  });
  const sandbox: Sandbox = {
    ...NO_SANDBOX,
    as(task, run) {
      running = task;
      return run();
    },
  };
  const owner: MemoryOwner = new MemoryOwner([machine], { sandbox });
  const begin = (name: string, type: string, withinMs = 500) =>
    owner.begin(name, { type: 'send', event: JSON.stringify({ type }) }, undefined, withinMs);
  return { owner, begin };
}

it.each(OFFENDERS)(
  'a backlog of requests for %s that end the executor starves no other',
  async (_, nameOf) => {
    const { owner, begin } = start();
    const other = begin('t/other', 'PING', 5000);
    const hangs = Array.from({ length: 20 }, (_, round) => begin(nameOf(round), 'HANG', 5000));
    for (let round = 0; round < 100; round += 1) await owner.advance(100);
    expect(other).toMatchObject([{ status: 'active' }]);
    expect(hangs[0]![0]?.text).toContain('it hangs');
    expect(hangs.at(-1)![0]?.text).toMatch(/have repeatedly ended the executor|one like it has just failed/);
    expect(hangs.at(-1)![0]).toMatchObject({ isBlocked: true });
  },
);

it.each(OFFENDERS)(
  'a long promise finishes although requests for %s keep ending the executor',
  async (_, nameOf) => {
    let attempt = { endMs: Number.POSITIVE_INFINITY, finish() {} };
    const { owner, begin } = start(
      () =>
        new Promise<void>((finish) => {
          attempt = { endMs: owner.wallMs + 15_000, finish };
        }),
    );
    await owner.send('t/bystander', { type: 'CALL' });
    for (let round = 0; round < 40 && owner.readActor('t/bystander')?.value !== 'over'; round += 1) {
      const responses = [begin(nameOf(round), 'HANG'), begin('t/other', 'PING')];
      await owner.run(1000);
      expect(responses).toMatchObject([[{ text: expect.any(String) }], [{ status: 'active' }]]);
      if (owner.wallMs >= attempt.endMs) attempt.finish();
    }
    expect(owner.readActor('t/bystander')).toMatchObject({ value: 'over' });
    await owner.advance(20_000);
    const response = begin(nameOf(0), 'HANG');
    await owner.run(1000);
    expect(response[0]?.text).toContain('fails on');
  },
);

it('a wall clock that is set back does not prolong the wait of an offender', async () => {
  const { owner, begin } = start();
  for (const stepBackMs of [0, 0, 3_600_000]) {
    owner.wallMs -= stepBackMs;
    const response = begin('t/a', 'HANG', 5000);
    for (let round = 0; round < 60; round += 1) await owner.advance(100);
    expect(response[0]?.text).toContain('fails on');
  }
});

const countRestarts = ({ notices }: MemoryOwner) =>
  notices.filter((text) => text.startsWith('the executor restarts')).length;

it("one actor's queue costs one restart, and its retries one more", async () => {
  const { owner, begin } = start();
  for (const restarts of [1, 2, 2]) {
    const hangs = Array.from({ length: 40 }, () => begin('t/a', 'HANG', 60_000));
    const ping = begin('t/a', 'PING', 60_000);
    await owner.run(1000);
    expect(countRestarts(owner)).toBe(restarts);
    expect(hangs).toMatchObject(hangs.map(() => [{ text: expect.stringContaining('it hangs') }]));
    expect(ping).toMatchObject([{ status: 'active' }]);
  }
});

it("one actor's events from SQL cost two restarts, and are all kept", async () => {
  const { owner } = start();
  await owner.send('t/a', { type: 'PING' });
  for (let number = 0; number < 40; number += 1) {
    const id = `sql-${number}`;
    owner.outbox.set(id, {
      id,
      from: '',
      to: 't/a',
      sentMs: owner.wallMs,
      event: '{"type":"HANG"}',
      isExternal: true,
    });
  }
  owner.hasExecutorProcess = true;
  await owner.failover();
  await owner.run(5000);
  expect(countRestarts(owner)).toBe(2);
  expect([...owner.outbox.values()].filter(({ isDeadLetter }) => isDeadLetter)).toHaveLength(40);
});
