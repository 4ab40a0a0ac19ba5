import { copyFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll } from 'vitest';
import { checkCommand } from '../../../../src/tools/cli/check.ts';
import { simCommand } from '../../../../src/tools/cli/sim.ts';
import { testCommand } from '../../../../src/tools/cli/test.ts';
import { runCommand } from '../../../support/command.ts';

const COMMANDS = {
  check: [checkCommand, ''],
  sim: [simCommand, '--seed 1 --jobs 1 --no-shrink '],
  test: [testCommand, '--seed 1 --no-report '],
} as const;

export type Command = keyof typeof COMMANDS;

/**
 * Creates a project with a module of this folder.
 * @returns a function that runs a command on the result of a call of that module, and returns its status and output
 */
export function openProject(module: string) {
  const folder = mkdtempSync(join(tmpdir(), 'actorum-progress-'));
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(resolve('.'), join(folder, 'node_modules/actorum'));
  symlinkSync(resolve('node_modules/xstate'), join(folder, 'node_modules/xstate'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  copyFileSync(new URL(module, import.meta.url), join(folder, module));
  afterAll(() => rmSync(folder, { recursive: true, force: true }));
  let files = 0;
  return async (name: Command, call: string, options = '', imports = '') => {
    // A process loads each file only once.
    files += 1;
    const file = `./p${files}.${imports === '' ? 'mjs' : 'ts'}`;
    writeFileSync(
      join(folder, file),
      `${imports}import * as module from './${module}';\nexport default module.${call};`,
    );
    const [command, prefix] = COMMANDS[name];
    const { status, stdout, stderr } = await runCommand(
      command,
      `${prefix}${file} ${options}`.trim().split(/ +/),
      folder,
    );
    return { status, text: stdout + stderr, verdict: stdout.trimEnd().split('\n').at(-1) };
  };
}
