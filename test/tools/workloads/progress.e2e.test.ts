import { describe, expect, it } from 'vitest';
import { SOAK, soakOnly } from '../../support/more.ts';
import { type Command, openProject } from './progress/project.ts';

const run = openProject('services.mjs');

const RUNS = SOAK ? 6 : 2;
const OPTIONS = {
  check: '',
  sim: `--test-count ${RUNS} --nemesis none --time-limit 1 --rate 20`,
  test: '--time-limit 1 --rate 20 --settle-time 1 --recovery-timeout 3',
};
/** Real processes wait for the recovery timeout, so the gate has only a few of their cases. */
const COMMANDS: Command[] = ['check', 'sim', ...soakOnly('test' as const)];

function judge(command: Command, call: string, nodes = 'n1', options = '') {
  const more = { check: nodes === 'n1' ? '' : '--timeouts 1 --crashes 0', sim: '', test: `--nodes ${nodes}` }[
    command
  ];
  return run(command, call, `${OPTIONS[command]} ${more} ${options}`);
}

const failing = (text: string | RegExp) => ({ status: 1, text: expect.stringMatching(text) });
const passing = (text: string) => ({ status: 0, text: expect.stringContaining(text) });

describe.each(COMMANDS)('%s', (command) => {
  describe.each([true, false])('with a lock, and a client chart: %s,', (hasChart) => {
    it('excuses the clients that wait for its holder', async () => {
      expect(await judge(command, `lock(${hasChart})`)).toMatchObject({ status: 0 });
    });

    it('does not let waiting clients excuse each other', async () => {
      expect(await judge(command, `lock(${hasChart}, { frees: false })`)).toMatchObject(
        failing(/(did not complete its|served no) "acquire"/),
      );
    });

    // A client without a chart gives up its release, and may then not send another one.
    it.runIf(hasChart || command === 'check')('requires that the holder can release it', async () => {
      expect(await judge(command, `lock(${hasChart}, { isDeafToRelease: true })`)).toMatchObject(
        failing(/(did not complete its|never replied to the) "release"/),
      );
    });
  });

  it('fails a busy node that drops requests, although it has a timer, and names both ways to allow that', async () => {
    expect(await judge(command, 'gateway(false)', 'n1,n2')).toMatchObject(
      failing(/n2 never replied to the "\w+".*mayIgnoreRequests: true, or add a client chart/),
    );
  });

  it('passes a busy node that refuses requests', async () => {
    expect(await judge(command, 'gateway(true)', 'n1,n2')).toMatchObject({ status: 0 });
  });

  it('lists missing replies as not checked if the protocol declares them', async () => {
    expect(await judge(command, 'gateway(false, { mayIgnoreRequests: true })', 'n1,n2')).toMatchObject(
      passing('missing replies were allowed'),
    );
  });

  it('fails a batch that is flushed only when it is full', async () => {
    expect(await judge(command, 'batches(true)')).toMatchObject({ status: 0 });
    expect(await judge(command, 'batches(false)')).toMatchObject(failing('never replied to the "log"'));
  });

  it('takes any definite reply for service if the workload has no model', async () => {
    expect(await judge(command, 'shop(14)')).toMatchObject({ status: 0 });
    expect(await judge(command, 'shop(0)')).toMatchObject(failing('served no "book"'));
    expect(await judge(command, 'shop(null)')).toMatchObject(failing('never replied to the "book"'));
  });

  it('lets a request wait behind one that blocks', async () => {
    expect(await judge(command, 'fairSemaphore()')).toMatchObject({ status: 0 });
    expect(
      await judge(command, "fairSemaphore('no wakeup')", 'n1', command === 'test' ? '--concurrency 4' : ''),
    ).toMatchObject(failing('did not complete its "acquire"'));
  });

  it('reports a violation of safety that the load after the faults meets', async () => {
    expect(await judge(command, "fairSemaphore('no limit')")).toMatchObject(
      failing(/^(FAILED.*|NOT )linearizable/im),
    );
    expect(await judge(command, 'overflow()')).toMatchObject(
      failing(/^(FAILED|NOT VALID).*the count is low/m),
    );
  });

  it('takes no error but 10 for a kind that is left out', async () => {
    expect(await judge(command, 'storeWithoutCas(14)')).toMatchObject(failing('served no "cas"'));
  });

  it('lets a client use only its own replies', async () => {
    expect(await judge(command, 'tickets(false)')).toMatchObject({ status: 0 });
  });

  it('requires a kind of operation that only follows another one', async () => {
    expect(await judge(command, 'tickets(true)')).toMatchObject(failing('n1 never replied to the "finish"'));
  });

  it('requires each of the operations that share a type', async () => {
    expect(await judge(command, 'sharedType(true)')).toMatchObject({ status: 0 });
    expect(await judge(command, 'sharedType(false)')).toMatchObject(failing('served no "op"'));
  });

  it('requires each kind of operation again, unless the protocol claims only safety', async () => {
    expect(await judge(command, 'writeOnce()')).toMatchObject(failing('n1 served no "set"'));
    expect(await judge(command, 'writeOnce({ safetyOnly: true })')).toMatchObject(
      passing('the protocol claims only safety, so progress was not required'),
    );
  });

  it('says that it has required no service during a fault, if the protocol declares none', async () => {
    expect(await judge(command, 'echo(true)', 'n1,n2,n3')).toMatchObject(
      passing('service during a fault was not required'),
    );
  });

  it('passes nodes that need no other', async () => {
    const result = await judge(command, 'echo(false, { tolerates: 2 })', 'n1,n2,n3');
    expect(result).toMatchObject({ status: 0, text: expect.not.stringContaining('not required') });
  });
});

it.each([
  ['check', passing('"cas" was not required')],
  ['sim', passing('"cas" was not required')],
  ['test', failing('served no "cas", but replied with the error 10')],
] as const)('%s with a store that leaves cas out', async (command, result) => {
  expect(await judge(command, 'storeWithoutCas(10)')).toMatchObject(result);
});

it.each([false, true])(
  'check does not blame a lost reply if the nodes cannot lose one; they exchange messages: %s',
  async (greets) => {
    expect(await judge('check', `lockOfTwo(${greets})`)).toMatchObject({ status: 0 });
    expect(await judge('check', `lockOfTwo(${greets}, { frees: false })`)).toMatchObject(
      failing('served no "acquire"'),
    );
  },
);

it('sim passes a queue that always has a request that never blocks, if each one gets its reply', async () => {
  expect(await judge('sim', 'lockWithStatus()', 'n1', '--concurrency 12')).toMatchObject({
    status: 0,
    text: expect.not.stringContaining('not fully checked'),
  });
});

describe.each(COMMANDS.slice(1))('%s with a load that ends while clients wait for a lock', (command) => {
  const judgeLock = (wakes: boolean) =>
    judge(command, `forwardedLock(${wakes})`, 'n1,n2', '--concurrency 4 --rate 100');

  it('lets them go on waiting, so that the lock is not granted to a client that has given up', async () => {
    expect(await judgeLock(true)).toMatchObject({
      status: 0,
      text: expect.not.stringContaining('not fully checked'),
    });
    expect(await judgeLock(false)).toMatchObject(failing('never replied to the "acquire"'));
  });
});

it.each(['check', 'sim'] as const)(
  '%s fails a node that drops requests only during its second call to a service',
  async (command) => {
    expect(await judge(command, 'twoCalls(false)')).toMatchObject({ status: 0 });
    expect(await judge(command, 'twoCalls(true)')).toMatchObject(failing('never replied to the "stamp"'));
  },
);

describe('a request without a reply', () => {
  const DOUBT = 'progress was not fully checked, because an operation either hangs or waits for a request';

  it('excuses no hang in a run of check that has lost no message', async () => {
    expect(await judge('check', 'forwardedLock(false)')).toMatchObject(
      failing('never replied to the "acquire"'),
    );
  });

  it('check reports a hang as inconclusive only if a message may have been lost', async () => {
    expect(await judge('check', 'forwardedLock(true)')).toMatchObject(passing(DOUBT));
    expect(await judge('check', 'forwardedLock(false, { ordered: true })')).toMatchObject(passing(DOUBT));
    expect(await judge('check', 'forwardedLock(true, { lossy: false })')).toMatchObject({
      status: 0,
      text: expect.not.stringContaining('not fully checked'),
    });
  });

  const simulate = (call: string, nemesis: string) =>
    run('sim', call, `--test-count 2 --nemesis ${nemesis}@5 --time-limit 3 --rate 20`);

  it('excuses no hang in sim if the faults cannot have reached it', async () => {
    expect(await simulate('semaphore(true)', 'partition')).toMatchObject(
      failing('never replied to the "take"'),
    );
    expect(await simulate('semaphore(false)', 'partition')).toMatchObject({
      status: 0,
      text: expect.not.stringMatching(/not fully checked|inconclusive/),
    });
  });

  it('sim reports a hang as inconclusive if a fault may have caused it', async () => {
    expect(await simulate('forwardedLock(false)', 'partition')).toMatchObject(passing(`in 2 runs, ${DOUBT}`));
  });
});

describe.each(['check', 'sim'] as const)('%s keeps each tolerated node away', (command) => {
  it.each([
    ['from a service', 'echo(?, { tolerates: 1 })', 2, /never replied to the "echo".* while n1 was away/],
    ['from nodes that must converge', 'gossip(?)', 1, /n1 {2}goes down|did not converge, while n1 was away/],
    [
      'from the goals of a protocol without a workload',
      'rumor(?)',
      2,
      /the rumor stays fresh.* while n1 was away/s,
    ],
  ])('%s', async (_, call, seed, failure) => {
    // The gate simulates only a seed that keeps n1 away.
    const options = command === 'sim' && !SOAK ? `--seed ${seed} --test-count 1` : '';
    const judgeWith = (flaw: boolean) => judge(command, call.replace('?', String(flaw)), 'n1,n2,n3', options);
    expect(await judgeWith(false)).toMatchObject({ status: 0 });
    expect(await judgeWith(true)).toMatchObject(failing(failure));
  });
});

it('test keeps a tolerated node away from real processes', async () => {
  const options = '--nodes n1,n2 --time-limit 0.3 --rate 20 --recovery-timeout 1 --test-count 8';
  expect(await run('test', 'echo(true, { tolerates: 1 })', options)).toMatchObject(
    failing(/n2 never replied to the "echo".* while n1 was away/),
  );
});

describe('a bound', () => {
  it('ends the search of check, and says so', async () => {
    expect(await judge('check', "counter('within', 2)")).toMatchObject(passing('the states beyond "within"'));
  });

  it.each(COMMANDS.slice(1))('does not affect %s', async (command) => {
    expect(await judge(command, "counter('within', 2)")).toMatchObject(
      failing('"the count is low" does not hold'),
    );
  });
});

describe('an assumption', () => {
  it.each([
    ['check', 'the states after "assuming" became false'],
    ['sim', `${RUNS} runs were inconclusive: "assuming" became false`],
  ] as const)('ends the checks of %s, which says so', async (command, verdict) => {
    expect(await judge(command, "counter('assuming', 2)")).toMatchObject(passing(verdict));
  });

  it.each(['check', 'sim'] as const)('that no outage keeps leaves %s without a verdict', async (command) => {
    const call = 'echo(true, { tolerates: 1, assuming: (_, { down }) => down.length === 0 })';
    expect(await judge(command, call, 'n1,n2,n3')).toMatchObject({
      status: 2,
      verdict: expect.stringMatching(/^UNKNOWN: .*"assuming"/),
    });
  });

  it('that is false at the start leaves a campaign without a verdict', async () => {
    expect(await judge('sim', "counter('assuming', -1)")).toMatchObject({
      status: 2,
      verdict: expect.stringMatching(`^UNKNOWN: none of the ${RUNS} runs .* "assuming" became false`),
    });
  });
});

it.each([
  ['{ tolerates: -1 }', '"tolerates" of protocol() is not valid'],
  ["{ tolerates: 'half' }", "a whole number from 0, or 'minority'"],
  ['{ tolerates: 1, safetyOnly: true }', 'has both "safetyOnly" and "tolerates"'],
  ["{ safetyOnly: 'yes' }", 'it takes true or false'],
  ['{ mayIgnoreRequests: 1 }', '"mayIgnoreRequests" of protocol() is not valid'],
  ['{ assuming: true }', '"assuming" of protocol() is not valid'],
])('the options %s are refused', async (options, message) => {
  expect(await run('check', `echo(false, ${options})`)).toMatchObject({
    status: 2,
    text: expect.stringContaining(message),
  });
});
