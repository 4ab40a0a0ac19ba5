import assert from 'node:assert/strict';
import { startNode } from './application.ts';
import type { Recipe } from './workspace.ts';

const MACHINE = `import { assign, setup } from 'xstate';
import { z } from 'zod';
const Address = z.object({ city: z.string() }).meta({ id: 'Address' });
const Box = z.lazy(() => z.object({ boxes: z.array(Box) }));
export const parcel = setup({ schemas: { events: { MOVE: z.object({ to: Address, content: Box }) } } }).createMachine({
  id: 'parcel',
  meta: { indexes: { city: ({ context }) => context.city } },
  context: { city: null },
  on: { MOVE: { actions: assign({ city: ({ event }) => event.to.city }) } },
});`;

const CLIENT = `import createClient from 'openapi-fetch';
import type { paths } from './api.js';
const client = createClient<paths>({ baseUrl: 'BASE_URL' });
const params = { path: { id: 'p-1' } };
const move = { type: 'MOVE' as const, content: { boxes: [{ boxes: [] }] } };
await client.POST('/actors/parcel/{id}', { params, body: { ...move, to: { city: 'Oslo' } } });
// @ts-expect-error a city is a string
const { response } = await client.POST('/actors/parcel/{id}', { params, body: { ...move, to: { city: 7 } } });
const { data } = await client.GET('/actors/parcel', { params: { query: { 'where.city': 'Oslo' } } });
console.log(JSON.stringify({ status: response.status, ...data }));`;

export const openapi: Recipe = {
  async run(workspace) {
    // The generator needs TypeScript 5, and other recipes install a later one.
    await workspace.install(
      'openapi-typescript@7.13.0',
      'openapi-fetch@0.17.0',
      'typescript@5.9.3',
      'zod@4.2.1',
    );
    workspace.write('parcel.mjs', MACHINE);
    const { url } = await startNode(workspace, 'actorum serve --actors parcel.mjs');
    workspace.write('client.mts', CLIENT.replace('BASE_URL', url));
    await workspace.check('a generated client compiles, with named and recursive schemas', async () => {
      await workspace.run('openapi-typescript', [`${url}/openapi.json`, '-o', 'api.d.ts']);
      workspace.write(
        'tsconfig.json',
        JSON.stringify({ compilerOptions: { strict: true, module: 'nodenext', types: [] } }),
      );
      await workspace.run('tsc', []);
    });
    await workspace.check('it sends an event, and finds the actor by an indexed field', async () => {
      const { status, items } = JSON.parse(await workspace.run('node', ['client.mjs']));
      assert.deepEqual([status, items[0].id], [400, 'p-1']);
    });
  },
};
