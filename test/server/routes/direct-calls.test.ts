import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { ERROR } from '../../../machines/error-codes.ts';
import { CallWindow } from '../../../src/client/window.ts';
import { awaitPlace } from '../../../src/server/routes/direct-calls.ts';
import { operationFailed } from '../../../src/server/util/http-error.ts';

type Refusal = Parameters<typeof operationFailed>[0];

const OVERLOADED: Refusal = { code: ERROR.temporarilyUnavailable, text: 'overloaded', isBusy: true };

/** Makes a call to each of these actors, with a window of eight. The test decides the outcome of each attempt. */
async function callActors(targets: string) {
  const window = new CallWindow(8);
  const attempts: number[] = [];
  const settlers: ((refusal?: Refusal) => void)[] = [];
  const results = [...targets].map(async (target, number) => {
    const submit = () =>
      new Promise<string>((resolve, reject) => {
        attempts.push(number);
        settlers[number] = (refusal) => (refusal ? reject(operationFailed(refusal)) : resolve('applied'));
      });
    const ticket = window.enter({ lane: 'actors/a', target });
    const submitInOrder = await awaitPlace(ticket, 0);
    return submitInOrder(submit)
      .catch(({ status }) => status)
      .finally(() => ticket.end());
  });
  await setImmediate();
  const settle = (number: number, refusal?: Refusal) => {
    settlers[number]!(refusal);
    return setImmediate();
  };
  return { attempts, results, settle };
}

it('repeats the refused calls of an actor in their order, before one that has waited for its place', async () => {
  const { attempts, results, settle } = await callActors('xxxabcdex');
  await settle(0);
  await settle(2, OVERLOADED);
  await settle(1, OVERLOADED);
  await vi.waitUntil(() => attempts.length > 9, 60_000);
  expect(attempts.slice(8)).toEqual([1, 2, 8]);
  for (const number of [1, 2, 8]) await settle(number);
  expect(await Promise.all([results[1], results[2], results[8]])).toEqual(['applied', 'applied', 'applied']);
});

it('fails a refused call that a later one has overtaken', async () => {
  const { results, settle } = await callActors('xx');
  await settle(0, OVERLOADED);
  await settle(1);
  expect(await Promise.all(results)).toEqual([429, 'applied']);
});

it('does not repeat a call to a blocked actor', async () => {
  const { results, settle } = await callActors('x');
  await settle(0, { ...OVERLOADED, isBlocked: true });
  expect(await results[0]).toBe(429);
});
