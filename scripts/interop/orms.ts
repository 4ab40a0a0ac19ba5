import assert from 'node:assert/strict';
import { POSTGRES_PROGRAM, PostgresServer } from '../../test/support/postgres.ts';
import { startNode } from './application.ts';
import { eventually, type Recipe } from './workspace.ts';

const SCHEMA = `generator client {
  provider = "prisma-client"
  output   = "generated"
}
datasource db {
  provider = "postgresql"
}
model users {
  name String @id
}`;

const MACHINE = `import { PrismaPg } from '@prisma/adapter-pg';
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { assign, createMachine, fromPromise } from 'xstate';
import { PrismaClient } from './generated/client';

const connectionString = process.env.DATABASE_URL;
const greeting = { needs: { name: true }, compute: ({ name }) => 'Hello, ' + name };
const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString }) }).$extends({ result: { users: { greeting } } });
const queries = {
  prisma: () => prisma.users.create({ data: { name: 'Ann' } }),
  drizzle: () => drizzle(connectionString).execute(sql\`insert into users values (null, \${'hunter2'})\`),
};
const keep = { target: '.ended', actions: assign(({ event }) => ({ result: event.output ?? event.error })) };
export const query = createMachine({
  context: ({ input }) => input,
  invoke: { src: fromPromise(async ({ input }) => queries[input]()), input: ({ context }) => context.id, onDone: keep, onError: keep },
  initial: 'running',
  states: { running: {}, ended: { type: 'final' } },
});`;

export const orms: Recipe = {
  needs: { [POSTGRES_PROGRAM]: "Debian's postgresql" },
  packages: ['drizzle-orm@0.45.4', 'prisma@7.10.1', '@prisma/client@7.10.1', '@prisma/adapter-pg@7.10.1'],
  async run(workspace) {
    const database = await PostgresServer.start();
    workspace.defer(() => void database.end());
    await database.sql('create table users (name text primary key, password text)');
    // Prisma would download its engine for migrations, which `generate` does not use.
    workspace.env = {
      DATABASE_URL: database.urlOf('admin'),
      PRISMA_SCHEMA_ENGINE_BINARY: '/bin/true',
      CHECKPOINT_DISABLE: '1',
    };
    workspace.write('schema.prisma', SCHEMA);
    workspace.write('query.ts', MACHINE);
    await workspace.run('prisma', ['generate']);
    const { url } = await startNode(workspace, 'actorum serve --actors query.ts');
    const read = async (path: string) => (await fetch(`${url}/actors/query/${path}`)).text();
    const runQuery = async (id: string) => {
      await fetch(`${url}/actors/query/${id}`, { method: 'PUT', body: '{}' });
      await eventually(async () => assert.notEqual(JSON.parse(await read(id)).status, 'active'));
      return JSON.parse(await read(id)).context.result;
    };

    await workspace.check('a row of Prisma keeps the field of a result extension', async () => {
      assert.deepEqual(await runQuery('prisma'), { name: 'Ann', greeting: 'Hello, Ann' });
    });
    await workspace.check('an error of Drizzle keeps its code, and none of its parameters', async () => {
      assert.equal((await runQuery('drizzle')).cause.code, '23502');
      for (const path of ['drizzle', 'drizzle/history']) assert.doesNotMatch(await read(path), /hunter2/);
    });
  },
};
