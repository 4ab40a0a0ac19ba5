import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { newCommand, PNPM_SETTINGS } from '../../../src/tools/cli/new.ts';
import { BUNDLE } from '../../end-to-end/node-process.ts';
import { runCommand } from '../../support/command.ts';
import { SOAK, soakOnly } from '../../support/more.ts';

const cwd = mkdtempSync(join(tmpdir(), 'actorum-new-'));
afterAll(() => rmSync(cwd, { recursive: true, force: true }));

function shell(script: string) {
  const own = script.replaceAll('npx actorum', `'${process.execPath}' '${BUNDLE}'`);
  return spawnSync('sh', ['-ec', own], { cwd, encoding: 'utf8' });
}

const IN_JS = ['echo: request.body.echo', "id: (await rpc('lin-tso', { type: 'ts' }, 60_000)).ts"] as const;

// Each edit turns the handler of `echo` into one that takes unique ids from a service.
it.for([
  { lang: 'ts', file: 'node.ts', tool: 'node', edit: IN_JS },
  ...soakOnly({ lang: 'js', file: 'node.js', tool: 'node', edit: IN_JS }),
  ...soakOnly({
    lang: 'python',
    file: 'node.py',
    tool: 'python3',
    edit: ['"echo": request["body"]["echo"]', '"id": (await rpc("lin-tso", {"type": "ts"}, 60))["ts"]'],
  } as const),
  {
    lang: 'go',
    file: 'node.go',
    tool: 'go',
    edit: ['"echo": request.Body["echo"]', '"id": rpc("lin-tso", Body{"type": "ts"})["ts"]'],
  },
] as const)(
  'a new node in $lang passes the printed command, can call a service, and shows a mistake',
  ({ lang, file, tool, edit }, { skip }) => {
    skip(shell(`command -v ${tool}`).status !== 0, `${tool} is not installed`);
    const { stdout } = shell(`npx actorum new "my ${lang}" --lang ${lang}`);
    const commands = `${stdout.match(/^ {4}.*/gm)?.join('\n')} --time-limit 1 --rate 30 --node-count 1`;
    expect(shell(commands)).toMatchObject({ status: 0, stdout: expect.stringContaining('each equal') });

    if (!SOAK) return;
    const source = join(cwd, `my ${lang}`, file);
    const edited = readFileSync(source, 'utf8').replace(edit[0], edit[1]).replace('  echo(', '  async echo(');
    writeFileSync(source, edited.replaceAll('echo', 'generate'));
    expect(shell(commands.replace('-w echo', '-w unique-ids'))).toMatchObject({ status: 0 });

    writeFileSync(source, edited.replace(edit[1], edit[1].replace('rpc', 'misspelled')));
    const mistaken = shell(commands);
    expect(mistaken.stdout + mistaken.stderr).toContain('misspelled');
  },
);

it.each([
  [[], 'the directory is missing'],
  [['a', '--lang', 'rust'], '--lang is "rust"; it takes ts, js, python or go'],
  [['used'], 'the directory "used" is not empty'],
  [['used/file/a'], 'part of its path is a file'],
])('refuses %j', async (args, text) => {
  mkdirSync(join(cwd, 'used'), { recursive: true });
  writeFileSync(join(cwd, 'used/file'), '');
  expect(await runCommand(newCommand, args, cwd)).toMatchObject({
    status: 2,
    stderr: expect.stringContaining(text),
  });
});

it('a new app depends on the package that has written it, and overwrites nothing', async () => {
  expect(shell('npx actorum new app "my shop"').stdout).toContain("cd 'my shop'");
  const { dependencies } = JSON.parse(readFileSync(join(cwd, 'my shop/package.json'), 'utf8'));
  expect(join(cwd, 'my shop', dependencies.actorum.replace('file:', ''), 'dist/actorum.js')).toBe(BUNDLE);
  for (const args of [
    ['app', 'my shop'],
    ['app', '--lang', 'go'],
    ['one', 'two'],
  ])
    expect((await runCommand(newCommand, args, cwd)).status, args.join(' ')).toBe(2);
});

it('tells pnpm about every dependency that has an install script', () => {
  const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'));
  const names = Object.keys(packages)
    .filter((path) => packages[path].hasInstallScript && !packages[path].dev && !packages[path].os)
    .map((path) => path.replace(/.*node_modules\//, ''));
  expect(PNPM_SETTINGS.match(/\S+(?=: false)/g)).toEqual(names);
});
