import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, resolve } from 'node:path';
import { afterAll } from 'vitest';

/** The lessons of the four stores: the solution, and the anomaly of the first attempt. */
export const STORES = [
  { lesson: 'lin-kv', solution: 'raft', bounds: '--timeouts 1 --crashes 0', mistake: /not.linearizable/i },
  {
    lesson: 'read-your-writes',
    solution: 'read-your-writes',
    bounds: '--crashes 1',
    mistake: /violat.* read-your-writes/,
  },
  { lesson: 'lww', solution: 'lww', bounds: '--crashes 0', mistake: /did not converge|is held with ts/ },
  {
    lesson: 'version-vectors',
    solution: 'version-vectors',
    bounds: '--crashes 1',
    mistake: /is lost: n\d replaced it with the write/,
  },
];

/** Returns a function that gives the arguments of a lesson's first attempt, for one command. */
export function openLessons(): (lesson: string, command: string) => string[] {
  const folder = mkdtempSync(join(tmpdir(), 'actorum-stores-'));
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(resolve('.'), join(folder, 'node_modules/actorum'));
  symlinkSync(resolve('node_modules/xstate'), join(folder, 'node_modules/xstate'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  /** A process loads each file only once, so the bug is switched on in a copy. */
  function copyWithBug(file: string): string {
    const copy = join(folder, basename(file));
    writeFileSync(copy, readFileSync(file, 'utf8').replace('process.env.BUG', 'true'));
    return copy;
  }

  return (lesson, command) => {
    const page = readFileSync(`docs/learn/${lesson}.md`, 'utf8');
    const [, line = ''] = new RegExp(`npx actorum ${command} (.*)`).exec(page) ?? [];
    const args = line.split(' ').map((word) => (word.endsWith('.ts') ? copyWithBug(word) : word));
    return command === 'test' ? [...args, '--store', join(folder, 'store'), '--no-report'] : args;
  };
}
