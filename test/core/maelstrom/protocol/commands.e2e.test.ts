import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { WORKLOADS } from '../../../../machines/workloads.ts';
import { chartsCommand } from '../../../../src/tools/cli/charts.ts';
import { checkCommand } from '../../../../src/tools/cli/check.ts';
import { simCommand } from '../../../../src/tools/cli/sim.ts';
import { testCommand } from '../../../../src/tools/cli/test.ts';
import { runCommand } from '../../../support/command.ts';
import { SOAK, soakOnly } from '../../../support/more.ts';

const folder = mkdtempSync(join(tmpdir(), 'actorum-protocol-'));
mkdirSync(join(folder, 'node_modules'));
symlinkSync(resolve('.'), join(folder, 'node_modules/actorum'));
symlinkSync(resolve('node_modules/xstate'), join(folder, 'node_modules/xstate'));
writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Writes a module with fixed environment variables, because a process loads each file only once. */
function save(name: string, source: string, variables: object = {}): string {
  writeFileSync(join(folder, name), source.replaceAll('process.env', `(${JSON.stringify(variables)})`));
  return name;
}

const check = (line: string) => runCommand(checkCommand, line.split(' '), folder);
const sim = (line: string) => runCommand(simCommand, `--jobs 1 --no-shrink ${line}`.split(' '), folder);
const test = (line: string) => runCommand(testCommand, line.split(' '), folder);
const ending = (status: number, text: string) => ({ status, stdout: expect.stringContaining(text) });

describe.each([
  [
    'two-phase-commit',
    'votes=["n2", "n2"]',
    '"no node commits while another aborts" does not hold',
    'one schedule',
  ],
  ['paxos', 'crashes and restarts', 'NOT LINEARIZABLE', 'states for recovery'],
])('the example %s', (name, step, failure, headline) => {
  const source = readFileSync(`examples/protocols/${name}.ts`, 'utf8');
  const correct = save(`${name}.ts`, source);
  const buggy = save(`${name}-bug.ts`, source, { BUG: '1' });

  // With two nodes, Paxos loses a value only if both crash. That search is far smaller than one with three nodes.
  const bounds = name === 'paxos' ? ['--nodes 2 --crashes 2', ...soakOnly('--crashes 1')] : ['--crashes 1'];

  it.each(bounds)('has a bug that check finds with %s', async (options) => {
    expect(await check(`${buggy} ${options}`)).toMatchObject(ending(1, step));
  });

  it.runIf(SOAK || name !== 'paxos')(
    'has a bug that sim finds and replays, and passes the same run without it',
    async () => {
      const found = await sim(`${buggy} --seed 1 --test-count 100`);
      expect(found).toMatchObject(ending(1, failure));
      expect(found.stdout).not.toMatch(/raft|leader|\bterm\b/i);
      const [, hash = '', seed] = /hash (\w+).*(--seed \d+)/s.exec(found.stdout) ?? [];
      expect(await sim(`${buggy} ${seed}`)).toMatchObject(ending(1, hash));
      expect(await sim(`${correct} ${seed}`)).toMatchObject({ status: 0 });
    },
  );

  it.each(['--nodes 2', ...soakOnly('--nodes 3')])('is correct without its bug, with %s', async (size) => {
    // With both bounds, the search has no time limit that a busy machine could reach.
    expect(await check(`${correct} --timeouts 3 --crashes 1 ${size}`)).toMatchObject(ending(0, headline));
  });
});

it.each([
  ['lww', '--nodes 2 --crashes 1', 'Date.now() = '],
  ['three-phase-commit', '--crashes 1', 'does not hold: no node commits while another aborts'],
  ['termination', '--crashes 0', 'does not hold: only a real termination is detected'],
  ['maekawa', '--crashes 0', 'may never happen: every request is served'],
  ...soakOnly(['raft', '--timeouts 1 --crashes 0', 'does not hold: the replies are linearizable']),
])('check passes the example %s, and finds its bug', async (name, bounds, text) => {
  const source = readFileSync(`examples/protocols/${name}.ts`, 'utf8');
  expect(await check(`${save(`${name}.ts`, source)} ${bounds}`)).toMatchObject(ending(0, 'no violation'));
  expect(await check(`${save(`${name}-bug.ts`, source, { BUG: '1' })} ${bounds}`)).toMatchObject(
    ending(1, text),
  );
});

it.runIf(SOAK)(
  'the example raft is linearizable under kills and partitions, unless it has its bug',
  async () => {
    const source = readFileSync('examples/protocols/raft.ts', 'utf8');
    const options = '--seed 1 --rate 10 --nemesis kill@0.3,partition@1';
    expect(await sim(`${save('raft.ts', source)} ${options}`)).toMatchObject(ending(0, 'LINEARIZABLE'));
    const buggy = save('raft-bug.ts', source, { BUG: '1' });
    expect(await sim(`${buggy} ${options} --test-count 30`)).toMatchObject(ending(1, 'NOT LINEARIZABLE'));
  },
);

it('the example raft fails if a leader steps down in its own term and forgets its vote', async () => {
  const stepDown = "after: { 1: { target: 'follower', actions: assign({ votedFor: null }) } },";
  const source = readFileSync('examples/protocols/raft.ts', 'utf8');
  const file = save('raft-forgets.ts', source.replace("entry: 'recordLeadership',", `$& ${stepDown}`));
  const options =
    '--seed 1 --test-count 50 --nodes 3 --rate 0 --min-delay-ms 1 --max-delay-ms 200 --no-shrink';
  expect(await sim(`${file} ${options}`)).toMatchObject(ending(1, 'a term has at most one leader'));
});

it('the example raft does not tolerate a fault if only n1 campaigns', async () => {
  const file = save('raft-fixed.ts', readFileSync('examples/protocols/raft.ts', 'utf8'), {
    BUG: 'fixed-leader',
  });
  expect(await sim(`${file} --seed 1 --test-count 50 --quiet`)).toMatchObject(ending(1, 'while n1 was away'));
});

/** runs.e2e.test.ts has these. The chart cannot serve the first two, and read committed allows its bug, a lost write. */
const TESTED_ELSEWHERE = ['ryw-kv', 'lww-kv', 'txn-read-committed'];

describe.each(
  SOAK ? WORKLOADS.filter((name) => !TESTED_ELSEWHERE.includes(name)) : ['broadcast', 'txn-list-append'],
)('%s', (name) => {
  const source = readFileSync(new URL('universal.mjs', import.meta.url), 'utf8');
  const correct = save(`${name}.mjs`, source, { WORKLOAD: name });
  const buggy = save(`${name}-bug.mjs`, source, { WORKLOAD: name, BUG: '1' });
  const options = '--seed 1 --rate 40 --topology line --nemesis none';
  const commands = {
    sim: (file: string) => sim(`${file} ${options} --time-limit 1`),
    test: (file: string) => test(`${file} ${options} --time-limit 2 --nodes n1,n2 --settle-time 0.2`),
  };

  it.each(['sim' as const, ...soakOnly('test' as const)])(
    'reaches a verdict in %s for a chart that uses a service',
    async (command) => {
      expect(await commands[command](correct)).toMatchObject({ status: 0 });
      expect(await commands[command](buggy)).toMatchObject(ending(1, 'NOT '));
    },
  );
});

describe('a small chart', () => {
  const saveChart = (name: string, config: string, options: string) =>
    save(
      `${name}.mjs`,
      `import { always, eventually, protocol } from 'actorum/testing';
      import { assign, createMachine, emit } from 'xstate';
      const outside = new Set();
      const reply = (fields) => emit(({ context, event: { src, type, msg_id } }) =>
        ({ type: 'send', dest: src, body: { type: type + '_ok', in_reply_to: msg_id, ...fields?.(context) } }));
      export default protocol({ node: createMachine({ ${config} }), ${options} });`,
    );

  it.each([
    ['set', 'new Set([...context.queue, event.src])', '[...queue]'],
    ['map', 'new Map([...context.queue, [event.src, 1]])', '[...queue.keys()]'],
    ['record', '({ ...context.queue, [event.src]: undefined })', 'Object.keys(queue)'],
  ])('is checked with both orders of a %s that it uses as a queue', async (name, added, keys) => {
    const file = saveChart(
      name,
      `context: { queue: [] }, on: { join: { actions: assign({ queue: ({ context, event }) => ${added} }) } }`,
      `requests: [['n1', { type: 'join' }], ['n1', { type: 'join' }]],
      properties: [always('c1 is first', ({ n1: { context: { queue } } }) => ${keys}.join() !== 'c2,c1')]`,
    );
    expect(await check(file)).toMatchObject(ending(1, 'does not hold: c1 is first'));
  });

  it('cannot pass a simulation by sharing a variable among its nodes', async () => {
    const file = saveChart(
      'shared',
      `on: {
        broadcast: { actions: [({ event }) => outside.add(event.message), reply()] },
        read: { actions: reply(() => ({ messages: [...outside] })) },
      }`,
      "workload: 'broadcast'",
    );
    expect(await sim(`${file} --seed 1`)).toMatchObject(ending(1, '"read": the chart is not deterministic'));
  });

  it('sends no reply before its durable fields are on disk', async () => {
    const file = saveChart(
      'ids',
      `context: ({ input: { id, stored } }) => ({ id, count: 0, ...stored }),
      on: { generate: { actions: [
        assign({ count: ({ context }) => context.count + 1 }),
        reply(({ id, count }) => ({ id: [id, count] })),
      ] } }`,
      "workload: 'unique-ids', durable: ['count']",
    );
    const options = '--seed 1 --nemesis kill@2 --sync-ms 200 --time-limit 5';
    expect(await sim(`${file} ${options}`)).toMatchObject({ status: 0 });
  });

  it('fails the check with a reply that its workload does not allow', async () => {
    const file = saveChart(
      'malformed',
      'on: { write: { actions: reply(() => ({ ballot: 1 })) } }',
      "workload: 'lin-kv', requests: [['n1', { type: 'write', key: 0, value: 1 }]]",
    );
    expect(await check(file)).toMatchObject(ending(1, 'n1 replied to write with the field "ballot"'));
  });

  it('is not said to hold all properties if --timeouts has kept a timer from firing', async () => {
    const file = saveChart(
      'deadline',
      'after: { 100: {}, 1000: {} }',
      "properties: [always('nobody is down', (_, { down }) => down.length < 3)]",
    );
    expect(await check(`${file} --timeouts 1`)).toMatchObject({
      status: 0,
      stdout: expect.stringMatching(
        /Not checked:\n {2}--timeouts 1 kept "root: after 1 s" from firing\n.*OK: no violation/s,
      ),
    });
  });

  it('gets UNKNOWN from check if it cannot serve the final reads', async () => {
    const file = saveChart(
      'unread',
      'on: { add: { actions: reply() } }',
      "workload: 'g-set', requests: [['n1', { type: 'add', element: 1 }]]",
    );
    expect(await check(file)).toMatchObject(ending(2, '\nUNKNOWN: the workload g-set was not checked'));
  });

  it('gets advice if it has no requests for check', async () => {
    const file = saveChart('unasked', '', "workload: 'echo'");
    expect(await check(file)).toMatchObject(ending(2, 'clients (add "requests" to the protocol)'));
  });

  it('may call one of its own messages "init"', async () => {
    const file = saveChart(
      'init',
      `entry: emit({ type: 'send', dest: 'n1', body: { type: 'init' } }),
      initial: 'idle', states: { idle: { on: { init: 'ready' } }, ready: {} }`,
      "properties: [eventually('n1 is ready', ({ n1 }) => n1.matches('ready'))]",
    );
    expect(await sim(`${file} --seed 1 --nemesis none`)).toMatchObject({ status: 0 });
  });

  it('passes with "not exercised" if an "eventually" property already holds at the start', async () => {
    const file = saveChart('vacuous', '', "properties: [eventually('all agree', () => true)]");
    expect(await check(file)).toMatchObject(ending(0, 'not exercised  all agree'));
    expect(await sim(`${file} --seed 1`)).toMatchObject(
      ending(0, 'no run has exercised a state in which "all agree"'),
    );
  });
});

describe('all commands', () => {
  /** Runs the built command, because this process has a loader of TypeScript already. */
  const actorum = (line: string) =>
    spawnSync(process.execPath, [resolve('dist/actorum.js'), ...line.split(' ')], {
      cwd: folder,
      env: { ...process.env, NODE_OPTIONS: '' },
      input: '',
      encoding: 'utf8',
    });

  it('evaluate the imports of a chart in their order, and only node runs it without properties', () => {
    mkdirSync(join(folder, 'node_modules/settings'));
    save('node_modules/settings/index.js', 'console.error("the package sees", globalThis.mode);');
    save('environment.ts', 'Object.assign(globalThis, { mode: "strict" });');
    const file = save(
      'imports.ts',
      `import './environment.ts';
      import 'settings';
      import { protocol } from 'actorum/protocol';
      import { createMachine } from 'xstate';
      export default protocol({ node: createMachine({}) });`,
    );
    expect(actorum(`node ${file}`)).toMatchObject({
      status: 0,
      stderr: 'the package sees strict\n',
    });
    for (const command of ['check', 'sim', 'test'])
      expect(actorum(`${command} ${file}`), command).toMatchObject({
        status: 2,
        stderr: expect.stringMatching(/^the package sees strict\n.*nothing to check/),
      });
  });

  it('count from n0 with --node-count, as Maelstrom does', async () => {
    const file = save(
      'names.mjs',
      `import { always, protocol } from 'actorum/protocol';
      import { createMachine } from 'xstate';
      export default protocol({
        node: createMachine({}),
        properties: [always('the names', (nodes) => Object.keys(nodes).join() === 'n0,n1')],
      });`,
    );
    for (const run of [sim, test])
      expect(await run(`${file} --node-count 2 --time-limit 0.1 --nemesis none`)).toMatchObject({
        status: 0,
      });
  });

  it('refuse a request for a node that --node-count does not create', async () => {
    const file = save(
      'stray.mjs',
      `import { always, protocol } from 'actorum/protocol';
      import { createMachine } from 'xstate';
      export default protocol({
        node: createMachine({}),
        requests: [['n2', { type: 'read' }]],
        properties: [always('anything', () => true)],
      });`,
    );
    for (const run of [sim, test])
      expect(await run(`${file} --node-count 2`)).toMatchObject({
        status: 2,
        stderr: expect.stringContaining('"n2", and this run has n0, n1; --node-count counts from n0'),
      });
  });
});

it('check judges transactions by --consistency-models', async () => {
  // Each node serves a transaction from the initial state, which is write skew.
  const file = save(
    'skew.mjs',
    `import { protocol, reply } from 'actorum/protocol';
    import { createMachine } from 'xstate';
    export default protocol({
      node: createMachine({ on: { txn: { actions: reply(({ event }) => ({ type: 'txn_ok', txn: event.txn })) } } }),
      workload: 'txn-rw-register',
      requests: [
        ['n1', { type: 'txn', txn: [['r', 1, null], ['w', 2, 1]] }],
        ['n2', { type: 'txn', txn: [['r', 2, null], ['w', 1, 1]] }],
      ],
    });`,
  );
  expect(await check(`${file} --consistency-models snapshot-isolation`)).toMatchObject(
    ending(0, 'the transactions are snapshot-isolation'),
  );
  expect(await check(`${file} --consistency-models serializable --test skew.test.ts`)).toMatchObject(
    ending(1, 'does not hold: the transactions are serializable'),
  );
  expect(readFileSync(join(folder, 'skew.test.ts'), 'utf8')).toContain(
    '"consistencyModels":["serializable"]',
  );
});

describe('the tutorial', () => {
  const page = readFileSync('docs/first-protocol.md', 'utf8');
  const blocks = [...page.matchAll(/^```\w+\n(.*?)^```/gms)].map(([, text = '']) => text);
  const [source = ''] = blocks;
  const counterexample = blocks.find((text) => text.startsWith('election.mjs:'))!;
  const repaired = source.replace(
    '  durable: [],\n',
    String(blocks.find((text) => text.startsWith('  durable'))),
  );
  const election = save('election.mjs', source);
  const fixed = save('fixed.mjs', repaired);

  it('prints what the page shows, and passes after the fix', async () => {
    const failed = await check(election);
    expect(failed).toMatchObject(ending(1, counterexample));
    expect(failed.stdout).toMatch(/^(.*: covered .*\n){2}0 timeouts and 1 crash: a violation/);
    for (const option of ['--nodes 3', '--timeouts 1', '--losses 1', '--max-states 10000'])
      expect(await check(`${election} ${option}`), option).toMatchObject(
        ending(1, 'and 1 crash: a violation'),
      );
    for (const options of ['--crashes 0', '--crashes 0 --timeouts 1'])
      expect(await check(`${election} ${options}`)).toMatchObject(ending(0, 'crashes (add --crashes 1)'));
    expect(await sim(`${election} --seed 1 --test-count 100`)).toMatchObject(ending(1, 'at most one leader'));
    expect(await check(fixed)).toMatchObject(ending(0, 'hold with any number of timeouts and 1 crash'));
    expect(JSON.parse((await check(`${fixed} --json`)).stdout)).toMatchObject({
      verdict: 'holds',
      covered: [{ crashes: 1 }],
      unfinished: [],
    });
    expect(await runCommand(chartsCommand, [fixed], folder)).toMatchObject(ending(0, 'candidate'));
  });

  it('is refused by every command that runs it if an action is misspelt, and is still drawn', async () => {
    const file = save('misspelt.mjs', source.replace("actions: 'voteForSelf'", "actions: 'voteForself'"));
    const refusal = { status: 2, stderr: expect.stringMatching(/"voter".*"voteForself".*"voteForSelf"/) };
    for (const command of [check, sim, test]) expect(await command(file)).toMatchObject(refusal);
    for (const command of ['node', 'play']) {
      const args = [resolve('dist/actorum.js'), command, file];
      expect(spawnSync(process.execPath, args, { cwd: folder, input: '', encoding: 'utf8' })).toMatchObject(
        refusal,
      );
    }
    expect(await runCommand(chartsCommand, [file], folder)).toMatchObject(ending(0, 'voteForself'));
  });

  it('keeps its vote in the data directory of a real node', () => {
    const askAs = (src: string) => {
      const messages = [
        {
          src: 'c1',
          dest: 'n3',
          body: { type: 'init', msg_id: 1, node_id: 'n3', node_ids: ['n1', 'n2', 'n3'] },
        },
        { src, dest: 'n3', body: { type: 'ask' } },
      ];
      const input = messages.map((message) => `${JSON.stringify(message)}\n`).join('');
      const args = [resolve('dist/actorum.js'), 'node', '--protocol', fixed, '--data-dir', 'n3'];
      const { stdout } = spawnSync(process.execPath, args, { cwd: folder, input, encoding: 'utf8' });
      return stdout.match(/init_ok|vote/g);
    };
    expect(askAs('n1')).toEqual(['init_ok', 'vote']);
    expect(askAs('n2')).toEqual(['init_ok']);
  });

  it('has its properties checked, and its chart traced, in real processes', async () => {
    // Each candidate wins with its own vote, before it has asked any other node.
    const file = save(
      'hasty.mjs',
      source.replace('> context.nodes.length / 2', '> 0').replace(/entry: send.*/, ''),
    );
    const result = await test(`${file} --nodes n1,n2 --time-limit 1 --trace run.jsonl`);
    expect(result).toMatchObject(ending(1, 'The states are: n1 leader, n2 leader'));
    expect(readFileSync(join(folder, 'run.jsonl'), 'utf8')).toMatch(/"kind":"chart".*"election node"/);
  });
});

it.each(['three-phase-commit', 'termination', 'maekawa'])(
  'sim keeps to the assumptions of %s',
  async (name) => {
    const file = save(`${name}.ts`, readFileSync(`examples/protocols/${name}.ts`, 'utf8'));
    expect(await sim(`${file} --seed 31 --test-count 10`)).toMatchObject({ status: 0 });
  },
);

it('sim says how few requests it has sent, unless a workload repeats them', async () => {
  const hint = /Not checked:.*more load than 1 request in a run;.*\{ operations \}/s;
  const source = readFileSync('examples/protocols/two-phase-commit.ts', 'utf8');
  const loaded = source.replace(
    '  requests:',
    "  workload: { operations: [{ type: 'begin' }] },\n  requests:",
  );
  for (const options of ['--seed 1 --nemesis none', '--seed 1 --nemesis none --test-count 3']) {
    expect((await sim(`${save('once.ts', source)} ${options}`)).stdout).toMatch(hint);
    expect((await sim(`${save('loaded.ts', loaded)} ${options} --no-shrink`)).stdout).not.toContain(
      'more load',
    );
  }
});

it('sim claims no goal if every run has left "assuming" before it could be watched', async () => {
  const source = readFileSync('examples/protocols/termination.ts', 'utf8');
  const file = save('leaves.ts', source.replace('within: (nodes) =>', 'assuming: (nodes) => false &&'));
  for (const options of ['', ' --test-count 2'])
    expect(await sim(`${file} --seed 1${options}`)).toMatchObject(
      ending(2, '"termination is detected" could not be checked, because the run left "assuming"'),
    );
});

it('check passes the example synod, and finds its bug', async () => {
  const source = readFileSync('examples/protocols/synod.ts', 'utf8');
  // The explicit search would store more states than this.
  const options = '--nodes 5 --crashes 0 --max-states 1000000';
  expect(await check(`${save('synod.ts', source)} ${options}`)).toMatchObject(
    ending(0, 'OK: all properties hold'),
  );
  expect(await check(`${save('synod-bug.ts', source, { BUG: '1' })} ${options}`)).toMatchObject(
    ending(1, 'does not hold: all decisions agree'),
  );
});

it('a failure names the variables that its replay needs', async () => {
  vi.stubEnv('BUG', '1');
  onTestFinished(() => void vi.unstubAllEnvs());
  const file = 'by-variable.ts';
  writeFileSync(join(folder, file), readFileSync('examples/protocols/maekawa.ts'));
  expect(await sim(`${file} --seed 1 --test-count 50 --no-shrink`)).toMatchObject(ending(1, 'set BUG as in'));
});

it('only check takes --losses', async () => {
  const file = save('lossy.ts', readFileSync('examples/protocols/maekawa.ts', 'utf8'));
  expect(await check(`${file} --losses 1`)).toMatchObject(ending(1, 'never gets'));
  for (const run of [sim, test])
    expect(await run(`${file} --losses 1`)).toMatchObject({
      status: 2,
      stderr: expect.stringContaining('--nemesis loss'),
    });
});
