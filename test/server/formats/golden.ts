import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type NodeOptions, startNode } from '../../../src/server/index.ts';
import { MIGRATION_TEXTS } from '../../../src/server/stores/postgres/migrations/index.ts';
import { askPlainly } from '../plain-request.ts';

/** What the tests of the golden fixtures share with scripts/fixtures.ts, which writes them. */

export type Manifest = {
  /** The version of actorum that wrote the fixtures. */
  readonly release: string;
  /** The SHA-256 of the SQL that creates a schema. */
  readonly migrations: readonly string[];
};

export const IDEMPOTENT = { 'idempotency-key': 'first' };
export const SCHEMA = 'golden';

/** The formats that have fixtures: that of each release, and the newest one. */
export function listFormats(): number[] {
  return readdirSync('test/server/formats/golden')
    .map(Number)
    .sort((a, b) => a - b);
}

export function listVersions(oldest: number, newest: number): number[] {
  return Array.from({ length: newest - oldest + 1 }, (_, index) => oldest + index);
}

export function goldenPath(format: number, file = ''): string {
  return join('test/server/formats/golden', String(format), file);
}

/** A backup or an export. Unlike the fixtures of a format, these files are never replaced. */
export function archivePath(kind: 'backup' | 'export', version: number): string {
  return join('test/server/formats/archive', `${kind}-${version}.${kind === 'backup' ? 'jsonl' : 'txt'}`);
}

export function readManifest(format: number): Manifest {
  return JSON.parse(readFileSync(goldenPath(format, 'manifest.json'), 'utf8'));
}

const hash = (content: string | Buffer) => createHash('sha256').update(content).digest('hex');

/** Comments and white space make no difference, nor do the words that only matter in an existing schema. */
export function hashMigrations(): string[] {
  const sql = MIGRATION_TEXTS.join('\n').replace(
    /^\s*--.*|^drop function if exists [^;]*;|(?<=^create) or replace/gm,
    '',
  );
  return [hash(sql.replace(/\s+/g, ' ').trim())];
}

/** The SHA-256 of each file of a data directory. The lock files hold no data. */
export function hashFiles(directory: string): Record<string, string> {
  const files = readdirSync(directory).filter((file) => !file.includes('lock'));
  return Object.fromEntries(files.map((file) => [file, hash(readFileSync(join(directory, file)))]));
}

export type GoldenNode = Awaited<ReturnType<typeof startGoldenNode>>;

/** Starts a single node. Its `ask` returns the body of the response, and throws for an error. */
export async function startGoldenNode(options: NodeOptions) {
  const { url, stop } = await startNode({
    http: '127.0.0.1:0',
    listen: '127.0.0.1:0',
    logLevel: 'error',
    stopTimeoutMs: 0,
    // A busy machine must neither interrupt a step nor end a lease.
    ...(options.actors !== undefined && { stepTimeoutMs: 30_000 }),
    ...(options.store !== undefined && { leaseMs: 20_000 }),
    ...(options.actors !== undefined && options.store === undefined && { electionTimeoutMs: 8000 }),
    ...options,
  });
  async function ask(method: string, path: string, body?: unknown, headers = {}) {
    const answer = await askPlainly(url + path, method, JSON.stringify(body), headers);
    if (answer.status >= 300) throw new Error(`${method} ${path}: ${answer.status} ${answer.body.text}`);
    return answer.body;
  }
  return { url, stop, ask };
}
