import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { backupCommand, restoreCommand } from '../../src/cli/backup.ts';
import { startServer, type TestServer } from '../server/test-server.ts';

describe('backup and restore of a running cluster', () => {
  let directory: string;
  let file: string;
  let source: TestServer;
  let target: TestServer;
  let errors: string;
  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), 'actorum-backup-'));
    file = join(directory, 'backup.jsonl');
    source = await startServer();
    target = await startServer();
    errors = '';
    vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
      errors += String(text);
      return true;
    });
  });
  afterEach(async () => {
    vi.restoreAllMocks();
    await Promise.all([source.close(), target.close()]);
    rmSync(directory, { recursive: true, force: true });
  });

  const contentOf = ({ node }: TestServer) =>
    new Map([...node.items.values()].map(({ key, value }) => [key, value]).sort() as [string, unknown][]);

  it('copies all keys into an empty cluster', async () => {
    for (let count = 0; count < 3000; count += 1)
      source.node.write(`key ${count}/ü\n`, { count, text: '\u2028' });
    source.node.write('large', 'x'.repeat(1_000_000));
    expect(await backupCommand([source.url, file])).toBe(0);
    // The cluster elects a leader meanwhile.
    target.node.failures = Array.from({ length: 10 }, () => ({ code: 11, text: 'there is no leader' }));
    expect(await restoreCommand([target.url, file])).toBe(0);
    expect(contentOf(target)).toEqual(contentOf(source));
  });

  it('writes a file that only its owner can read', async () => {
    expect(await backupCommand([source.url, file])).toBe(0);
    expect(statSync(file).mode & 0o777).toBe(0o600);
  });

  it('warns that it leaves out actors, if the cluster has any', async () => {
    await backupCommand([source.url, file]);
    expect(errors).toBe('');
    Object.assign(source.node.actors, { types: { names: ['order'] } });
    await backupCommand([source.url, file]);
    expect(errors).toContain('actors, which the backup does not contain');
  });

  it('replaces existing keys only if it may', async () => {
    source.node.write('a', 1);
    target.node.write('a', 2);
    target.node.write('b', 2);
    expect(await backupCommand([source.url, file])).toBe(0);
    expect(await restoreCommand([target.url, file])).toBe(1);
    expect(errors).toContain('--replace');
    expect(contentOf(target)).toEqual(
      new Map([
        ['a', 2],
        ['b', 2],
      ]),
    );
    expect(await restoreCommand([target.url, file, '--replace'])).toBe(0);
    expect(contentOf(target)).toEqual(new Map([['a', 1]]));
  });

  it('changes nothing when the backup is incomplete or damaged', async () => {
    for (let count = 0; count < 5; count += 1) source.node.write(`${count}`, count);
    await backupCommand([source.url, file]);
    const lines = readFileSync(file, 'utf8').split('\n');
    for (const [text, problem] of [
      [lines.slice(0, 4).join('\n'), 'incomplete'],
      [lines.toSpliced(3, 1).join('\n'), 'incomplete'],
      [lines.toSpliced(3, 1, '{"key":"3","va').join('\n'), 'line 4 of the backup is damaged'],
      ['{}', 'no backup'],
      ['', 'is empty'],
    ] as const) {
      writeFileSync(file, text);
      expect(await restoreCommand([target.url, file])).toBe(1);
      expect(errors).toContain(problem);
    }
    expect(target.node.requests.filter(({ type }) => type === 'write')).toEqual([]);
  });

  it('leaves no file when the backup fails', async () => {
    source.node.failures = [{ code: 11, text: 'there is no leader' }];
    expect(await backupCommand([source.url, file])).toBe(1);
    expect(errors).toContain('there is no leader');
    expect(existsSync(file)).toBe(false);
    await expect(backupCommand([source.url])).rejects.toThrow('the file is missing');
    await expect(backupCommand([source.url, join(directory, 'none', 'file')])).rejects.toThrow(
      'its folder does not exist',
    );
  });
});
