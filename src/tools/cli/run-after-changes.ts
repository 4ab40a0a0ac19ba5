import { spawn } from 'node:child_process';
import { type FSWatcher, readdirSync, watch } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { NamedTimers } from '../../core/platform/clock.ts';
import { tryFiles } from '../util/try-files.ts';

/** The names of modules, but not of those that `actorum charts` writes. */
const MODULE = /(?<!\.xstate)\.[cm]?[jt]sx?$/;
/** A file may be in a home directory. The nearest folders come first. */
const MAX_FOLDERS = 2000;

/**
 * Runs a command of this program now, and again after every change of a module in the folders of these files, until
 * the user interrupts it. Each run is a new process, because Node loads a module only once.
 * @param command the name of the command and its arguments
 */
export async function runAfterChanges(files: readonly string[], command: readonly string[]): Promise<never> {
  let changed = Promise.withResolvers<void>();
  watchModules(files, () => changed.resolve());
  const program = [...process.execArgv, process.argv[1]!];
  for (;;) {
    const child = spawn(process.execPath, [...program, ...command], { stdio: 'inherit' });
    await new Promise((ended) => child.once('exit', ended));
    await changed.promise;
    changed = Promise.withResolvers();
  }
}

/**
 * Calls back after each change of these files, or of a module in their folders, except in installed packages and hidden folders.
 * @returns a function that stops watching
 */
export function watchModules(files: readonly string[], onChange: () => void): () => void {
  const timers = new NamedTimers();
  const notice = (_: string, name: string | null) => {
    if (name !== null && !MODULE.test(name) && !files.some((file) => basename(file) === name)) return;
    // An editor may write a file in several steps.
    timers.set('change', 50, onChange);
  };
  const watchers: FSWatcher[] = [];
  // A recursive watcher would also enter installed packages, so each folder has its own.
  const folders = new Set(files.map((file) => dirname(resolve(file))));
  // A folder that cannot be read has no modules to import.
  for (const folder of folders)
    tryFiles(() => {
      watchers.push(watch(folder, notice));
      for (const entry of readdirSync(folder, { withFileTypes: true }))
        if (entry.isDirectory() && !/^\.|^node_modules$/.test(entry.name) && folders.size < MAX_FOLDERS)
          folders.add(join(folder, entry.name));
    });
  return () => {
    timers.clearAll();
    for (const watcher of watchers) watcher.close();
  };
}
