import { vi } from 'vitest';
import { isUsageError } from '../../src/core/util/usage.ts';

export type Printed = { readonly status: number; readonly stdout: string; readonly stderr: string };

/**
 * Runs a command of `actorum` in this process, and returns what the executable would print. A process of its own
 * costs up to a CPU second. Concurrent tests cannot use this function, because it replaces stdout and stderr.
 */
export async function runCommand(
  command: (args: readonly string[]) => Promise<number>,
  args: readonly string[],
  cwd = '.',
): Promise<Printed> {
  const printed = { stdout: '', stderr: '' };
  const spies = (['stdout', 'stderr'] as const).map((name) =>
    vi.spyOn(process[name], 'write').mockImplementation((text) => {
      printed[name] += String(text);
      return true;
    }),
  );
  const home = process.cwd();
  try {
    process.chdir(cwd);
    return { status: await command(args), ...printed };
  } catch (error) {
    if (!isUsageError(error)) throw error;
    return { ...printed, status: 2, stderr: `${printed.stderr}actorum: ${error.message}; ${error.hint}\n` };
  } finally {
    process.chdir(home);
    for (const spy of spies) spy.mockRestore();
  }
}
