import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { ran } from './ran.ts';

// Nodes and command lines that work in Maelstrom (commit cb7f072) work here.

const nodeFile = (name: string) => fileURLToPath(new URL(name, import.meta.url));
const UNUSUAL = [
  '--bin',
  nodeFile('nodes/unusual.mjs'),
  '--nodes',
  'n1',
  '--rate',
  '200',
  '--time-limit',
  '0.5',
];
const ECHO = [
  '-w',
  'echo',
  '--bin',
  nodeFile('../workloads/nodes/echo.mjs'),
  '--nodes',
  'n1',
  '--time-limit',
  '0.2',
];

describe.concurrent('a node is valid', () => {
  // With many keys, keys are often missing. With one key and many clients, values often differ.
  test.each([
    ['init-with-fields', '', ''],
    ['no-code', 'without an integer "code"; the outcome is unknown', ''],
    ['code-as-text', 'without an integer "code"', ''],
    ['only-22', 'reply with 20 if the key does not exist', '--key-count 6 --concurrency 6'],
    ['only-20', 'and 22 if its value is not "from"', '--key-count 1 --concurrency 8 --rate max'],
    ['stray', 'sent a reply without "in_reply_to"', ''],
    ['trailing', 'wrote more text after a message', ''],
    ['follower', 'n2 responds only with errors after the load', '--nodes n1,n2 --recovery-timeout 1'],
  ])('%s', async (variant, note, options) => {
    const { code, text, results } = await ran([...UNUSUAL, ...options.split(' ').filter(Boolean), variant]);
    expect(code, text).toBe(0);
    // A busy machine adds notes on the load.
    const notes = results.notes.filter((text) => !/^the (clients reached|harness lagged)/.test(text));
    expect(notes).toEqual(note === '' ? [] : [expect.stringContaining(note)]);
  });

  test('but not if a few of its replies are malformed', async () => {
    const { code, text } = await ran([...UNUSUAL, 'some-malformed']);
    expect(code).toBe(1);
    expect(text).toContain('n1 replied to write with the field "value"');
  });

  test('but not if it refuses a cas that must succeed', async () => {
    const { code, text } = await ran([...UNUSUAL, '--concurrency', '1', 'refuses-all']);
    expect(code).toBe(1);
    expect(text).toContain('NOT LINEARIZABLE');
    expect(text).not.toContain('wrong error code');
  });
});

describe.concurrent('options', () => {
  test('--rate 0 sends no operation', async () => {
    const { code, history, text } = await ran([...UNUSUAL, '--rate', '0', '--availability', 'total']);
    expect(history).toEqual([]);
    expect(text).toMatch(/^VALID: .*--rate 0 sends no operation\.$/m);
    expect(code).toBe(0);
  });

  test('--test-count repeats the test with the next seeds, and the index lists the runs', async () => {
    const { code, text, index } = await ran([
      ...ECHO,
      '--rate',
      '100',
      '--test-count',
      '2',
      '--json',
      'right',
    ]);
    expect(code).toBe(0);
    expect(JSON.parse(text)).toMatchObject({ valid: true, seed: 8, tests: [{ seed: 7 }, { seed: 8 }] });
    expect(index.match(/--seed \d+|--test-count/g)).toEqual(['--seed 8', '--seed 7']);
    expect(index.match(/href="\w+\.\d+Z\/report\.html"/g)).toHaveLength(2);
  });

  test('--test-count ends at the first test that is not valid', async () => {
    const { code, text } = await ran([...ECHO, '--rate', '100', '--test-count', '3', 'constant']);
    expect(code).toBe(1);
    expect(text).toContain('0 of 3 tests were valid; 2 did not run.');
  });

  test.each(['send', 'recv'])('--log-net-%s prints the messages', async (event) => {
    const { text } = await ran([...ECHO, `--log-net-${event}`, 'right']);
    expect(text).toContain(`  ${event} {"id":1,"src":"n1","dest":"c1","body":{"type":"init_ok"`);
    expect(new Set(text.match(/ (send|recv) {/g)).size).toBe(1);
  });
});

describe.concurrent('faults', () => {
  test('that were not injected under load are named in the verdict', async () => {
    const { code, text, results, files } = await ran([
      ...ECHO,
      '--rate',
      '100',
      '--nemesis',
      'partition',
      'right',
    ]);
    expect(code).toBe(0);
    expect(text).toMatch(/^Not checked:\n {2}no partition began under load\nOK: /m);
    expect(results.notExercised).toEqual(['no partition began under load']);
    expect(files.get('report.html')).toContain(
      '<h1>No violation was found, but no partition began under load.',
    );
  });

  test('that were not injected are named in the last line of --test-count', async () => {
    const { text } = await ran([
      ...ECHO,
      '--rate',
      '100',
      '--nemesis',
      'partition',
      '--test-count',
      '2',
      'right',
    ]);
    expect(text).toMatch(
      /no partition began under load in 2 tests\nOK: no violation in 2 tests; 1 item not checked\.\n$/,
    );
  });

  test('that were not injected are named in --json for a workload with two modes', async () => {
    const load = ['--nodes', 'n1', '--rate', '100', '--time-limit', '0.2', '--nemesis', 'pause@0.000001'];
    const { text } = await ran(['-w', 'lww-kv', ...load, '--json']);
    expect(JSON.parse(text).notExercised).toEqual(['no pause began under load']);
  });

  test('end under load, whatever the interval is, and the settle time is not reported as recovery time', async () => {
    const node = ['-w', 'broadcast', '--bin', nodeFile('nodes/overtaken.mjs'), '--settle-time', '1'];
    const { code, text, results, files } = await ran([
      ...node,
      '--rate',
      '100',
      '--time-limit',
      '2',
      '--nemesis',
      'partition',
    ]);
    expect(code, text).toBe(1);
    expect(results.anomalies[0]?.type).toBe('lost-message');
    expect(text).toMatch(/settle time before the final reads +1\.0 s/);
    expect(text).not.toContain('recovery time');
    expect(files.get('report.html')).toMatch(/Messages around the anomaly.*pass \(lost: partition\)/s);
  });
});
