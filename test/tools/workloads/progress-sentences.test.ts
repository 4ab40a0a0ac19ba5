import { describe, expect, it } from 'vitest';
import { soakOnly } from '../../support/more.ts';
import { type Command, openProject } from './progress/project.ts';

const run = openProject('sentences.mjs');

const ending = (status: number, text = '') => ({ status, text: expect.stringContaining(text) });

describe.each<Command>(['check', 'sim'])('%s', (command) => {
  const judge = (call: string, options = '') =>
    run(
      command,
      call,
      command === 'check' ? '--timeouts 1 --crashes 1' : `--time-limit 2 --test-count 4 ${options}`,
    );

  it('does not count the code 11 as service, but any other definite error', async () => {
    const loss = '--nemesis loss:0.3';
    expect(await judge('busyServer({})', loss)).toMatchObject(ending(1, 'n2 served no "print"'));
    expect(await judge('busyServer({ hasTimeout: true })', loss)).toMatchObject(ending(0));
    expect(await judge('busyServer({ code: 14 })', loss)).toMatchObject(ending(0));
  });

  it.each(['lin-kv', 'g-set'])('sends each request of %s to the role that handles it', async (name) => {
    expect(await judge(`chain('${name}')`)).toMatchObject(ending(0));
    const refusing = await judge(`chain('${name}', { servesReads: false })`);
    expect(refusing).toMatchObject({
      status: 1,
      text: expect.stringMatching(/n2 (served no|did not serve)/),
    });
  });

  it('lets only a lost message or a crash excuse a missing reply', async () => {
    const delays = '--nemesis late:0.3';
    expect(await judge('hedging({ forgets: true })', delays)).toMatchObject(ending(1, 'n3 never replied'));
    expect(await judge('hedging({ forgets: false })', delays)).toMatchObject(ending(0));
    for (const excuse of ["failures: 'crash-recovery'", 'network: {}', 'mayIgnoreRequests: true'])
      expect(await judge(`hedging({ forgets: true, ${excuse} })`, delays)).toMatchObject(ending(0));
  });

  it('waits for the end of a grace period, but not for ever', async () => {
    const kills = '--nemesis kill@2';
    expect(await judge('gracePeriod({ ends: true })', kills)).toMatchObject(ending(0));
    expect(await judge('gracePeriod({ ends: false })', kills)).toMatchObject(ending(1, 'within 900 s'));
  });

  it('lets no long timer excuse a node that stays busy', async () => {
    expect(await judge("monthlyTimer('refuses')", '--nemesis none')).toMatchObject(
      ending(1, 'served no "scan"'),
    );
  });

  it('lets no long timer excuse a missing reply', async () => {
    expect(await judge("monthlyTimer('ignores')", '--nemesis none')).toMatchObject(
      ending(1, 'never replied'),
    );
  });

  it('requires the remaining nodes to agree on the updates from before an outage', async () => {
    const loss = '--nemesis loss:0.5 --test-count 8';
    const text = expect.stringMatching(
      command === 'sim' ? /did not converge, while n\d was away/ : /n1 +goes down/,
    );
    expect(await judge('gossip({ relays: false, tolerates: 1 })', loss)).toMatchObject({ status: 1, text });
    expect(await judge('gossip({ relays: false, tolerates: 0 })', loss)).toMatchObject(ending(0));
    expect(await judge('gossip({ relays: true, tolerates: 1 })', loss)).toMatchObject(ending(0));
  });

  it('requires that of a counter, too, although each of its values is possible', async () => {
    const loss = '--nemesis loss:0.5 --test-count 8';
    const counter = (relays: boolean) => `gossip({ relays: ${relays}, tolerates: 1, isCounter: true })`;
    expect(await judge(counter(false), loss)).toMatchObject(ending(1, 'diverged'));
    expect(await judge(counter(true), loss)).toMatchObject(ending(0));
  });

  it('names the assumption behind the crash of a node without durable fields', async () => {
    const kills = '--nemesis kill@0.3,loss:0.5';
    const forgetful = await judge('gossip({ relays: true, failures: undefined })', kills);
    expect(forgetful).toMatchObject(ending(1, "declare failures: 'none'"));
    const durable = await judge("gossip({ relays: true, failures: undefined, durable: ['own'] })", kills);
    expect(durable).toMatchObject(ending(1, 'crashes'));
    expect(durable.text).not.toContain('declare failures');
  });

  it('gives the advice on busy nodes only if the request was ignored', async () => {
    expect(await judge("server('ignores')")).toMatchObject(ending(1, 'A busy node must keep the request'));
    const kept = await judge("server('keeps')");
    expect(kept).toMatchObject(ending(1, 'never replied'));
    expect(kept.text).not.toContain('A busy node');
  });

  it('names no state of a model that has none', async () => {
    expect(await judge("server('wrong')")).toMatchObject(ending(1, 'but the model replies print_ok'));
  });
});

it.each(['loss:0.3', 'client-loss:0.3'])('--nemesis %s excuses a missing reply', async (fault) => {
  const options = `--time-limit 2 --test-count 3 --nemesis ${fault},late:0.3`;
  expect(await run('sim', 'hedging({ forgets: true })', options)).toMatchObject(ending(0));
});

it('a node that an outage pauses right after its restart owes no topology_ok', async () => {
  const options = '--seed 18 --time-limit 2 --nemesis kill@1';
  expect(await run('sim', 'broadcast()', options)).toMatchObject(ending(0));
});

describe.each(soakOnly('test' as const))('%s', (command) => {
  const options = '--time-limit 2 --rate 20 --settle-time 1 --recovery-timeout 3';

  it.each(['lin-kv', 'g-set'])('sends each request of %s to the role that handles it', async (name) => {
    expect(await run(command, `chain('${name}')`, options)).toMatchObject(ending(0));
  });

  it('lets no pause excuse a missing reply', async () => {
    const pauses = `${options} --time-limit 4 --nemesis pause:n1 --nemesis-interval 1`;
    expect(await run(command, 'hedging({ forgets: true })', pauses)).toMatchObject(
      ending(1, 'never replied'),
    );
    expect(await run(command, 'hedging({ forgets: false })', pauses)).toMatchObject(ending(0));
  });
});

describe('the report on a store that diverges', () => {
  const options = '--nemesis none --time-limit 1';

  it('has no figure about final reads that were never made, and no states that say nothing', async () => {
    const { status, text } = await run('sim', 'lonelyStore({ hasGoal: true })', options);
    expect(status).toBe(1);
    expect(text).toContain('"the nodes agree" never happened');
    expect(text).not.toMatch(/acknowledged writes|all nodes agree|The states are/);
  });

  it('shows the key and the result of each final read', async () => {
    const { text } = await run('sim', 'lonelyStore({ hasGoal: false })', options);
    expect(text).toMatch(/all nodes agree at the end +NO/);
    expect(text).toMatch(/final_read of key "k\d" -> \[\d*\] ok/);
  });
});
