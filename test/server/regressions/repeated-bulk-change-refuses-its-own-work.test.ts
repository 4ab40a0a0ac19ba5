// A busy owner rejects a step that has not started in time. One such step failed a whole page of a bulk change with 504,
// and the client repeated the request. The repetition selected the changed actors with their new indexes, which were part
// of the request's hash. So it reported them as refused, for reusing the idempotency key. If they no longer matched the
// filter, it selected others in their place, beyond the `limit`.
import { expect, it, onTestFinished, vi } from 'vitest';
import { setup } from 'xstate';
import { connect } from '../../../src/client/index.ts';
import { freePorts } from '../../support/ports.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

ignoreStalls();

async function startJobs(onStep = () => {}) {
  const delay = () => {
    onStep();
    return 3_600_000;
  };
  const job = setup({ delays: { delay } }).createMachine({
    initial: 'open',
    states: { open: {}, waiting: { after: { delay: 'open' } } },
  });
  const nodes = await ownNodes({ job });
  await Promise.all(Array.from({ length: 12 }, (_, id) => nodes.client.actor('job', `j${id}`).create()));
  return nodes;
}

it('counts the actors that an earlier copy of the request has replaced', async () => {
  const { ask } = await startJobs();
  const replace = async (value: string, limit: number) => {
    const path = `/actors/job?status=active&limit=${limit}`;
    return (await ask('POST', path, { action: 'replace', value }, { 'idempotency-key': 'k' })).body;
  };
  await replace('waiting', 5);
  expect(await replace('waiting', 12)).toMatchObject({ changed: 12, refused: [] });
  expect(await replace('open', 12)).toMatchObject({ changed: 0, refused: { length: 12 } });
});

it('a retry that has read its actor again gets the original response', async () => {
  const actor = (await startJobs()).client.actor('job', 'j0');
  const replace = async (value: string) =>
    actor.replace({ value }, { ifUnchanged: (await actor.getSnapshot())!, idempotencyKey: 'k' });
  const { index } = await replace('waiting');
  expect((await replace('waiting')).index).toBe(index);
  await expect(replace('open')).rejects.toMatchObject({ status: 409 });
});

it('changes exactly the selected actors if the owner stalls in the middle of a page', async () => {
  const { now } = Date;
  let steps = 0;
  const { client } = await startJobs(() => {
    steps += 1;
    if (steps === 3) vi.spyOn(Date, 'now').mockImplementation(() => now() + 60_000);
  });
  onTestFinished(() => void vi.restoreAllMocks());
  const selected = client.actors('job', { state: 'open', limit: 8 });
  expect(await selected.replace({ value: 'waiting' })).toEqual({ changed: 8, refused: [] });
  expect((await client.actors('job', { state: 'waiting' }).count()).count).toBe(8);
});

it('the client takes a change with a limit to another node if the first is down', async () => {
  const { urls } = await startJobs();
  const client = connect([`http://127.0.0.1:${await freePorts(1)}`, ...urls], { deadlineMs: 100_000 });
  onTestFinished(() => client.close());
  expect(await client.actors('job', { state: 'open', limit: 5 }).delete()).toMatchObject({ changed: 5 });
});
