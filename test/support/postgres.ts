import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import type { Socket } from 'node:net';
import { basename, delimiter, join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import pg from 'pg';
import { makeFastFolder } from './fast-folder.ts';
import { freePorts } from './ports.ts';

/** Real PostgreSQL servers and PgBouncer, in temporary folders. Each ends with the process that has started it. */

const DEBIAN = '/usr/lib/postgresql';
const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN).sort((a, b) => Number(b) - Number(a)) : [];
const FOLDERS = [
  ...(process.env.PATH ?? '').split(delimiter),
  ...versions.map((one) => join(DEBIAN, one, 'bin')),
  '/usr/sbin',
];
const find = (...names: string[]) =>
  FOLDERS.find((folder) => names.every((name) => existsSync(join(folder, name))));
const [BIN = '', BOUNCER = ''] = [find('initdb', 'postgres', 'pg_basebackup'), find('pgbouncer')];

export const POSTGRES_PROGRAM = join(BIN, 'postgres');
export const hasPostgres = BIN !== '';
export const hasPgBouncer = hasPostgres && BOUNCER !== '';

/** Neither runs as root. */
const USER = process.getuid?.() === 0 ? { uid: 65534, gid: 65534 } : {};
const execute = promisify(execFile);
const run = (program: string, ...args: string[]) =>
  execute(join(BIN, program), args, { ...USER, cwd: '/', maxBuffer: Number.POSITIVE_INFINITY });

function newFolder(): string {
  const folder = makeFastFolder('actorum-pg-');
  if (USER.uid !== undefined) chownSync(folder, USER.uid, USER.gid);
  return folder;
}

/** The result of `initdb`, which takes a CPU second. All test processes and later runs copy it. */
const TEMPLATES = fileURLToPath(new URL('../../node_modules/.cache/initdb/', import.meta.url));
const INITDB_OPTIONS = [
  '-U',
  'admin',
  '-A',
  'trust',
  '--no-locale',
  '-E',
  'UTF8',
  '--no-sync',
  '--wal-segsize=1',
];

/** Fills an empty folder with a new database cluster. */
async function initialize(folder: string): Promise<void> {
  const key = JSON.stringify([POSTGRES_PROGRAM, statSync(POSTGRES_PROGRAM).mtimeMs, INITDB_OPTIONS, USER]);
  const template = join(TEMPLATES, `${createHash('sha1').update(key).digest('hex')}.tar`);
  if (existsSync(template)) {
    await execute('tar', ['-xf', template, '-C', folder]);
    return;
  }
  await run('initdb', '-D', folder, ...INITDB_OPTIONS);
  mkdirSync(TEMPLATES, { recursive: true });
  // Another process must not read half a file.
  const draft = `${template}.${basename(folder)}`;
  await execute('tar', ['-cf', draft, '-C', folder, '.']);
  renameSync(draft, template);
}

/** A process that stops the server of a folder and removes the folder, when its input ends. */
function guard(folder: string): ChildProcess {
  const script = 'cat; kill -QUIT $(head -qn 1 "$0"/*.pid); sleep 0.3; rm -rf "$0"';
  const child = spawn('sh', ['-c', script, folder], { stdio: ['pipe', 'ignore', 'ignore'], detached: true });
  child.unref();
  (child.stdin as Socket).unref();
  return child;
}

export class PostgresServer {
  readonly folder: string;
  readonly port: number;
  readonly #guard: ChildProcess;
  /** Connections of the superuser. Tests poll with them, and a new one costs the server a process. */
  readonly #admin: pg.Pool;
  #process: ChildProcess | null = null;

  private constructor(folder: string, port: number) {
    this.folder = folder;
    this.port = port;
    this.#guard = guard(folder);
    this.#admin = new pg.Pool({ connectionString: this.urlOf('admin'), allowExitOnIdle: true });
    // A crash of the server ends the idle connections. The pool then opens new ones.
    this.#admin.on('error', () => {});
  }

  /** Starts a new server. Its superuser is `admin`. The user `app` may create schemas in the database `postgres`. */
  static async start(...settings: string[]): Promise<PostgresServer> {
    const folder = newFolder();
    await initialize(folder);
    // The port is chosen last. Another test could take it during the seconds of initdb.
    const server = new PostgresServer(folder, (await freePorts(1))[0]!);
    await server.run(...settings);
    await server.sql('create user app; grant create on database postgres to app');
    return server;
  }

  /** A copy of this server that follows it. With `isFollowing` false, it is a server of its own. */
  async copy(isFollowing = true): Promise<PostgresServer> {
    const copy = new PostgresServer(newFolder(), (await freePorts(1))[0]!);
    await run(
      'pg_basebackup',
      '-d',
      this.urlOf('admin'),
      '-D',
      copy.folder,
      '-c',
      'fast',
      '--no-sync',
      ...(isFollowing ? ['-R'] : []),
    );
    await copy.run();
    return copy;
  }

  /** Runs `pg_dump`. @returns a function that runs `pg_restore` with an option, by default into this server */
  async dump(schema: string): Promise<(option: string, target?: PostgresServer) => Promise<unknown>> {
    const [file, database] = [join(this.folder, `${schema}.dump`), `--dbname=${this.url}`];
    await run('pg_dump', database, '--format=custom', '--no-sync', `--schema=${schema}`, `--file=${file}`);
    return (option, target = this) =>
      run('pg_restore', `--dbname=${target.url}`, '--single-transaction', option, file);
  }

  /** Runs `pg_dump`. @returns statements that all supported versions of PostgreSQL run without `psql` */
  async dumpAsSql(schema: string): Promise<string> {
    const options = [`--schema=${schema}`, '--no-owner', '--column-inserts', '--rows-per-insert=1000'];
    const { stdout } = await run('pg_dump', `--dbname=${this.url}`, ...options);
    return stdout.replace(/^(?:\\(?:un)?restrict|SET transaction_timeout) .*\n/gm, '');
  }

  get url(): string {
    return this.urlOf('app');
  }

  urlOf(user: string, database = 'postgres'): string {
    return `postgres://${user}@127.0.0.1:${this.port}/${database}`;
  }

  /** Starts the server, also again. */
  async run(...settings: string[]): Promise<void> {
    const options = ['-D', this.folder, '-h', '127.0.0.1', '-p', String(this.port), '-k', ''];
    const all = ['shared_buffers=32MB', 'jit=off', ...settings].map((setting) => `--${setting}`);
    this.#process = spawn(POSTGRES_PROGRAM, [...options, ...all], {
      ...USER,
      cwd: '/',
      stdio: 'ignore',
    });
    this.#process.unref();
    await answers(this.urlOf('admin'), this.#process);
  }

  /** Makes a standby a primary. A statement that waits for that could be cancelled by the recovery. */
  async promote(): Promise<void> {
    await run('pg_ctl', 'promote', '--wait', '-D', this.folder);
  }

  /** The immediate shutdown: no checkpoint, and the next start recovers from the log. */
  async crash(): Promise<void> {
    const child = this.#process!;
    child.ref();
    child.kill('SIGQUIT');
    await once(child, 'exit');
  }

  /** Runs statements as the superuser. Later calls share the connection, so use `set local`. */
  // biome-ignore lint/suspicious/noExplicitAny: tests compare the rows
  async sql(text: string, values: unknown[] = []): Promise<any[]> {
    return (await this.#admin.query(text, values)).rows;
  }

  /** Writes a file into the folder of the server. @returns its path */
  write(name: string, text: string): string {
    const file = join(this.folder, name);
    writeFileSync(file, text, { mode: 0o600 });
    if (USER.uid !== undefined) chownSync(file, USER.uid, USER.gid);
    return file;
  }

  /** Puts a line in front of the rules for connections. */
  async authenticate(line: string): Promise<void> {
    this.write('pg_hba.conf', `${line}\n${readFileSync(join(this.folder, 'pg_hba.conf'), 'utf8')}`);
    await this.sql('select pg_reload_conf()');
  }

  end(): void {
    this.#guard.stdin?.end();
  }
}

async function answers(url: string, server: ChildProcess): Promise<void> {
  for (;;) {
    const client = new pg.Client(url).on('error', () => {});
    try {
      await client.connect();
      return await client.end();
    } catch (error) {
      if (server.exitCode !== null)
        throw new Error(`the server has ended with ${server.exitCode}`, { cause: error });
      await setTimeout(30);
    }
  }
}

let shared: Promise<PostgresServer> | undefined;
let schemas = 0;

/** One server for all tests of this process that do it no harm, and a schema that none has used. */
export async function newSchema(): Promise<{ server: PostgresServer; store: string; storeSchema: string }> {
  shared ??= PostgresServer.start();
  const server = await shared;
  return { server, store: server.url, storeSchema: `test_${++schemas}` };
}

const LOCK_NOT_AVAILABLE = '55P03';
let warmPool: pg.Pool | undefined;
const returnedSchemas: string[] = [];

/**
 * An empty store on the shared server, for a test that leaves the definition of its schema alone. Such tests share
 * schemas and connections, because the server needs more time to create and compile the functions than to run them.
 * Call `giveBack` when all workers have stopped.
 */
export async function borrowSchema(): Promise<{
  server: PostgresServer;
  store: pg.Pool;
  storeSchema: string;
  giveBack(): void;
}> {
  const { server, store, storeSchema: unused } = await newSchema();
  warmPool ??= new pg.Pool({ connectionString: store, max: 30, allowExitOnIdle: true }).on('error', () => {});
  const used = returnedSchemas.pop();
  const storeSchema = used !== undefined && (await empty(server, used)) ? used : unused;
  return { server, store: warmPool, storeSchema, giveBack: () => void returnedSchemas.push(storeSchema) };
}

/** Gives the tables the rows of a new schema. @returns false if there are none, or a stopped worker still uses them */
async function empty(server: PostgresServer, schema: string): Promise<boolean> {
  const rows = await server.sql('select tablename from pg_tables where schemaname = $1', [schema]);
  const tables = rows.map(({ tablename }) => tablename);
  if (tables.length === 0) return false;
  const emptied = tables.filter((table) => table !== 'store' && table !== 'marker');
  try {
    await server.sql(`set local search_path = ${schema};
      lock table ${tables.join()} in exclusive mode nowait;
      ${emptied.map((table) => `delete from ${table};`).join('')}
      insert into partitions select generate_series(0, 255);
      with old as (delete from store returning version, migrations)
        insert into store (version, migrations, cluster, secret)
        select version, migrations, gen_random_uuid(), gen_random_uuid() from old`);
    return true;
  } catch (error) {
    if ((error as pg.DatabaseError).code === LOCK_NOT_AVAILABLE) return false;
    throw error;
  }
}

/** Lets an hour pass for the old steps of a schema of the shared server, and waits until a worker has deleted them. */
export async function sweep(schema: string): Promise<void> {
  const server = await shared!;
  await server.sql(`update ${schema}.garbage set due = due - interval '1 hour'`);
  while ((await server.sql(`select from ${schema}.garbage limit 1`)).length > 0) await setTimeout(50);
}

/** PgBouncer in transaction mode, with two connections to the server for all its clients. */
export async function startPgBouncer({
  port: target,
}: PostgresServer): Promise<{ url: string; end(): void }> {
  const [folder, [port]] = [newFolder(), await freePorts(1)];
  const { stdin } = guard(folder);
  const settings = `[databases]
postgres = host=127.0.0.1 port=${target} user=app
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = any
pool_mode = transaction
default_pool_size = 2
server_round_robin = 1
server_reset_query_always = 1
pidfile = ${folder}/pgbouncer.pid
`;
  writeFileSync(join(folder, 'pgbouncer.ini'), settings);
  const child = spawn(join(BOUNCER, 'pgbouncer'), ['pgbouncer.ini'], {
    ...USER,
    cwd: folder,
    stdio: 'ignore',
  });
  child.unref();
  const url = `postgres://app@127.0.0.1:${port}/postgres`;
  await answers(url, child);
  return { url, end: () => stdin?.end() };
}
