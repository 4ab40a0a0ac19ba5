import { describe, expect, it } from 'vitest';
import { assign, setup } from 'xstate';
import { MachineCluster } from './machine-cluster.ts';

/** A machine that reads a setting of its process. Running an event twice on one node cannot find that. */
function machineWith(rate: () => number) {
  return setup({
    actions: { addTax: assign({ tax: () => rate() }) },
    guards: { isHigh: () => rate() > 10 },
  }).createMachine({
    context: { tax: 0 },
    on: {
      TAX: { actions: 'addTax' },
      CLAIM: { guard: 'isHigh', actions: assign({ tax: 1 }) },
      RESET: { actions: assign({ tax: 0 }) },
    },
  });
}

describe.each(['n1', 'n2', 'n3'])('when %s computes another result than the others', (odd) => {
  async function start() {
    const cluster = new MachineCluster(['n1', 'n2', 'n3'], (node) =>
      machineWith(() => (node === odd ? 19 : 7)),
    );
    await cluster.run();
    return cluster;
  }

  it('a log line names the machine, the event, the action and both contexts', async () => {
    const cluster = await start();
    await cluster.send('a', { type: 'TAX' });
    const line = cluster.notices.find((text) => text.includes('The contexts of thing a'));
    for (const part of ['machine thing', 'after TAX', 'addTax', '{"tax":19}', '{"tax":7}'])
      expect(line).toContain(part);
  });

  it.each(['TAX', 'CLAIM'])('after %s, all nodes stop that actor and no other', async (type) => {
    const cluster = await start();
    await cluster.send('b', { type: 'RESET' });
    await cluster.send('a', { type });
    await cluster.restart();
    expect(cluster.look('a').map((actor) => actor?.status)).toEqual(['error', 'error', 'error']);
    expect(await cluster.send('a', { type: 'RESET' })).toMatchObject({
      text: expect.stringContaining(`thing a was stopped: nodes disagree about its state since ${type}`),
    });
    expect(await cluster.send('b', { type: 'RESET' })).toMatchObject({ status: 'active' });
  });
});

it('a single node notices that its log leads to another result after a restart', async () => {
  let rate = 7;
  const cluster = new MachineCluster(['n1'], () => machineWith(() => rate));
  await cluster.run();
  await cluster.send('a', { type: 'TAX' });
  await cluster.restart();
  expect(cluster.notices).toEqual([]);
  rate = 19;
  await cluster.restart();
  expect(cluster.notices).toEqual([
    expect.stringContaining('stopped thing/a: the machine thing is not deterministic'),
  ]);
});
