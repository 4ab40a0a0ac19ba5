import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape as Init,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import { Client, credentials, status } from '@grpc/grpc-js';
import { from, lastValueFrom, mergeMap, toArray } from 'rxjs';
import { TTL_MS } from '../../../machines/server/index.ts';
import { type HttpAddress, wallMs } from '../../core/platform/index.ts';
import { counted, truncated } from '../../core/util/index.ts';
import { bytesToText, textToBytes } from '../../core/wire/index.ts';
import { KEY_LIMIT_BYTES } from '../http/headers.ts';
import { LIMITS } from '../http/limits.ts';
import { formatBackup } from '../routes/backup-file.ts';
import { BACKUP_VERSION, type BackupRecord } from '../wire/backup.ts';
import { toPrintable } from '../wire/content.ts';
import { RpcError } from './errors.ts';
import { grpcPath, type Rpc } from './methods.ts';
import { asBuffer, toContent, toKey } from './requests.ts';
import { formatContent, formatKey } from './responses.ts';
import * as pb from './rpc_pb.ts';

/** Moves keys and leases between a backup and a running etcd. It uses gRPC, because operators can turn the gateway off. */

const ALL_KEYS = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
/** So many values of etcd's largest size still fit into one gRPC message. */
const PAGE_KEYS = 1000;
const CONCURRENT_CALLS = 64;
const TIMEOUT_MS = 120_000;
/** An error names at most so many keys. */
const NAMED_KEYS = 100;
/** Low enough that further revisions still fit in a double. */
const MAX_REVISION = 2 ** 52;

type KeyRecord = Extract<BackupRecord, { key: unknown }>;
type Warn = (text: string) => void;

/**
 * Yields the text of a backup with etcd's keys at one revision, and its leases.
 * @param warn is told what the backup lacks
 * @throws Error that names the keys which a node cannot hold. The backup then has no checksum
 */
export async function* backUpEtcd(address: HttpAddress, warn: Warn): AsyncGenerator<Buffer, void> {
  using etcd = new RemoteEtcd(address);
  const { revision } = await etcd.measure();
  if (revision > MAX_REVISION)
    throw new Error(`etcd is at revision ${revision}; Actorum holds revisions up to ${MAX_REVISION}`);
  const users = await etcd.listUsers();
  if (users.length > 0)
    warn(
      `etcd's users (${users.join(', ')}) and roles are not copied; Actorum admits clients by certificate`,
    );
  const header = {
    version: BACKUP_VERSION,
    cluster: 'etcd',
    index: Number(revision),
    time: wallMs(),
  };
  for await (const text of formatBackup(header, readRecords(etcd, revision))) yield Buffer.from(text);
  const { revision: latest } = await etcd.measure();
  if (latest > revision)
    warn(
      `etcd went from revision ${revision} to ${latest} meanwhile; to copy all changes, stop its clients and repeat the backup`,
    );
}

async function* readRecords(etcd: RemoteEtcd, revision: bigint): AsyncGenerator<readonly string[], void> {
  const isLive = new Map([[0n, true]]);
  async function* readLeases(ids: readonly bigint[]) {
    const unknown = new Set(ids.filter((id) => !isLive.has(id)));
    const leases = await mapConcurrently(unknown, (ID) => etcd.call(pb.Lease.method.leaseTimeToLive, { ID }));
    for (const { ID, grantedTTL } of leases) {
      isLive.set(ID, grantedTTL > 0n);
      const ttlMs = Math.max(TTL_MS.min, 1000 * Number(grantedTTL));
      if (grantedTTL > 0n) yield [JSON.stringify({ lease: String(ID), ttlMs } satisfies BackupRecord)];
    }
  }
  const problems: string[] = [];
  for await (const page of etcd.readPages(revision)) {
    yield* readLeases(page.map(({ lease }) => lease));
    // Leases have no history. One that has ended since the revision has deleted its keys.
    for (const kv of page.filter(({ lease }) => isLive.get(lease))) {
      const problem = describeExcess(kv);
      if (problem === null) yield [JSON.stringify(toRecord(kv))];
      else problems.push(problem);
    }
  }
  if (problems.length > 0) {
    const summary = `Actorum cannot hold ${counted(problems.length, 'key')}, so no file was written. Shorten or delete:`;
    throw new Error([summary, ...problems.slice(0, NAMED_KEYS)].join('\n  '));
  }
  const { leases } = await etcd.call(pb.Lease.method.leaseLeases, {});
  yield* readLeases(leases.map(({ ID }) => ID));
}

function describeExcess({ key, value }: pb.KeyValue): string | null {
  const describe = (part: string, bytes: number, limit: number) =>
    `${JSON.stringify(truncated(bytesToText(toKey(key)), 200))}: its ${part} has ${bytes} bytes; at most ${limit} are allowed`;
  if (key.length > KEY_LIMIT_BYTES) return describe('name', key.length, KEY_LIMIT_BYTES);
  const valueLimit = LIMITS.etcdRequestBytes - key.length;
  return value.length > valueLimit ? describe('value', value.length, valueLimit) : null;
}

function toRecord(kv: pb.KeyValue): KeyRecord {
  const { value, encoding } = toPrintable(toContent(kv.value));
  return {
    key: bytesToText(toKey(kv.key)),
    value,
    index: Number(kv.modRevision),
    created: Number(kv.createRevision),
    version: Number(kv.version),
    ...(kv.lease !== 0n && { lease: String(kv.lease) }),
    ...(encoding && { encoding }),
  };
}

/** Writes the keys and leases of a backup to an empty etcd. Call `check`, `load` for each part, `finish` and `close`. */
export class EtcdRestore {
  readonly #etcd: RemoteEtcd;
  /** The TTLs of the leases that are not granted yet. */
  readonly #ttlsMs = new Map<string, number>();
  readonly #leased: KeyRecord[] = [];

  constructor(address: HttpAddress) {
    this.#etcd = new RemoteEtcd(address);
  }

  /** @throws Error unless etcd is empty, and its revision is above all that clients have seen */
  async check(backupIndex: number): Promise<void> {
    const { revision, count } = await this.#etcd.measure();
    const { leases } = await this.#etcd.call(pb.Lease.method.leaseLeases, {});
    if (count > 0n || leases.length > 0)
      throw new Error('etcd has keys or leases; restore into members with new data directories');
    if (revision <= backupIndex)
      throw new Error(
        `etcd is at revision ${revision} and the backup at ${backupIndex}, so watchers would miss changes; create its data ` +
          `directories with "etcdutl snapshot restore --bump-revision ${backupIndex + 1} --mark-compacted" (docs/etcd.md)`,
      );
  }

  /** Writes the permanent keys. The others wait for `finish`, so that their TTLs do not run during the load. */
  async load(records: readonly BackupRecord[]): Promise<void> {
    const permanent: KeyRecord[] = [];
    for (const record of records) {
      if ('key' in record) (record.lease === undefined ? permanent : this.#leased).push(record);
      else if ('lease' in record) this.#ttlsMs.set(record.lease, record.ttlMs);
    }
    await mapConcurrently(permanent, (record) => this.#put(record));
  }

  /** Writes the leased keys in the order of their creation, which is the queue of a lock. */
  async finish(onProgress: (keysLeft: number) => void): Promise<void> {
    this.#leased.sort((a, b) => (a.created ?? a.index) - (b.created ?? b.index));
    for (const [position, record] of this.#leased.entries()) {
      onProgress(this.#leased.length - position);
      await this.#grant(record.lease!);
      await this.#put(record).catch((error: RpcError) => {
        // A lease that has expired since its first key would have deleted this one, too.
        if (error.code !== status.NOT_FOUND) throw error;
      });
    }
    await mapConcurrently([...this.#ttlsMs.keys()], (id) => this.#grant(id));
  }

  [Symbol.dispose](): void {
    this.#etcd[Symbol.dispose]();
  }

  async #grant(id: string): Promise<void> {
    const ttlMs = this.#ttlsMs.get(id);
    if (ttlMs === undefined) return;
    this.#ttlsMs.delete(id);
    await this.#etcd.call(pb.Lease.method.leaseGrant, {
      ID: BigInt(id),
      TTL: BigInt(Math.ceil(ttlMs / 1000)),
    });
  }

  async #put({ key, value, encoding, lease }: KeyRecord): Promise<void> {
    if (typeof key !== 'string') throw new Error(`the key ${JSON.stringify(key)} is not a string`);
    await this.#etcd.call(pb.KV.method.put, {
      key: formatKey(textToBytes(key)),
      value: formatContent({ value, encoding: encoding ?? null }),
      lease: BigInt(lease ?? 0),
    });
  }
}

/** The results are in the order of their completion. */
function mapConcurrently<T, R>(items: Iterable<T>, call: (item: T) => Promise<R>): Promise<R[]> {
  return lastValueFrom(from(items).pipe(mergeMap(call, CONCURRENT_CALLS), toArray()));
}

class RemoteEtcd {
  readonly #client: Client;

  constructor({ url, ca, cert, key }: HttpAddress) {
    const { protocol, hostname, port } = new URL(url);
    const isTls = protocol === 'https:';
    const host = hostname.replace(/^\[|\]$/g, '');
    const toPem = (text: string | undefined) => (text === undefined ? null : Buffer.from(text));
    const proof = isTls
      ? credentials.createSsl(toPem(ca), toPem(key), toPem(cert), {
          checkServerIdentity: (_name, certificate) => checkServerIdentity(host, certificate),
        })
      : credentials.createInsecure();
    this.#client = new Client(`${hostname}:${port || (isTls ? 443 : 80)}`, proof, {
      'grpc.enable_http_proxy': 0,
      'grpc.max_receive_message_length': -1,
      // grpc-js would send an IP address as the server name, which Node.js refuses.
      ...(isTls && isIP(host) !== 0 && { 'grpc.ssl_target_name_override': 'etcd' }),
    });
  }

  /** @throws RpcError */
  call<I extends DescMessage, O extends DescMessage>(
    rpc: Rpc<I, O>,
    request: Init<I>,
  ): Promise<MessageShape<O>> {
    return new Promise((resolve, reject) => {
      this.#client.makeUnaryRequest(
        grpcPath(rpc),
        asBuffer,
        (bytes) => fromBinary(rpc.output, bytes),
        toBinary(rpc.input, create(rpc.input, request)),
        { deadline: wallMs() + TIMEOUT_MS },
        (error, response) =>
          error ? reject(new RpcError(error.code, explain(error.details))) : resolve(response!),
      );
    });
  }

  /** Returns the revision and the number of keys. */
  async measure(): Promise<{ readonly revision: bigint; readonly count: bigint }> {
    const { header, count } = await this.call(pb.KV.method.range, { ...ALL_KEYS, countOnly: true });
    return { revision: header?.revision ?? 0n, count };
  }

  /** @throws Error if the server is an Actorum node, whose backup would be incomplete */
  async listUsers(): Promise<readonly string[]> {
    try {
      return (await this.call(pb.Auth.method.userList, {})).users;
    } catch (error) {
      const { code, message } = error as RpcError;
      if (code !== status.UNIMPLEMENTED) throw error;
      if (message.startsWith('actorum'))
        throw new Error(
          "this is a node's etcd port, which does not serve its actors; use the node's HTTP URL",
        );
      return [];
    }
  }

  async *readPages(revision: bigint): AsyncGenerator<readonly pb.KeyValue[], void> {
    const request = { ...ALL_KEYS, revision, limit: BigInt(PAGE_KEYS) };
    for (;;) {
      const { kvs, more } = await this.call(pb.KV.method.range, request);
      yield kvs;
      if (!more) return;
      request.key = Buffer.concat([kvs.at(-1)!.key, Uint8Array.of(0)]);
    }
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }
}

function explain(text: string): string {
  if (text.includes('compacted')) return `${text}; stop etcd's clients, and repeat the backup`;
  if (/user name is empty|permission denied/.test(text))
    return `${text}; pass --tls-cert with the common name of a user who has the role root`;
  return text;
}
