import { expect, it } from 'vitest';
import { ERROR, type Outcome } from '../../../machines/operations.ts';
import { ForwardedRequests } from '../../../src/stores/raft/forwarded-requests.ts';

const BUSY: Outcome = { type: 'error', code: ERROR.temporarilyUnavailable, text: 'busy' };

function leader() {
  const requests = new ForwardedRequests();
  const answers: Outcome[] = [];
  const admit = (floor = 1, node = 'n2') =>
    requests.admit(
      {
        origin: { node, incarnation: 1, floor },
        number: 1,
        op: { type: 'pause', actor: 't', id: 'a' },
        ageMs: 0,
      },
      (outcome) => answers.push(outcome),
    );
  return { admit, answers };
}

it('gives each copy of a request its temporary refusal, until its node has the answer', () => {
  const { admit, answers } = leader();
  admit()?.(BUSY, 5);
  expect([admit(), admit(2), admit()]).toEqual([null, null, null]);
  expect(answers).toEqual([BUSY, BUSY]);
});

it('drops a copy while the request runs, and leaves a later one to the idempotency record', () => {
  const { admit } = leader();
  const reply = admit();
  expect(admit()).toBeNull();
  expect(admit(1, 'n3')).not.toBeNull();
  reply?.({ type: 'delete_ok' }, 5);
  expect(admit()).not.toBeNull();
});
