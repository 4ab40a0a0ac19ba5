import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeDirectory } from '../../host/make-directory.ts';
import { unwritable } from '../../util/usage.ts';
import type { HistoryEvent } from '../histories/index.ts';

/** Reads of large sets make a history longer than a string can be, so it is written in parts. */
const EVENTS_AT_ONCE = 1000;

/** The output of a run: a new directory in the store. */
export class Store {
  /** The run's own directory. */
  readonly directory: string;

  /**
   * Makes the directory, and the link `latest` to it.
   * @param wallMs the name of the directory, in milliseconds since 1970
   * @throws UsageError if no directory can be made there
   */
  constructor(root: string, wallMs: number) {
    const name = new Date(wallMs).toISOString().replaceAll(/[-:]/g, '');
    this.directory = join(root, name);
    made('--store', root, () => makeDirectory(join(this.directory, 'node-logs')));
    const latest = join(root, 'latest');
    try {
      rmSync(latest, { force: true });
      symlinkSync(name, latest);
    } catch {
      // Some file systems have no symbolic links. The run does not need this one.
    }
  }

  /** The path of a file of this run. */
  fileOf(name: string): string {
    return join(this.directory, name);
  }

  /** Makes a directory for the stderr of the nodes. @param part the part of the run; empty if there is only one */
  logDirOf(part: string): string {
    const directory = join(this.directory, 'node-logs', part);
    makeDirectory(directory);
    return directory;
  }

  /**
   * Makes a directory for the data of the nodes: a new one, so that no run begins with the state of another.
   * @param parent if undefined, it is in the run's own directory
   * @throws UsageError if no directory can be made there
   */
  dataDirOf(part: string, parent: string | undefined): string {
    if (parent !== undefined) {
      return made('--data-dir', parent, () => {
        makeDirectory(parent);
        return mkdtempSync(join(parent, 'test-'));
      });
    }
    const directory = this.fileOf(part === '' ? 'data' : `data-${part}`);
    mkdirSync(directory);
    return directory;
  }

  writeHistory(events: readonly HistoryEvent[], part: string): void {
    const file = this.fileOf(part === '' ? 'history.jsonl' : `history-${part}.jsonl`);
    for (let from = 0; from <= events.length; from += EVENTS_AT_ONCE) {
      const lines = events.slice(from, from + EVENTS_AT_ONCE).map((event) => `${JSON.stringify(event)}\n`);
      writeFileSync(file, lines.join(''), { flag: from === 0 ? 'w' : 'a' });
    }
  }

  writeResults(results: object): void {
    writeFileSync(this.fileOf('results.json'), `${JSON.stringify(results, null, 2)}\n`);
  }
}

/** Runs `make`. @throws UsageError that names the option if it fails */
function made<T>(option: string, path: string, make: () => T): T {
  try {
    return make();
  } catch (error) {
    throw unwritable(option, path, error, 'directory');
  }
}
