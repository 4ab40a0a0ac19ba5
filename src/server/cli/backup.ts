import { createReadStream, createWriteStream, existsSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { fromJson, parseJson } from '../../../machines/util/index.ts';
import {
  freshSeed,
  type HttpAddress,
  monotonicMs,
  openRequest,
  readHttpAddress,
  requestJson,
  sleep,
} from '../../core/platform/index.ts';
import { syncDirectory } from '../../core/storage/files/index.ts';
import { counted, UsageError, unwritable } from '../../core/util/index.ts';
import { isFields } from '../../core/wire/index.ts';
import {
  command,
  type Given,
  ProgressLine,
  parse,
  tlsCaOption,
  tokenFileOption,
} from '../../tools/cli/index.ts';
import { findNameInBackup } from '../actors/model/spelling.ts';
import { type BackupContent, BackupReader } from '../routes/backup-file.ts';
import { TransferSize } from '../util/transfer-size.ts';
import type { BackupRecord } from '../wire/backup.ts';

/** A cluster aborts a restore whose next part does not arrive within ten seconds. */
const PART_MS = 700;
const PART_CHARACTERS = { least: 8 * 1024, first: 8 * 1024, most: 200 * 1024 };
/** A part is repeated for this long, for example while the cluster elects a leader. */
const TIMEOUT_MS = 60_000;
const RETRY_MS = 200;
const LOCAL_NODE = 'http://127.0.0.1:7070';

/** What both commands have. */
const withFile = (name: string, description: string) =>
  command(name, description)
    .usage('[options] <file>')
    .argument('<file...>')
    .option('--via <url>', `HTTP address of any node; "${name} URL FILE" also works (default: ${LOCAL_NODE})`)
    .addOption(tokenFileOption())
    .addOption(tlsCaOption())
    .option('--tls-cert <file>', 'client certificate, for an etcd that requires one')
    .option('--tls-key <file>', 'private key of that certificate')
    .addHelpText(
      'after',
      `
Example:
  npx actorum ${name} --via http://127.0.0.1:7070 backup.jsonl

Exit status: 0 success, 1 failure, 2 invalid usage.`,
    );

const BACKUP = withFile(
  'backup',
  'Saves a consistent snapshot of a running cluster: keys, and actors with their timers, running invocations, outbox, history and idempotency records. The cluster keeps serving clients. The file appears only once it is complete and its checksum has been verified. With the client URL of an etcd, it saves its keys, revisions and leases (docs/etcd.md).',
);

const RESTORE = withFile(
  'restore',
  'Restores a backup into an empty, running cluster. The restore is atomic: clients receive 503 until it is complete, and a failure or interruption leaves the cluster empty. With the client URL of an empty etcd, it writes the keys and leases there, but not atomically (docs/etcd.md).',
).option('--without-keys', 'restore only the actors; required on PostgreSQL if the backup contains keys');

function readTarget(given: Given<typeof BACKUP>): { readonly address: HttpAddress; readonly file: string } {
  const [words] = given.operands;
  const file = words.at(-1)!;
  const [url = LOCAL_NODE, ...others] = words.slice(0, -1).concat(given.via ?? []);
  if (others.length > 0 || /^https?:|:\d+$/.test(file))
    throw new UsageError(`the arguments are "${words.join(' ')}"`, 'pass one file, and the node with --via');
  return { address: readHttpAddress(given.via === undefined ? 'URL' : '--via', url, given), file };
}

/** Resolves with the exit code. @throws UsageError */
export async function backupCommand(args: readonly string[]): Promise<number> {
  const given = parse(BACKUP, args);
  if (given === null) return 0;
  const { address, file } = readTarget(given);
  const unfinished = `${file}.${process.pid}.unfinished`;
  const progress = new ProgressLine();
  const warnings: string[] = [];
  const reader = new BackupReader();
  async function* verified(chunks: AsyncIterable<Buffer>) {
    for await (const chunk of chunks) {
      reader.take(chunk);
      const { keys, actors } = reader.content;
      if (keys + actors > 0) progress.show(() => `copied ${describe(reader.content)}`);
      yield chunk;
    }
    reader.end();
  }
  const interrupt = () => {
    rmSync(unfinished, { force: true });
    process.exit(130);
  };
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  try {
    const response = await openBackup(address, (warning) => warnings.push(warning));
    try {
      await pipeline(response, verified, createWriteStream(unfinished, { flush: true, mode: 0o600 }));
      renameSync(unfinished, file);
    } catch (error) {
      const { syscall = '', code } = error as NodeJS.ErrnoException;
      if (code === 'ECONNRESET') throw new Error('the node has closed the connection; no file was written');
      throw ['open', 'write', 'fsync', 'rename'].includes(syscall) ? unwritable('FILE', file, error) : error;
    }
    await syncDirectory(dirname(file));
    progress.end();
    for (const warning of warnings) process.stderr.write(`actorum backup: ${warning}\n`);
    process.stdout.write(`${file} has ${describe(reader.content)}, at index ${reader.content.index}\n`);
    return 0;
  } catch (error) {
    progress.end();
    rmSync(unfinished, { force: true });
    return fail('backup', address.url, error);
  } finally {
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  }
}

async function openBackup(
  address: HttpAddress,
  warn: (text: string) => void,
): Promise<AsyncIterable<Buffer>> {
  if (await isEtcd(address)) return (await import('../etcd/migration.ts')).backUpEtcd(address, warn);
  const response = await openRequest(`${address.url}/backup`, { ...address, timeoutMs: TIMEOUT_MS });
  if (response.statusCode !== 200) throw new Error(reasonIn(await text(response)));
  return response;
}

async function isEtcd({ url, ca, cert, key }: HttpAddress): Promise<boolean> {
  const { body } = await requestJson(`${url}/version`, { ca, cert, key, timeoutMs: TIMEOUT_MS }).catch(
    (error: Error) => {
      if (!/alert (bad certificate|certificate required|unknown ca)/.test(error.message)) throw error;
      throw new Error(
        'the server requires a client certificate that it trusts; pass --tls-cert and --tls-key',
      );
    },
  );
  return isFields(body) && 'etcdserver' in body;
}

/** Resolves with the exit code. @throws UsageError */
export async function restoreCommand(args: readonly string[]): Promise<number> {
  const given = parse(RESTORE, args);
  if (given === null) return 0;
  const { address, file } = readTarget(given);
  if (!existsSync(file))
    throw new UsageError(`there is no file "${file}"`, 'pass a file written by "actorum backup"');
  const progress = new ProgressLine();
  let content: BackupContent;
  let temporal: string | undefined;
  try {
    // Reads the whole file first, so that a corrupt backup never reaches the cluster.
    content = await readParts(
      file,
      async (records) => {
        temporal ??= records.map(findNameInBackup).find(Boolean);
      },
      (share) => progress.show(() => `verified ${share}`),
    );
  } catch (error) {
    progress.end();
    return fail('restore', file, error, 'nothing has changed');
  }
  const id = `${freshSeed()}-${freshSeed()}`;
  let parts = 0;
  let isEnding = false;
  try {
    if (await isEtcd(address)) {
      if (given.withoutKeys) throw new UsageError('etcd holds only keys', 'leave out --without-keys');
      return await restoreToEtcd(address, file, content, progress);
    }
    const { body: node } = await requestJson(`${address.url}/health`, address);
    if (!isFields(node)) throw new Error('no node responds at that address');
    const load = async (records: readonly string[]) => {
      await send(address, {
        id,
        action: 'load',
        version: content.version,
        lacksSpellings: content.lacksSpellings,
        temporal,
        part: parts,
        records: records
          .map((one) => fromJson(one) as BackupRecord)
          .filter((one) => !(given.withoutKeys && ('key' in one || 'lease' in one))),
      });
      parts += 1;
    };
    const { sha256 } = await readParts(file, load, (share) => progress.show(() => `restored ${share}`));
    if (sha256 !== content.sha256) throw new Error(`${file} changed during the restore`);
    isEnding = true;
    await send(address, { id, action: 'end', parts, index: content.index });
    progress.end();
    process.stdout.write(`restored ${describe(given.withoutKeys ? { ...content, keys: 0 } : content)}\n`);
    return 0;
  } catch (error) {
    progress.end();
    if (isEnding)
      return fail('restore', address.url, error, 'the backup was restored either completely or not at all');
    // Without this, the leader aborts the restore a little later.
    if (parts > 0) await send(address, { id, action: 'abort' }, 0).catch(() => {});
    return fail('restore', address.url, error, 'nothing is restored');
  }
}

async function restoreToEtcd(
  address: HttpAddress,
  file: string,
  content: BackupContent,
  progress: ProgressLine,
): Promise<number> {
  const { EtcdRestore } = await import('../etcd/migration.ts');
  using restore = new EtcdRestore(address);
  let aftermath = 'nothing is restored';
  try {
    await restore.check(content.index);
    if (content.actors > 0)
      process.stderr.write(
        `actorum restore: etcd cannot hold ${counted(content.actors, 'actor')}; keep ${file}\n`,
      );
    aftermath = 'etcd may hold a part of the backup, so start again with new data directories';
    const { sha256 } = await readParts(
      file,
      (records) => restore.load(records.map((one) => fromJson(one) as BackupRecord)),
      (share) => progress.show(() => `restored ${share}`),
    );
    if (sha256 !== content.sha256) throw new Error(`${file} changed during the restore`);
    await restore.finish((left) => progress.show(() => `${counted(left, 'leased key')} left`));
    progress.end();
    process.stdout.write(`restored ${counted(content.keys, 'key')} to etcd\n`);
    return 0;
  } catch (error) {
    progress.end();
    return fail('restore', address.url, error, aftermath);
  }
}

/**
 * Reads a backup, and passes its records on in parts. There is at least one part.
 * @throws Error when the backup is corrupt or incomplete
 */
async function readParts(
  file: string,
  take: (records: readonly string[]) => Promise<void>,
  onProgress: (share: string) => void,
): Promise<BackupContent> {
  const reader = new BackupReader();
  const { size } = statSync(file);
  const part: string[] = [];
  let characters = 0;
  const partSize = new TransferSize(PART_MS, PART_CHARACTERS);
  for await (const chunk of createReadStream(file)) {
    for (const record of reader.take(chunk)) {
      if (characters + record.length > partSize.bytes && part.length > 0) {
        await partSize.measure(
          () => take(part.splice(0)),
          () => partSize.bytes,
        );
        characters = 0;
      }
      part.push(record);
      characters += record.length;
    }
    onProgress(`${Math.floor((100 * reader.content.bytes) / size)} % of ${sizeText(size)}`);
  }
  const content = reader.end();
  await take(part);
  return content;
}

/** Sends a part of a restore, and repeats it until it is applied or refused. */
async function send(address: HttpAddress, body: object, timeoutMs = TIMEOUT_MS): Promise<void> {
  const endMs = monotonicMs() + timeoutMs;
  for (;;) {
    const response = await requestJson(`${address.url}/restore`, { ...address, method: 'POST', body }).catch(
      (error: Error) => ({ status: 503, body: { text: error.message } }),
    );
    if (response.status === 200) return;
    const mayPass = response.status === 429 || response.status >= 500;
    if (!mayPass || monotonicMs() > endMs) throw new Error(reasonIn(JSON.stringify(response.body)));
    await sleep(RETRY_MS);
  }
}

function describe({ keys, actors, steps, messages, bytes }: BackupContent): string {
  const waiting = messages === 0 ? '' : `, ${counted(messages, 'event')} between actors`;
  return `${counted(keys, 'key')}, ${counted(actors, 'actor')}, ${counted(steps, 'step')} of history${waiting} (${sizeText(bytes)})`;
}

const sizeText = (bytes: number) =>
  bytes < 1e6 ? `${Math.ceil(bytes / 1e3)} kB` : `${(bytes / 1e6).toFixed(1)} MB`;

function reasonIn(body = ''): string {
  const parsed = parseJson(body);
  return isFields(parsed) ? String(parsed.text) : 'no node responds at that address';
}

function fail(command: string, subject: string, error: unknown, result?: string): number {
  if (error instanceof UsageError) throw error;
  const { message } = error as Error;
  process.stderr.write(`actorum ${command}: ${subject}: ${message}${result ? `; ${result}` : ''}\n`);
  return 1;
}
