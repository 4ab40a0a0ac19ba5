import { readFileSync } from 'node:fs';
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fromJson } from '../../../machines/util/index.ts';
import type { Addresses } from '../transport/peer-transport.ts';

export type Invitation = {
  readonly cluster: string;
  readonly addresses: Addresses;
  /** The cluster's initial members, if all are still voters. A joining node may not find them in any log entry. */
  readonly bootstrapVoters?: readonly string[];
};

/** The file in the data directory that stores the cluster name and the addresses of the cluster's nodes. */
const FILE = 'addresses.json';

/** The latest unfinished write of that file, by data directory. Each waits for the one before it. */
const writes = new Map<string, Promise<void>>();

/** Replaces the file in the background, so that a frozen file system does not block the event loop. */
export function saveInvitation(dataDir: string, invitation: Invitation, warn: (text: string) => void): void {
  const file = join(dataDir, FILE);
  const text = JSON.stringify(invitation);
  const write = awaitSavedInvitation(dataDir)
    .then(() => writeFile(`${file}.new`, text, { mode: 0o600 }))
    .then(() => rename(`${file}.new`, file))
    .catch((error: Error) => warn(`could not save the peer addresses: ${error.message}`))
    .finally(() => {
      if (writes.get(dataDir) === write) writes.delete(dataDir);
    });
  writes.set(dataDir, write);
}

/** Resolves when the earlier calls of `saveInvitation` for this directory have ended. */
export async function awaitSavedInvitation(dataDir: string): Promise<void> {
  await writes.get(dataDir);
}

/** Reads the cluster name and peer addresses saved by the last run; null if the file is missing or unreadable. */
export function readSavedInvitation(dataDir: string): Invitation | null {
  try {
    return fromJson(readFileSync(join(dataDir, FILE), 'utf8')) as Invitation;
  } catch {
    return null;
  }
}
