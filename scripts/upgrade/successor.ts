import { execFileSync } from 'node:child_process';
import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { FORMAT } from '../../src/core/wire/format.ts';

/**
 * A throwaway next release: this source tree with a format that the present code cannot read. It keeps the cluster
 * format in a global variable so that its edits stay short. A real release passes `ClusterFormat` to its writers.
 */

type Edit = readonly [file: string, search: string, replacement: string];

const NEXT = FORMAT + 1;
const COPIED = ['package.json', 'tsconfig.json', 'src', 'machines', 'scripts', 'docs', 'examples'];
const MIGRATION = "alter table actor_rows add column note text not null default '';\n";

/** @param isNext the expression that decides whether to write the next format */
export function listEdits(isNext: string): readonly Edit[] {
  const mark = (text: string) => `(${isNext} ? 'next:' : '') + ${text}`;
  const unmark = ".replace(/^next:/, '')";
  return [
    ['src/core/wire/format.ts', `const FORMAT = ${FORMAT}`, `const FORMAT = ${NEXT}`],
    ['src/core/replica/open-disk.ts', 'new ClusterFormat(recoveredState', 'globalThis.format = $&'],
    ['src/server/stores/postgres/database.ts', 'new ClusterFormat(', 'globalThis.format = $&'],
    // Messages between nodes.
    [
      'src/server/transport/connection.ts',
      'this.#writer.write(toFrame(',
      `if (typeof message === 'string') message = ${mark('message')}; $&`,
    ],
    ['src/server/transport/connection.ts', 'text: payload.toString()', `$&${unmark}`],
    // All records on disk except the superblock.
    ['src/core/storage/records.ts', 'const maxBytes = ', `if (key[0] !== 'B') text = ${mark('text')}; $&`],
    ['src/core/wire/packing.ts', 'decodeText(bytes, start, bytes.length)', `$&${unmark}`],
    // The log entries of actors.
    [
      'src/server/wire/actor-encoding.ts',
      'export function encodeChange(',
      `$&change, ...rest) { return encodeOld({ ...change, name: ${mark('change.name')} }, ...rest); } function encodeOld(`,
    ],
    [
      'src/server/wire/actor-encoding.ts',
      'export function decodeChange(',
      `$&op) { return decodeOld({ ...op, name: op.name${unmark} }); } function decodeOld(`,
    ],
    // The rows of actors in PostgreSQL.
    ['src/server/stores/postgres/rows.ts', 'toText(row.details)', mark('$&')],
    ['src/server/stores/postgres/rows.ts', 'fromText(columns.details)', `$&${unmark}`],
  ];
}

/** Builds and packs a copy of this source tree in a new folder. Returns the path of the package. */
export function packCopy(folder: string, variant: 'present' | 'successor' | 'ungated successor'): string {
  for (const name of COPIED)
    cpSync(name, join(folder, name), { recursive: true, filter: (path) => !path.endsWith('node_modules') });
  symlinkSync(resolve('node_modules'), join(folder, 'node_modules'));
  const run = (command: string, ...args: string[]) =>
    execFileSync(command, args, { cwd: folder, encoding: 'utf8' });
  if (variant !== 'present') {
    for (const edit of listEdits(variant === 'successor' ? `globalThis.format?.current === ${NEXT}` : 'true'))
      applyEdit(folder, edit);
    writeFileSync(join(folder, 'src/server/stores/postgres/migrations/9999-successor.sql'), MIGRATION);
    run('npm', 'version', 'minor', '--no-git-tag-version');
  }
  run('npm', 'pkg', 'delete', 'scripts');
  run(process.execPath, 'scripts/build.mjs', '--no-types');
  return join(folder, run('npm', 'pack', '--silent').trim());
}

function applyEdit(folder: string, [file, search, replacement]: Edit): void {
  const text = readFileSync(join(folder, file), 'utf8');
  if (!text.includes(search))
    throw new Error(`${file} no longer contains "${search}"; update scripts/upgrade/successor.ts`);
  writeFileSync(join(folder, file), text.replace(search, replacement));
}
