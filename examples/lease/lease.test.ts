import { check } from 'actorum/testing';
import { expect, it } from 'vitest';
import { testNode } from '../test-node.ts';
import scenario, { document, lease } from './lease.ts';

it('keeps its properties in every order of events', () => {
  expect(check(scenario)).toMatchObject({ verdict: 'holds', property: null });
});

it('refuses the write of a holder whose lease has ended', async () => {
  const cluster = await testNode({ lease, document });
  const lock = cluster.actor<typeof lease>('lease', 'report');
  const report = cluster.actor<typeof document>('document', 'report');
  const ann = await lock.send({ type: 'ACQUIRE', holder: 'ann', ms: 50 });
  for await (const snapshot of lock) if (snapshot.matches('free')) break;
  const ben = await lock.send({ type: 'ACQUIRE', holder: 'ben', ms: 600_000 });
  await report.send({ type: 'WRITE', text: 'by ben', token: ben.context.token });
  const { token } = ann.context;
  await expect(report.send({ type: 'WRITE', text: 'by ann', token })).rejects.toMatchObject({ status: 409 });
  await expect(lock.send({ type: 'RELEASE', token })).rejects.toMatchObject({ status: 409 });
});
