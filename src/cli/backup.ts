import { createReadStream, createWriteStream, renameSync, rmSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { pipeline } from 'node:stream/promises';
import { type HttpAddress, readHttpAddress } from '../host/http-address.ts';
import { openRequest, requestJson } from '../host/request-json.ts';
import { isFields } from '../protocol/values.ts';
import { itemsIn, OMITS_HEADER } from '../server/backup-format.ts';
import { replaceKeys, send } from '../server/restore.ts';
import { UsageError, unwritable } from '../util/usage.ts';
import { command, parse, tlsCaOption, tokenFileOption } from './command.ts';

/** What both commands have. */
const withFile = (name: string, description: string) =>
  command(name, description)
    .argument('<url>')
    .argument('<file>')
    .addOption(tokenFileOption())
    .addOption(tlsCaOption())
    .addHelpText(
      'after',
      `
Example:
  npx actorum ${name} http://127.0.0.1:7070 backup.jsonl

Exit status: 0 done, 1 not done, 2 wrong usage.`,
    );

const BACKUP = withFile(
  'backup',
  'Copies all keys of a running cluster into a file, as they are at one moment. The cluster keeps serving clients. Each line of the file is JSON. "actorum restore" reads it.',
);

const RESTORE = withFile(
  'restore',
  'Writes the keys of a backup into a running cluster. The cluster must be empty, unless --replace is given. Clients can use it meanwhile, and may see a part of the backup. If the command is interrupted, repeat it.',
).option('--replace', 'overwrite existing keys, and delete those that are not in the backup');

/** Resolves with the exit code. @throws UsageError */
export async function backupCommand(args: readonly string[]): Promise<number> {
  const given = parse(BACKUP, args);
  if (given === null) return 0;
  const [url, file] = given.operands;
  const address = readHttpAddress('URL', url, given);
  const unfinished = `${file}.unfinished`;
  try {
    const answer = await openRequest(`${address.url}/backup`, address);
    if (answer.statusCode !== 200) throw new Error(await reasonIn(answer));
    await pipeline(answer, createWriteStream(unfinished, { flush: true, mode: 0o600 })).catch((error) => {
      throw 'syscall' in error && error.path === unfinished ? unwritable('FILE', file, error) : error;
    });
    const keys = await countKeys(unfinished);
    renameSync(unfinished, file);
    process.stdout.write(`${file} has ${keys} keys\n`);
    if (OMITS_HEADER in answer.headers)
      process.stderr.write(
        'actorum backup: this cluster also runs actors, which the backup does not contain\n',
      );
    return 0;
  } catch (error) {
    rmSync(unfinished, { force: true });
    return fail('backup', address, error);
  }
}

/** Resolves with the exit code. @throws UsageError */
export async function restoreCommand(args: readonly string[]): Promise<number> {
  const given = parse(RESTORE, args);
  if (given === null) return 0;
  const [url, file] = given.operands;
  const address = readHttpAddress('URL', url, given);
  try {
    // Reads the whole file first, so that a damaged backup changes nothing.
    const keys = new Set<string>();
    for await (const { key } of itemsIn(linesOf(file))) keys.add(key);
    const { body: node } = await requestJson(`${address.url}/health`, address);
    if (!isFields(node)) throw new Error('no node answers there');
    const { body } = await send(address, '/kv?limit=1', 'GET');
    if (isFields(body) && Array.isArray(body.items) && body.items.length > 0 && !given.replace) {
      throw new Error(
        'the cluster has keys; --replace overwrites them, and deletes those that are not in the backup',
      );
    }
    const deleted = await replaceKeys(address, keys, itemsIn(linesOf(file)));
    process.stdout.write(`restored ${keys.size} keys, and deleted ${deleted}\n`);
    return 0;
  } catch (error) {
    return fail('restore', address, error);
  }
}

/** Opens the file with the first `next`. An interface loses the lines that it reads before that. */
async function* linesOf(file: string): AsyncGenerator<string, void> {
  yield* createInterface({ input: createReadStream(file), crlfDelay: Number.POSITIVE_INFINITY });
}

/** @throws Error when the backup is incomplete */
async function countKeys(file: string): Promise<number> {
  let keys = 0;
  for await (const _ of itemsIn(linesOf(file))) keys += 1;
  return keys;
}

async function reasonIn(answer: AsyncIterable<Buffer>): Promise<string> {
  const chunks: Buffer[] = [];
  for await (const chunk of answer) chunks.push(chunk);
  const text = Buffer.concat(chunks).toString();
  try {
    return String(JSON.parse(text).text);
  } catch {
    return 'no node answers there';
  }
}

function fail(command: string, { url }: HttpAddress, error: unknown): number {
  if (error instanceof UsageError) throw error;
  process.stderr.write(`actorum ${command}: ${url}: ${(error as Error).message}\n`);
  return 1;
}
