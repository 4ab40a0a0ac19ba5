import { spawn } from 'node:child_process';
import { readdirSync, watch } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';

/** The names of modules, but not of those that `actorum charts` writes. */
const MODULE = /(?<!\.xstate)\.[cm]?[jt]sx?$/;

/**
 * Runs a command of this program now, and again after every change of a module in the folders of these files, until
 * the user interrupts it. Each run is a new process, because Node loads a module only once.
 * @param command the name of the command and its arguments
 */
export async function runAfterChanges(files: readonly string[], command: readonly string[]): Promise<never> {
  let hasChanged = true;
  let wake = () => {};
  // A recursive watcher of Node 20 loses a file when an editor replaces it, so each folder has its own.
  for (const folder of new Set(files.flatMap((file) => foldersIn(dirname(resolve(file)))))) {
    watch(folder, (_, name) => {
      if (name !== null && !MODULE.test(name)) return;
      hasChanged = true;
      wake();
    });
  }
  const program = [...process.execArgv, process.argv[1]!];
  for (;;) {
    while (!hasChanged) {
      await new Promise<void>((changed) => {
        wake = changed;
      });
    }
    // An editor may write a file in several steps.
    await setTimeout(50);
    hasChanged = false;
    const child = spawn(process.execPath, [...program, ...command], { stdio: 'inherit' });
    await new Promise((ended) => child.once('exit', ended));
  }
}

/** The folder and those in it, without installed packages and hidden folders. */
function foldersIn(folder: string): readonly string[] {
  const inner = readdirSync(folder, { withFileTypes: true }).filter(
    (entry) => entry.isDirectory() && !/^\.|^node_modules$/.test(entry.name),
  );
  return [folder, ...inner.flatMap(({ name }) => foldersIn(join(folder, name)))];
}
