import { execFileSync } from 'node:child_process';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { FORMAT } from '../../../src/core/wire/format.ts';
import { makeFolder } from '../conflict-nodes.ts';
import { listFormats } from './golden.ts';
import { CHECKSUMS, FOLDER, findBrokenFiles, RELEASES, readReleases } from './released.ts';

it('the golden files of all releases are unchanged', () => {
  const advice =
    'restore these files from Git. A change to a released format needs a higher FORMAT (docs/storage.md#change-a-released-format)';
  expect(findBrokenFiles('.'), advice).toEqual([]);
});

it('the formats with golden files are those of the releases, and the newest one', () => {
  expect(listFormats()).toEqual([...new Set([...readReleases().map(({ format }) => format), FORMAT])]);
});

describe('a change to a released file is noticed', () => {
  const [OWN, ADDED] = [`${FOLDER}/golden/1/own`, `${FOLDER}/golden/1/added`];

  /** A repository whose release has one golden file. A later commit adds another one. */
  function createRepository() {
    const root = makeFolder();
    const run = (...args: string[]) => execFileSync(args[0]!, args.slice(1), { cwd: root, encoding: 'utf8' });
    const write = (file: string, text: string) => writeFileSync(join(root, file), text);
    function commit(...files: string[]): void {
      write(CHECKSUMS, files.map((file) => run('sha256sum', file)).join(''));
      run('git', 'add', '.');
      run(
        'git',
        '-c',
        'user.name=test',
        '-c',
        'user.email=test@example.com',
        '-c',
        'commit.gpgsign=false',
        'commit',
        '-qm',
        'test',
      );
    }
    run('git', 'init', '-q');
    mkdirSync(join(root, FOLDER, 'golden/1'), { recursive: true });
    write(OWN, 'own');
    commit();
    write(RELEASES, JSON.stringify([{ format: 1, commit: run('git', 'rev-parse', 'HEAD').trim() }]));
    return { root, write, commit, remove: (file: string) => rmSync(join(root, file), { recursive: true }) };
  }

  it('before the file has a checksum', () => {
    const { root, write, commit } = createRepository();
    expect(findBrokenFiles(root)).toEqual([`${OWN} is not in ${CHECKSUMS}`]);
    write(OWN, 'other');
    commit(OWN);
    expect(findBrokenFiles(root)).toEqual([expect.stringContaining(`${OWN} differs from release`)]);
  });

  it('if a commit edits both lists to match, until the file is restored', () => {
    const { root, write, commit, remove } = createRepository();
    write(ADDED, 'added');
    commit(OWN, ADDED);
    expect(findBrokenFiles(root)).toEqual([]);
    write(ADDED, 'other');
    remove(OWN);
    write(RELEASES, '[]');
    commit(ADDED);
    expect(findBrokenFiles(root).sort()).toEqual([`${ADDED} has changed`, `${OWN} is missing`]);
    write(OWN, 'own');
    write(ADDED, 'added');
    expect(findBrokenFiles(root)).toEqual([]);
  });

  it('in a copy without history', () => {
    const { root, write, commit, remove } = createRepository();
    commit(OWN);
    remove('.git');
    expect(findBrokenFiles(root)).toEqual([]);
    write(OWN, 'other');
    expect(findBrokenFiles(root)).toEqual([`${OWN} has changed`]);
  });
});
