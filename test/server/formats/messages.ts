import { parseJson } from '../../../machines/util/parse-json.ts';
import { isFields } from '../../../src/core/wire/values.ts';
import type { ClientOperation } from '../../../src/server/wire/operations.ts';
import { ReplicaCluster } from '../../support/replica-cluster.ts';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';
import { createJob } from './machines.ts';

/**
 * Runs both replicated stores in virtual time, and returns the lines between their nodes that show a new shape. The
 * lines carry log entries, a snapshot and the items of the conflict store, so they also show what the nodes store.
 */
export async function recordMessages(): Promise<string[]> {
  const seen = new Set<string>();
  return [...(await recordRaft()), ...recordGossip()].filter((line) => {
    const { size } = seen;
    for (const shape of listShapes(line)) seen.add(shape);
    return seen.size > size;
  });
}

const send = (id: string, type: string): ClientOperation => ({
  type: 'send',
  actor: 't',
  id,
  event: JSON.stringify({ type }),
});

const OPERATIONS: readonly ClientOperation[] = [
  { type: 'write', key: 'a', value: 1, idempotencyKey: { clientId: 'client', number: 1, ackedBelow: 0 } },
  { type: 'read', key: 'a' },
  { type: 'delete', key: 'a' },
  { type: 'lease', action: 'grant', id: '7', ttlMs: 3_600_000 },
  { type: 'write', key: 'leased', value: 1, lease: '7' },
  { type: 'keep_alive', ids: ['7'] },
  send('inbox', 'ADD'),
  send('paused', 'ADD'),
  { type: 'pause', actor: 't', id: 'paused' },
  send('job', 'START'),
  send('job', 'ADD'),
  send('job', 'UNKNOWN'),
  { type: 'read_actor', actor: 't', id: 'job' },
];

async function recordRaft(): Promise<string[]> {
  const lines: string[] = [];
  const cluster = new RaftCluster(() => createJob(), {
    checkpointEntries: 1,
    trailingEntries: 0,
    retainedBytes: 0,
  });
  cluster.onSend = (line) => lines.push(line);
  await cluster.run();
  const [follower, absent] = cluster.hosts.filter((host) => host !== cluster.leader);
  absent?.crash();
  await cluster.run(15_000);
  for (const op of OPERATIONS) {
    cluster.begin(op, follower);
    await cluster.run(200);
  }
  absent?.start();
  await cluster.run();
  cluster.begin({ type: 'transfer_leadership', to: absent?.name as string }, follower);
  await cluster.run(1000);
  return lines;
}

function recordGossip(): string[] {
  const lines: string[] = [];
  const cluster = new ReplicaCluster({ nodes: 2, seed: 1, graceMs: 1000 });
  cluster.onSend = ({ src, dest, text }) => lines.push(JSON.stringify({ src, dest, body: JSON.parse(text) }));
  cluster.run(1000);
  for (const node of cluster.names) {
    cluster.put(node, node, 1);
    cluster.request(node, { type: 'vv_write', key: 'siblings', value: node, context: [] });
  }
  cluster.remove('n1', 'n1');
  cluster.run(500);
  cluster.restart('n2');
  cluster.run(5000);
  return lines;
}

/** Lists the path and the JSON type of each value in a line. It also looks into strings that hold JSON. */
export function listShapes(line: string): string[] {
  return describe('', JSON.parse(line).body);
}

function describe(path: string, value: unknown): string[] {
  const nested = typeof value === 'string' && /^[[{]/.test(value) ? parseJson(value) : undefined;
  if (nested !== undefined) return describe(`${path} as JSON `, nested);
  if (Array.isArray(value)) return describeArray(path, value);
  if (!isFields(value)) return [`${path}: ${value === null ? 'null' : typeof value}`];
  const tag = typeof value.type === 'string' ? `(${value.type})` : '';
  return Object.entries(value).flatMap(([name, field]) =>
    describe(`${path}${tag}.${name}`.replace(/\.n\d[^.]*$/, '.NODE'), field),
  );
}

function describeArray(path: string, values: readonly unknown[]): string[] {
  // The first part of an item's name gives its kind.
  if (path === '(snapshot.request).items[]')
    return describe(`item ${/^[a-z]*/i.exec(String(values[0]))}`, values[1]);
  const isList = new Set(values.map((value) => typeof value)).size === 1;
  return values.flatMap((value, index) => describe(`${path}[${isList ? '' : index}]`, value));
}
