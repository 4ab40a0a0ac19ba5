import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { createActor, createMachine, SimulatedClock } from 'xstate';
import type { Authorize } from '../../../src/server/index.ts';
import { SOAK } from '../../support/more.ts';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { ownNodes } from '../own-nodes.ts';

const ROWS = SOAK ? 10_000 : 300;
const DAY = 86_400_000;
const SCRIPT = readFileSync('examples/move-orders.mjs', 'utf8');

it.runIf(hasPostgres)(
  `the documented script moves ${ROWS} rows, through a kill and a row that does not fit`,
  async () => {
    let emails = 0;
    const order = createMachine({
      id: 'order',
      meta: { creation: 'explicit' },
      initial: 'unpaid',
      states: { unpaid: { entry: () => (emails += 1), after: { [DAY]: 'expired' } }, expired: {} },
    });
    const snapshot = JSON.stringify(
      createActor(order, { clock: new SimulatedClock() }).start().getPersistedSnapshot(),
    );
    const updated = new Date(Date.now() - DAY / 2);
    const { server, storeSchema: schema } = await newSchema();
    await server.sql(`create schema ${schema}`);
    await server.sql(
      `create table ${schema}.orders (id text primary key, snapshot jsonb, updated_at timestamptz)`,
    );
    await server.sql(
      `insert into ${schema}.orders select 'o' || n, '${snapshot}', '${updated.toISOString()}' from generate_series(1, ${ROWS}) n`,
    );
    const setValue = (value: string) =>
      server.sql(
        `update ${schema}.orders set snapshot = snapshot || '{"value": "${value}"}' where id = 'o7'`,
      );
    await setValue('lost');

    let kill = () => {};
    let created = 0;
    // The node asks for `read` after each commit, so the script dies with moved rows that it has not marked.
    const authorize: Authorize = ({ action }) => {
      if (action === 'read' && ++created === ROWS / 2) kill();
      return true;
    };
    const { urls, ask } = await ownNodes({ order }, 1, { authorize });
    const run = async () => {
      const env = {
        ...process.env,
        DATABASE_URL: server.urlOf('admin'),
        PGOPTIONS: `-c search_path=${schema}`,
        ACTORUM_URL: urls[0],
      };
      const child = spawn(process.execPath, ['--input-type=module', '--no-warnings', '-e', SCRIPT], { env });
      kill = () => void child.kill('SIGKILL');
      onTestFinished(kill);
      const [chunks, [status]] = await Promise.all([child.stderr.toArray(), once(child, 'close')]);
      return { status, errors: chunks.join('').split('\n').filter(Boolean) };
    };
    expect(await run()).toEqual({ status: null, errors: [] });
    expect(await run()).toEqual({
      status: 1,
      errors: [expect.stringMatching(/o7.*snapshot\.value: .* no state "lost"/)],
    });
    await setValue('unpaid');
    expect(await run()).toEqual({ status: 0, errors: [] });

    expect((await ask('GET', '/actors/order?state=unpaid&count=true')).body.count).toBe(ROWS);
    expect((await ask('GET', '/actors/order/o7')).body.timers).toMatchObject([
      { due: updated.getTime() + DAY },
    ]);
    expect(await server.sql(`select id from ${schema}.orders where not moved`)).toEqual([]);
    expect(emails).toBe(1);
  },
  600_000,
);
