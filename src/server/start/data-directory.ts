import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Logger } from '../../core/platform/index.ts';
import type { OpenedDisk } from '../../core/replica/index.ts';
import type { DataKind, ValidateSuperblock } from '../../core/replica/open-disk.ts';
import { type NodeStorage, openStorage } from '../../core/replica/open-disk.ts';
import { UsageError } from '../../core/util/index.ts';
import type { MemberOptions } from '../options/serve-options.ts';
import { awaitSavedInvitation } from '../stores/saved-invitation.ts';
import type { Closers } from './closers.ts';
import { logFormatRaises } from './running-node.ts';

/**
 * Locks and reads the node's data directory.
 * @param check throws to refuse the directory, before anything is written to it
 * @returns null if the data is corrupt or was refused. The reason is logged
 * @throws UsageError if the directory cannot be used at all, or another node uses it
 */
export async function openDataDirectory(
  { dataDir, isDataDirNamed, isOpen, formatOption }: MemberOptions,
  kind: DataKind,
  log: Logger,
  closers: Closers,
  check: ValidateSuperblock = () => {},
): Promise<NodeStorage | null> {
  // The default depends on the working directory, so a start from a new release folder would look like a lost disk.
  if (isOpen && !isDataDirNamed && !existsSync(dataDir))
    throw new UsageError(
      `this node listens beyond loopback, and its default directory ${resolve(dataDir)} does not exist`,
      `name its directory with ${formatOption('dataDir')}. If it has run before, its data is in ${dataDir} below the working directory of that run`,
    );
  const storage = await openStorage(dataDir, kind, log, {
    option: formatOption('dataDir'),
    validatesOnOpen: true,
    check,
  });
  if (storage === null) return null;
  closers.add(() => storage.close());
  closers.add(() => awaitSavedInvitation(dataDir));
  return storage;
}

/**
 * Opens the storage for the node `id`. If the data directory is unusable, or belongs to another node or cluster, logs
 * the reason and returns null.
 */
export function openDiskOf(
  storage: NodeStorage,
  id: string,
  voters: readonly string[],
  log: Logger,
): Promise<OpenedDisk | null> {
  logFormatRaises(log, storage.format);
  return new Promise((done) => {
    storage.open(id, voters, (result) => {
      if ('disk' in result) return done(result);
      log.error('refusal' in result ? result.refusal : result.text);
      done(null);
    });
  });
}
