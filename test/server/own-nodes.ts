import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { type Cluster, connect } from '../../src/client/index.ts';
import { type EmbeddedNode, type NodeOptions, startNode } from '../../src/server/index.ts';
import { freePorts } from '../support/served-cluster.ts';

// biome-ignore lint/suspicious/noExplicitAny: tests compare the body
type Answer = { readonly status: number; readonly body: any };

export type OwnNodes = {
  readonly client: Cluster;
  readonly urls: readonly string[];
  readonly directory: string;
  /** One request to the first node. A body that is no string is sent as JSON. */
  ask(method: string, path: string, body?: unknown, headers?: Record<string, string>): Promise<Answer>;
  /** Restarts the leader, so that a new owner takes over. With `actors`, it has other code afterwards. */
  restart(actors?: NodeOptions['actors']): Promise<void>;
};

/** Starts real nodes in this process, until the end of the test. */
export async function ownNodes(
  actors: NodeOptions['actors'],
  count = 1,
  more: NodeOptions = {},
): Promise<OwnNodes> {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-own-'));
  const addresses = (await freePorts(2 * count)).map((port) => `127.0.0.1:${port}`);
  const ids = Array.from({ length: count }, (_, place) => `n${place}`);
  const cluster = Object.fromEntries(ids.map((id, place) => [id, addresses[count + place] as string]));
  const start = (place: number, code: NodeOptions['actors']) =>
    startNode({
      id: ids[place],
      http: addresses[place],
      dataDir: join(directory, `n${place}`),
      logLevel: 'error',
      actors: code,
      cluster,
      // A busy machine must not interrupt a step.
      ...(count === 1 && { electionTimeoutMs: 8000 }),
      ...more,
    });
  const nodes: EmbeddedNode[] = await Promise.all(ids.map((_, place) => start(place, actors)));
  const urls = nodes.map(({ url }) => url);
  const client = connect(urls, { deadlineMs: 100_000, timeoutMs: 20_000 });
  onTestFinished(async () => {
    client.close();
    await Promise.all(nodes.map((node) => node.stop()));
    rmSync(directory, { recursive: true, force: true });
  });
  const ask: OwnNodes['ask'] = async (method, path, body, headers = {}) => {
    const text = typeof body === 'string' ? body : (JSON.stringify(body) ?? null);
    // A connection of the pool would be one to an earlier start.
    const answer = await fetch(urls[0] + path, {
      method,
      body: text,
      headers: { connection: 'close', ...headers },
    });
    return { status: answer.status, body: await answer.json() };
  };
  return {
    client,
    urls,
    directory,
    ask,
    async restart(code = actors) {
      const place = Math.max(0, ids.indexOf((await ask('GET', '/members')).body.leader));
      await nodes[place]?.stop();
      nodes[place] = await start(place, code);
    },
  };
}
