import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { inspectCommand } from '../../../src/tools/cli/inspect.ts';
import { ran } from './ran.ts';

// Common first mistakes in a node, and their error messages.

let root = '';
beforeAll(() => {
  root = mkdtempSync(join(tmpdir(), 'actorum-mistakes-'));
});
afterAll(() => rmSync(root, { recursive: true, force: true }));

/** Makes an executable file. @returns its path */
function program(name: string, text: string): string {
  const file = join(root, name);
  writeFileSync(file, text);
  chmodSync(file, 0o755);
  return file;
}

/** What a run of one such node prints. */
async function toldOf(file: string): Promise<string> {
  const { code, text } = await ran(['--bin', file, '--nodes', 'n1', '--time-limit', '0.2']);
  expect(code).toBe(1);
  return text;
}

describe.concurrent('a node that does not start', () => {
  test('because its interpreter is missing', async () => {
    const text = await toldOf(program('interpreter', '#!/no/such/python3 -u\n'));
    expect(text).toContain('its first line names the interpreter /no/such/python3, which does not exist');
  });

  test('because it has Windows line endings', async () => {
    const text = await toldOf(program('windows', '#!/bin/sh\r\ntrue\r\n'));
    expect(text).toContain('has a Windows line ending');
  });

  test('because a shell runs it', async () => {
    const text = await toldOf(program('shell', 'import sys\n'));
    expect(text).toContain('its first line does not begin with #!');
  });

  test('because its replies are not flushed, or lack a line break or in_reply_to', async () => {
    const silent = program('silent', '#!/bin/sh\nexec cat > /dev/null\n');
    const reply = '{"src":"n1","dest":"c1","body":{"type":"init_ok"}}';
    const blind = program('blind', `#!/bin/sh\nread line; echo '${reply}'; exec cat > /dev/null\n`);
    const unfinished = program('unfinished', `#!/bin/sh\nprintf '${reply}'; exec cat > /dev/null\n`);
    const [ofSilent, ofBlind, ofUnfinished] = await Promise.all([silent, blind, unfinished].map(toldOf));
    expect(ofUnfinished).toContain('its stdout ends without a line break');
    expect(ofSilent).toContain('does it flush stdout after each line?');
    expect(ofBlind).toContain('sent a reply without "in_reply_to"');
    expect(ofBlind).not.toMatch(/flush|line break/);
  });
});

test('a node whose replies lack a line break after init is told so, unlike a silent one', async () => {
  const start = `#!${process.execPath}
require('node:readline').createInterface({ input: process.stdin }).on('line', (line) => {
  const { src, dest, body: { type, msg_id, echo } } = JSON.parse(line);
  const reply = JSON.stringify({ src: dest, dest: src, body: { type: type + '_ok', in_reply_to: msg_id, echo } });
  if (type === 'init') console.log(reply);`;
  const options = '-w echo --nodes n1 --time-limit 0.3 --rate 100 --recovery-timeout 0.3'.split(' ');
  const [unfinished, silent] = await Promise.all([
    ran(['--bin', program('joined.cjs', `${start} else process.stdout.write(reply); });`), ...options]),
    ran(['--bin', program('mute.cjs', `${start} });`), ...options]),
  ]);
  expect(unfinished).toMatchObject({ code: 1, text: expect.stringMatching(/n1 has an unfinished message/) });
  expect(silent).toMatchObject({ code: 1, text: expect.not.stringContaining('line break') });
});

test('a nearly correct command line gets a suggestion', async () => {
  const file = program('node', '#!/bin/sh\n');
  await expect(ran([file])).rejects.toMatchObject({ hint: expect.stringContaining(`write --bin ${file}`) });
  await expect(inspectCommand(['no-such-run.jsonl'])).rejects.toThrow(/^no-such-run.jsonl does not exist$/);
});

test('a run with two failures names both in its trace and in the index', async () => {
  const file = program(
    'twice.mjs',
    `#!${process.execPath}
    import { createInterface } from 'node:readline';
    for await (const line of createInterface({ input: process.stdin })) {
      const { src, dest, body } = JSON.parse(line);
      const reply = { type: body.type + '_ok', in_reply_to: body.msg_id, ...(body.echo && { echo: 'wrong' }) };
      console.log(JSON.stringify({ src: dest, dest: src, body: reply }));
      if (body.echo) console.log('Hello!');
    }`,
  );
  const trace = join(root, 'twice.jsonl');
  const options = '-w echo --nodes n1 --rate 100 --time-limit 0.3'.split(' ');
  const { results, index } = await ran(['--bin', file, ...options, '--trace', trace]);
  const { text, diagnosis } = JSON.parse(readFileSync(trace, 'utf8').trim().split('\n').at(-1)!);
  expect(results.headlines).toHaveLength(2);
  for (const failure of ['wrong-echo', 'the protocol was violated']) {
    for (const shown of [index, text, diagnosis.summary[0]]) expect(shown).toContain(failure);
  }
});
