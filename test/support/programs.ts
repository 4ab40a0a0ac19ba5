import { spawnSync } from 'node:child_process';

/** Whether a program that some tests need is in the PATH. */
export function isInstalled(program: string): boolean {
  return spawnSync(program, ['--version']).error === undefined;
}
