import { expect, it } from 'vitest';
import { createMachine, fromPromise } from 'xstate';
import type { Task } from '../../../../machines/durable/executor.machine.ts';
import { NO_SANDBOX, type Sandbox } from '../../../../src/server/actors/executor/ports.ts';
import { MemoryOwner } from '../memory-owner.ts';

it.each([
  ['one actor', () => 't/a'],
  ['many actors', (round: number) => `t/a${round}`],
])('a long promise finishes although requests for %s keep ending the executor', async (_, nameOf) => {
  let running: Task | null = null;
  let attempt = { endMs: Number.POSITIVE_INFINITY, finish() {} };
  const call = fromPromise(
    () =>
      new Promise<void>((finish) => {
        attempt = { endMs: owner.wallMs + 15_000, finish };
      }),
  );
  const hang = () => owner.endExecutor({ reason: 'it hangs', suspect: running, isCertain: true });
  const machine = createMachine({
    id: 't',
    initial: 'idle',
    on: { HANG: { actions: hang }, PING: { actions: () => {} } },
    states: {
      idle: { on: { CALL: 'calling' } },
      calling: { invoke: { src: call, onDone: 'over' } },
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
  const begin = (name: string, type: string) =>
    owner.begin(name, { type: 'send', event: JSON.stringify({ type }) }, undefined, 500);
  await owner.send('t/bystander', { type: 'CALL' });
  for (let round = 0; round < 40 && owner.readActor('t/bystander')?.value !== 'over'; round += 1) {
    const responses = [begin(nameOf(round), 'HANG'), begin('t/other', 'PING')];
    await owner.run(1000);
    expect(responses).toMatchObject([[{ text: expect.any(String) }], [{ status: 'active' }]]);
    if (owner.wallMs >= attempt.endMs) attempt.finish();
  }
  expect(owner.readActor('t/bystander')).toMatchObject({ value: 'over' });
  const response = begin(nameOf(0), 'HANG');
  await owner.run(1000);
  expect(response[0]?.text).toContain('it hangs');
});
