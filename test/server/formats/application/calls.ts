import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster, connect } from '../../../../src/client/index.ts';
import type { EmbeddedNode, NodeOptions, startNode } from '../../../../src/server/index.ts';
import { freePorts } from '../../../support/ports.ts';
import { type Answer, askPlainly } from '../../plain-request.ts';

/** The entry points of a release, or of this source tree. */
export type Release = { readonly startNode: typeof startNode; readonly connect: typeof connect };

/** The three ways to call a node. */
export type Calls = {
  readonly node: EmbeddedNode;
  readonly client: Cluster;
  readonly tokenFile: string;
  /** Sends an HTTP request as an administrator. Returns the body of the response, and throws for an error. */
  ask(method: string, path: string, body?: unknown, headers?: object): Promise<Answer['body']>;
  stop(): Promise<void>;
};

const TOKEN = 'golden-administrator';
export const ADMIN = { authorization: `Bearer ${TOKEN}` };

/**
 * Starts a node. A request without the token may read actors, but not their history, so it needs a signed cursor.
 * @param folder a temporary folder, for the token file
 */
export async function startCalls(
  { startNode, connect }: Release,
  folder: string,
  options: NodeOptions,
): Promise<Calls> {
  const tokenFile = join(folder, 'tokens');
  writeFileSync(tokenFile, `${TOKEN} admin\n`, { mode: 0o600 });
  const node = await startNode({
    http: '127.0.0.1:0',
    ...(options.cluster === undefined && { listen: '127.0.0.1:0' }),
    logLevel: 'silent',
    stopTimeoutMs: 0,
    tokenFile,
    // A busy machine must neither interrupt a step nor end a lease.
    ...(options.actors !== undefined && {
      authorize: ({ action }) => action === 'read',
      stepTimeoutMs: 30_000,
      ...(options.store === undefined ? { electionTimeoutMs: 8000 } : { leaseMs: 20_000 }),
    }),
    ...options,
  });
  const client = connect(node.url, { token: TOKEN, deadlineMs: 60_000, timeoutMs: 30_000 });
  return {
    node,
    client,
    tokenFile,
    async ask(method, path, body, headers = {}) {
      const answer = await askPlainly(node.url + path, method, JSON.stringify(body), {
        ...ADMIN,
        ...headers,
      });
      if (answer.status >= 300) throw new Error(`${method} ${path}: ${answer.status} ${answer.body.text}`);
      return answer.body;
    },
    stop() {
      client.close();
      return node.stop();
    },
  };
}

/** Returns the option `cluster`, with a free port for each node. */
export async function planCluster(...ids: string[]): Promise<Record<string, string>> {
  const ports = await freePorts(ids.length);
  return Object.fromEntries(ids.map((id) => [id, `127.0.0.1:${ports.pop()}`]));
}

export async function takeBackup({ node }: Calls): Promise<string> {
  return (await fetch(`${node.url}/backup`, { headers: ADMIN })).text();
}
