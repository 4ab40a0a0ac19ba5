import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { createMachine, fromCallback } from 'xstate';
import { hasPostgres } from '../../../support/postgres.ts';
import { PATIENT, range, workers } from './workers.ts';

const HOUR_MS = 3_600_000;

describe.runIf(hasPostgres)('a worker', () => {
  it('starts all callbacks again after each of many lost sessions', async () => {
    let starts = 0;
    const device = createMachine({ id: 'device', invoke: { src: fromCallback(() => void starts++) } });
    const { ask, sql } = await workers(1, { device }, { logLevel: 'silent' });
    for (const id of range(20)) await ask('PUT', `/actors/device/${id}`, {});
    for (const outages of range(6)) {
      await expect.poll(() => starts, PATIENT).toBe(20 * (outages + 1));
      await sql('select $schema.end_sessions(array_agg(session)) from $schema.sessions');
    }
    await expect.poll(() => starts, PATIENT).toBe(140);
  });

  it.each([
    ['ahead of', 2],
    ['behind', -2],
  ])("owns nothing while its clock is %s the database's", async (side, hours) => {
    const offer = createMachine({
      id: 'offer',
      meta: { retention: HOUR_MS },
      initial: 'open',
      states: {
        open: { after: { [HOUR_MS]: 'lapsed' }, on: { ACCEPT: 'accepted' } },
        lapsed: {},
        accepted: { type: 'final' },
      },
    });
    const { ask, sql } = await workers(1, { offer }, { logLevel: 'silent' });
    await ask('PUT', '/actors/offer/a', {});
    await ask('POST', '/actors/offer/b', { type: 'ACCEPT' });
    const { now } = Date;
    const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + hours * HOUR_MS);
    onTestFinished(() => clock.mockRestore());
    expect((await ask('PUT', '/actors/offer/c', {})).status).toBe(503);
    expect((await ask('GET', '/ready')).body.text).toContain(`${side} the database's`);
    await expect
      .poll(() => sql('select 1 from $schema.partitions where session is not null'), PATIENT)
      .toEqual([]);

    clock.mockRestore();
    await expect.poll(async () => (await ask('GET', '/ready')).status, PATIENT).toBe(200);
    expect((await ask('GET', '/actors/offer')).body.items).toMatchObject([
      { value: 'open' },
      { value: 'accepted' },
    ]);
  });
});
