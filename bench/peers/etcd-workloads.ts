import type { Call } from './load.ts';
import { bytesField, EtcdConnection, numberField } from './sockets.ts';
import { fetchJson } from './systems.ts';
import { CLIENTS, type Clients, type Counters, closerOf } from './workloads.ts';

const WATCHERS = 1000;

function overGrpc(
  url: string,
  sockets: number,
  method: string,
  callOf: (connection: EtcdConnection) => Call,
  clients = CLIENTS,
): Clients {
  const connections = Array.from({ length: sockets }, () => new EtcdConnection(url, method));
  const calls = Array.from({ length: clients }, (_, i) => callOf(connections[i % sockets]!));
  return { calls, close: closerOf(connections) };
}

export function etcdWriters(url: string, keys: Counters, sockets: number): Clients {
  return overGrpc(url, sockets, 'KV/Put', (connection) => {
    const put = (key: string, value: number) =>
      connection.call(bytesField(1, key) + bytesField(2, String(value)));
    return () => keys.raise(put);
  });
}

/** Linearizable reads of single keys. */
export function etcdReaders(url: string, { names }: Counters): Clients {
  let count = 0;
  return overGrpc(
    url,
    CLIENTS,
    'KV/Range',
    (connection) => () => connection.call(bytesField(1, names[count++ % names.length]!)),
  );
}

/** Each of 1,000 streams watches a key of its own. An operation is a put, and ends when its event has arrived. */
export async function watchedWriters(url: string): Promise<Clients> {
  const connections = Array.from({ length: CLIENTS }, () => new EtcdConnection(url, 'Watch/Watch'));
  const idle = Array.from({ length: WATCHERS }, (_, i) => ({
    key: bytesField(1, `w${i}`),
    stream: connections[i % CLIENTS]!.open(),
  }));
  await Promise.all(idle.map(({ key, stream }) => stream.ask(bytesField(1, key))));
  const writers = overGrpc(url, CLIENTS, 'KV/Put', (connection) => async () => {
    const watcher = idle.shift()!;
    const event = watcher.stream.next();
    const isDone = (await connection.call(watcher.key + bytesField(2, '1'))) && (await event);
    idle.push(watcher);
    return isDone;
  });
  return { calls: writers.calls, close: closerOf([writers, ...connections]) };
}

/** Grants the leases 1 to `count`. The clients then renew them in turn, each on its own stream. */
export async function leaseRenewers(
  url: string,
  count: number,
  { sockets = CLIENTS, clients = CLIENTS } = {},
): Promise<Clients> {
  let granted = 0;
  const granters = overGrpc(url, CLIENTS, 'Lease/LeaseGrant', (connection) => async () => {
    while (granted < count) await connection.call(numberField(1, 3600) + numberField(2, ++granted));
    return true;
  });
  await Promise.all(granters.calls.map((grant) => grant())).finally(granters.close);
  const { leases } = await fetchJson<{ leases: unknown[] }>(`${url}/v3/lease/leases`, {});
  if (leases.length !== count) throw new Error(`only ${leases.length} of ${count} leases were granted`);
  let renewed = 0;
  const renewerOf = (connection: EtcdConnection) => {
    const stream = connection.open();
    return () => stream.ask(numberField(1, 1 + (renewed++ % count)));
  };
  return overGrpc(url, sockets, 'Lease/LeaseKeepAlive', renewerOf, clients);
}

export async function valuesOfEtcd(url: string): Promise<number[]> {
  const range = { key: btoa('a'), range_end: btoa('b') };
  const { kvs } = await fetchJson<{ kvs: { value: string }[] }>(`${url}/v3/kv/range`, range);
  return kvs.map(({ value }) => Number(atob(value)));
}
