import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

/**
 * The golden files of a release never change. A list of checksums says so in any copy of the sources. Git's history, as
 * far as the copy has it, says so even if that list or the list of releases is edited.
 */

export const FOLDER = 'test/server/formats';
export const RELEASES = `${FOLDER}/releases.json`;
/** The output of `sha256sum` for all released files. */
export const CHECKSUMS = `${FOLDER}/released.sha256`;

export type ReleasedCommit = { readonly format: number; readonly commit: string };

/** Lists the releases, oldest first. @param root the root of the repository */
export function readReleases(root = '.'): ReleasedCommit[] {
  return JSON.parse(readFileSync(join(root, RELEASES), 'utf8'));
}

export function isReleased(format: number): boolean {
  const hasFiles = [...readChecksums('.').keys()].some((file) =>
    file.startsWith(`${FOLDER}/golden/${format}/`),
  );
  return hasFiles || readReleases().some((release) => release.format === format);
}

/** Describes each released file that has changed, is missing, or has no checksum. */
export function findBrokenFiles(root: string): string[] {
  const checksums = readChecksums(root);
  const problems = [...checksums].flatMap(([file, checksum]) => {
    if (!existsSync(join(root, file))) return [`${file} is missing`];
    const actual = createHash('sha256')
      .update(readFileSync(join(root, file)))
      .digest('hex');
    return actual === checksum ? [] : [`${file} has changed`];
  });
  for (const { format, commit } of readReleases(root)) {
    const folder = `${FOLDER}/golden/${format}`;
    const changed = git(
      root,
      'diff',
      '--name-only',
      '--no-renames',
      '--diff-filter=DMT',
      commit,
      '--',
      folder,
      `${FOLDER}/archive`,
    );
    for (const file of changed.split('\n').filter(Boolean))
      problems.push(`${file} differs from release ${commit}`);
    if (!existsSync(join(root, folder))) problems.push(`${folder} is missing`);
    else
      for (const file of readdirSync(join(root, folder), { recursive: true }).map(
        (name) => `${folder}/${name}`,
      ))
        if (statSync(join(root, file)).isFile() && !checksums.has(file))
          problems.push(`${file} is not in ${CHECKSUMS}`);
  }
  return problems;
}

/** Returns the checksum of each file that was ever listed. The first one counts. */
function readChecksums(root: string): Map<string, string> {
  const history = git(
    root,
    'log',
    '--reverse',
    '--full-history',
    '--format=',
    '--patch',
    '--no-color',
    '--',
    CHECKSUMS,
  );
  const lines = `${history}\n${readFileSync(join(root, CHECKSUMS), 'utf8')}`.matchAll(
    /^\+?([0-9a-f]{64}) [ *](.+)$/gm,
  );
  return new Map([...lines].reverse().map(([, checksum, file]) => [file!, checksum!]));
}

/** Returns nothing without Git, outside a repository, and for a commit that a shallow clone lacks. */
function git(root: string, ...args: string[]): string {
  const { status, stdout } = spawnSync('git', ['-c', 'core.fileMode=false', ...args], {
    cwd: root,
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
  });
  return status === 0 ? stdout : '';
}
