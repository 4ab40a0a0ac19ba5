import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { catalogue } from '../../../machines/index.ts';
import { modelOf } from '../../../src/core/runtime/introspection/model.ts';
import { inWords, UsageError } from '../../../src/core/util/usage.ts';
import { chartsCommand } from '../../../src/tools/cli/charts.ts';
import { FORMATS } from '../../../src/tools/ui/charts/formats/index.ts';
import { SOAK } from '../../support/more.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const DIST = join(ROOT, 'dist');
const PLAYER = fileURLToPath(new URL('../ui/charts/player.ts', import.meta.url));

let folder = '';
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'charts-'));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(folder, { recursive: true });
});

/** Runs the command and returns what it wrote to stdout. */
async function run(...args: string[]): Promise<string> {
  let text = '';
  vi.spyOn(process.stdout, 'write').mockImplementation((piece) => {
    text += String(piece);
    return true;
  });
  expect(await chartsCommand(args)).toBe(0);
  vi.restoreAllMocks();
  return text;
}

describe('actorum charts', () => {
  it("draws every chart of Actorum's own, or only the named ones, in this order", async () => {
    const titles = (text: string) => [...text.matchAll(/^title: "(.*)"$/gm)].map((match) => match[1]);
    expect(titles(await run())).toEqual(catalogue.map(({ title }) => title));
    expect(titles(await run('linear-register', 'raft'))).toEqual(['Linearizable register', 'Raft']);
  });

  it('draws the machines of a module, and names the files by their ids', async () => {
    const printed = await run(PLAYER, '--out', folder, '--overview');
    expect(printed.trimEnd().split('\n')).toEqual(
      ['music player.svg', 'others.svg'].map((name) => join(folder, name)),
    );
    expect(readFileSync(join(folder, 'music player.svg'), 'utf8')).toContain('after patience (10 s)');
    expect(await run(PLAYER, '--format', 'json')).toContain('"initial": "stopped"');
  });

  it('keeps the files of two machines with the same id apart', async () => {
    const source = "import { createMachine } from 'xstate';\nexport default createMachine({ id: 'a/b' });\n";
    const files = ['one.ts', 'two.ts'].map((name) => join(folder, name));
    for (const file of files) writeFileSync(file, source);
    symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
    const printed = await run(...files, '--format', 'mermaid', '--out', folder);
    expect(printed).toBe(['a-b.mmd', 'a-b-2.mmd'].map((name) => `${join(folder, name)}\n`).join(''));
  });

  it('prints several machines as one valid document, and reads its own JSON', async () => {
    const json = await run(PLAYER, '--format', 'json');
    expect(JSON.parse(json)).toHaveLength(2);
    expect((await run(PLAYER, '--format', 'html')).match(/<html/g)).toHaveLength(1);
    await expect(run(PLAYER, '--format', 'svg')).rejects.toThrow('has room for one machine');
    const file = join(folder, 'saved.json');
    writeFileSync(file, `\ufeff${await run('raft', 'session', '--format', 'json')}`);
    const withoutTitles = (text: string) => text.replace(/^title.*/gm, '');
    expect(withoutTitles(await run(file))).toBe(withoutTitles(await run('raft', 'session')));
  });

  it.each(['guard', 'cond'])(
    "reads Stately's JSON with %s, and marks a fallback as [else]",
    async (field) => {
      const file = join(folder, 'door.json');
      const branches = [
        { target: 'open', [field]: { type: 'has key' }, actions: [{ type: 'creak' }] },
        { target: 'cond' },
      ];
      const states = { shut: { on: { PUSH: branches } }, open: { type: 'final' }, cond: {} };
      writeFileSync(file, JSON.stringify({ context: {}, initial: 'shut', states }));
      expect(await run(file)).toMatch(
        /title: "door".*open : PUSH \[has key\] \/ creak.*cond : PUSH \[else\]/s,
      );
    },
  );

  it.each([
    ['{"states": ', 'JSON'],
    ['{"name": "a package"}', 'it has no "states"'],
    ['{"id": 7, "name": "a user"}', 'it has no "states"'],
    ['{"on": {"GO": {"target": ".a", "in": "#b"}}}', 'no field "in", as in on.GO.in'],
    ['{"states": {"a": {"timeout": 5, "onTimeout": "a"}}}', 'no field "timeout", as in states.a.timeout'],
    ['{"invoke": [{"src": "a", "onTimeout": {}}]}', 'invoke.0.onTimeout'],
    ['{"after": [{"delay": 5}]}', 'after is a list'],
    ['{"states": {"a": {"type": "choice"}}}', 'states.a.type is "choice"'],
    ['[]', 'the list is empty'],
    ['{"initial": "b", "states": {"a": {}}}', '"b"'],
    ['{"initial": "a", "states": {"a": {"on": {"GO": "nowhere"}}}}', 'nowhere'],
  ])('names what is wrong with the JSON %s', async (text, cause) => {
    writeFileSync(join(folder, 'bad.json'), text);
    const error = await run(join(folder, 'bad.json')).catch((thrown) => thrown);
    expect(error).toBeInstanceOf(UsageError);
    expect(error.message).toContain(cause);
  });

  it('writes a PNG image', async () => {
    await run('session', '--format', 'png', '--out', folder);
    const png = readFileSync(join(folder, 'session.png'));
    expect(png.subarray(1, 4).toString()).toBe('PNG');
    expect(png.readUInt32BE(16)).toBeGreaterThan(600);
  });

  it.runIf(SOAK)('draws again when a module has changed, until it is interrupted', async () => {
    const [file, part] = [join(folder, 'lamp.ts'), join(folder, 'part.mjs')];
    symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
    writeFileSync(part, "export const id = 'first';");
    writeFileSync(
      file,
      "import { createMachine } from 'xstate';\nimport { id } from './part.mjs';\nexport default createMachine({ id });",
    );
    const args = [join(DIST, 'actorum.js'), 'charts', file, '--format', 'json', '--out', folder, '--watch'];
    const watching = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    try {
      const lines = createInterface({ input: watching.stdout })[Symbol.asyncIterator]();
      expect((await lines.next()).value).toBe(join(folder, 'first.json'));
      writeFileSync(part, "export const id = 'second';");
      expect((await lines.next()).value).toBe(join(folder, 'second.json'));
    } finally {
      watching.kill();
    }
  });

  it('draws overviews under the names of their charts', async () => {
    expect(await run('raft', '--overview')).toContain('  candidate --> leader : wins a majority\n');
    await run('ryw-read', '--overview', '--format', 'svg', '--out', folder);
    const svg = readFileSync(join(folder, 'ryw-read.svg'), 'utf8');
    expect(svg).toContain('data-event="wait.timeout leader.changed"');
    expect(svg).not.toContain('class="effect"');
    const page = await run('session', '--overview', '--format', 'html');
    expect(page).toContain('data-state="session.tracking"');
    expect(page).not.toContain('<table>');
  });

  it('prints a definition in a format that other tools can read', async () => {
    expect(JSON.parse(await run('raft', '--format', 'json'))).toMatchObject({
      id: 'raft',
      initial: 'follower',
    });
  });

  it('lists every chart and format in its help', async () => {
    const help = await run('--help');
    for (const name of [...catalogue.map((entry) => entry.name), ...Object.keys(FORMATS)])
      expect(help).toContain(`  ${name} `);
  });

  it.each([
    [
      ['rafft'],
      'there is no chart "rafft"',
      `name a file, such as ./rafft.ts, or one of ${catalogue.map(({ name }) => name).join(', ')}`,
    ],
    [['--format', 'gif'], '--format is "gif"', `it takes ${inWords(Object.keys(FORMATS))}`],
    [
      ['--overview', '--format', 'json'],
      '--overview does not work with --format json',
      'it takes --format mermaid, svg, png, xstate, html',
    ],
    [['./none.ts'], 'there is no file "./none.ts"', `looked for ${resolve('none.ts')}`],
    [
      ['src/core/util/due-queue.ts'],
      'src/core/util/due-queue.ts does not export an XState 5 machine',
      'it exports DueQueue (function)',
    ],
    [['raft', '--watch'], '--watch needs a FILE and --out DIR', 'try: npx actorum charts --help'],
    [['--colour'], 'there is no option --colour', 'try: npx actorum charts --help'],
  ])('explains a usage error: %s', async (args, message, hint) => {
    const error = await chartsCommand(args).catch((thrown: unknown) => thrown);
    expect(error).toBeInstanceOf(UsageError);
    expect(error).toMatchObject({ message, hint });
  });

  it('explains a usage error when it runs from the built package, too', () => {
    const ran = spawnSync(process.execPath, [join(DIST, 'actorum.js'), 'charts', 'rafft'], {
      encoding: 'utf8',
    });
    expect([ran.status, ran.stderr.split(';')[0]]).toEqual([2, 'actorum: there is no chart "rafft"']);
  });

  it('explains that a folder cannot be written', async () => {
    const file = join(folder, 'file');
    writeFileSync(file, '');
    await expect(chartsCommand(['session', '--out', file])).rejects.toThrow(
      `--out is "${file}", which cannot be written`,
    );
  });
});

/** The charts that are drawn fastest. */
const SMALL = catalogue.filter(({ name }) => name === 'session' || (SOAK && name === 'linear-register'));

describe('every format', () => {
  it.each(Object.entries(FORMATS))('%s writes the same text for the same chart', async (_, format) => {
    for (const entry of SMALL) {
      const content = await format.contentOf(modelOf(entry));
      expect(content).toEqual(await format.contentOf(modelOf(entry)));
      if (typeof content === 'string') expect(content).toMatch(/[^\n]\n$/);
    }
  });
});

it('draws the child machines of a protocol, and names their messages', async () => {
  const stdout = await run('test/tools/ui/inspect/counter.mjs', 'examples/protocols/lww.ts');
  expect(stdout.match(/stateDiagram/g)).toHaveLength(5);
  for (const label of ['rpc read to lin-kv', 'rpc write to lin-kv', 'reply error or kv_read_ok'])
    expect(stdout).toContain(label);
});
