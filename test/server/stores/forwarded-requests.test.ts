import { expect, it } from 'vitest';
import { ERROR } from '../../../machines/error-codes.ts';
import { ForwardedRequests } from '../../../src/server/stores/forwarded-requests.ts';
import type { Outcome } from '../../../src/server/wire/operations.ts';

const BUSY: Outcome = { type: 'error', code: ERROR.temporarilyUnavailable, text: 'busy' };

function owner() {
  const requests = new ForwardedRequests();
  const answers: Outcome[] = [];
  const admit = (floor = 1, sender = 'n2') =>
    requests.admit({ sender, number: 1, floor }, (outcome) => answers.push(outcome));
  return { requests, admit, answers };
}

it('repeats a temporary rejection for each duplicate of a request, until the sender has the response', () => {
  const { admit, answers } = owner();
  admit()?.(BUSY, 5);
  expect([admit(), admit(2), admit()]).toEqual([null, null, null]);
  expect(answers).toEqual([BUSY, BUSY]);
});

it('drops a duplicate while the request is in flight, and leaves a later one to the idempotency record', () => {
  const { admit } = owner();
  const reply = admit();
  expect(admit()).toBeNull();
  expect(admit(1, 'n3')).not.toBeNull();
  reply?.({ type: 'delete_ok' }, 5);
  expect(admit()).not.toBeNull();
});

it('runs a duplicate if the owner of the original request has stopped', () => {
  const { requests, admit } = owner();
  admit();
  requests.abandon();
  expect(admit()).not.toBeNull();
});
