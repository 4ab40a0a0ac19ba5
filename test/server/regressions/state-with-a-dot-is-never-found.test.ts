// State paths were split at each dot, so no list, wait or replacement could name a state such as "Loading...".

import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import type { StatePath } from '../../../src/client/index.ts';
import { actorsCommand } from '../../../src/server/cli/actors.ts';
import { runCommand } from '../../support/command.ts';
import { ownNodes } from '../own-nodes.ts';

const page = createMachine({
  id: 'page',
  initial: 'v1.0',
  states: {
    'v1.0': { on: { OPEN: 'open' } },
    open: { initial: 'Loading...', states: { 'Loading...': {}, 'C:\\': {} } },
  },
});

it('finds, awaits and replaces states whose names have dots or backslashes', async () => {
  const { client, ask, urls } = await ownNodes({ page });
  const actor = client.actor<typeof page>('page', 'p1');
  const list = (state: string) => ask('GET', `/actors/page?state=${encodeURIComponent(state)}`);

  expect((await actor.create()).matches('v1.0')).toBe(true);
  expect((await list('v1\\.0')).body.items).toMatchObject([{ id: 'p1' }]);
  await actor.send({ type: 'OPEN' });
  const path: StatePath<typeof page> = 'open.Loading\\.\\.\\.';
  expect((await ask('GET', `/actors/page/p1?state=${encodeURIComponent(path)}`)).status).toBe(200);
  const loading = (await actor.getSnapshot())!;
  expect(loading.matches({ open: 'Loading...' })).toBe(true);
  expect(loading.matches(path as never)).toBe(true);
  expect(await list('open.Loading...')).toMatchObject({
    status: 400,
    body: { text: expect.stringContaining('write open.Loading\\.\\.\\.') },
  });

  const run = (...args: string[]) => runCommand(actorsCommand, [...args, '--via', urls[0]!]);
  expect((await run('list', 'page')).stdout).toContain('open.Loading\\.\\.\\.');
  expect((await run('replace', 'page', 'p1', '--value', 'open.C:\\\\')).status).toBe(0);
  expect((await list('open.C:\\\\')).body.items).toMatchObject([{ value: { open: 'C:\\' } }]);
});
