/** A client replaced the part of a context that the hook had shown to it, and so erased the rest. */
import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import type { Authorize } from '../../../src/server/index.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { startGuardedNode } from '../http/guarded-node.ts';

ignoreStalls();

const context = { name: 'Anne', card: '4242' };
const customer = createMachine({ id: 'customer', context, initial: 'new', states: { new: {}, known: {} } });
const authorize: Authorize = ({ action, headers: { authorization } }) => {
  if (action !== 'read' || authorization === 'Bearer owner') return true;
  return authorization === 'Bearer support' && { context: ({ card, ...rest }) => rest };
};

it('replaces a context only for a client that may read all of it', async () => {
  const { ask } = await startGuardedNode({ machines: [customer], authorize });
  const read = async () => (await ask('owner', 'GET /actors/customer/c')).body;
  const replacement = { context: { name: 'Anna' } };
  await ask('owner', 'PUT /actors/customer/c', {});
  for (const user of ['support', 'blind']) {
    expect(await ask(user, 'POST /actors/customer/c/replace', replacement)).toMatchObject({
      status: 403,
      body: { applied: false, text: expect.stringContaining('would erase') },
    });
    const bulk = await ask(user, 'POST /actors/customer?all=true', { action: 'replace', ...replacement });
    expect(bulk.body.changed).toBe(0);
  }
  expect((await ask('support', 'POST /actors/customer/c/replace', { value: 'known' })).status).toBe(200);
  expect(await read()).toMatchObject({ value: 'known', context });
  expect((await ask('owner', 'POST /actors/customer/c/replace', replacement)).status).toBe(200);
  expect((await read()).context).toEqual(replacement.context);
});
